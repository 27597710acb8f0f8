package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/columns"
	"github.com/selvedge-db/selvedge/cmd/selvedge/yaml"
	"github.com/selvedge-db/selvedge/rowfile"
)

// Forms that only rows have.
const (
	outputCSV   = "csv"
	outputLines = "jsonl"
)

// tableRows is how many rows are held back to find the columns and their widths.
const tableRows = 1000

// widest is where a cell of a table is cut.
const widest = 60

// printRows prints all rows of a query in the form that was asked for and counts them. Only chosen columns are shown,
// where any are chosen.
func (a *app) printRows(ctx context.Context, rows *client.Rows, query string, f *queryFlags) (n int, err error) {
	w, release := a.rowWriter(ctx, a.data(), query, f)
	defer release()
	for rows.Next(ctx) {
		n++
		if err := w.row(rows.Raw()); err != nil {
			return n, err
		}
	}
	if rows.Err() != nil {
		if ctx.Err() != nil {
			return n, errInterrupted
		}
		return n, rows.Err()
	}
	return n, w.end()
}

// rowWriter makes what prints the rows of a query in the form that was asked for. The caller must call release.
func (a *app) rowWriter(ctx context.Context, out io.Writer, query string, f *queryFlags) (w rowWriter, release func()) {
	switch a.flags.output {
	case outputJSON, outputLines:
		w = newLineWriter(out, a.flags.output == outputJSON)
	case outputYAML:
		w = &yamlRows{out: out}
	case outputCSV:
		rows := &csvRows{ctx: ctx, out: out, preferred: columns.Of(query), options: rowfile.CSVOptions{Columns: f.columns, EscapeFormulas: f.escapeFormulas}}
		return rows, rows.release
	default:
		w = &columnRows{out: &tableCells{out: out}, note: a.err, wished: columns.Of(query), chosen: f.columns}
	}
	return w, func() {}
}

// rowWriter prints rows in one form.
type rowWriter interface {
	row(text []byte) error
	end() error
}

// lineWriter writes documents one a line.
type lineWriter struct {
	w                            io.Writer
	before, between, after, last string
	started                      bool
	line                         bytes.Buffer
}

// newLineWriter writes JSON Lines, or one JSON array.
func newLineWriter(w io.Writer, array bool) *lineWriter {
	if array {
		return &lineWriter{w: w, before: "[\n", between: ",\n", last: "\n]\n"}
	}
	return &lineWriter{w: w, after: "\n"}
}

func (l *lineWriter) row(document []byte) error {
	l.line.Reset()
	if l.started {
		l.line.WriteString(l.between)
	} else {
		l.line.WriteString(l.before)
	}
	l.started = true
	if err := json.Compact(&l.line, document); err != nil {
		return err
	}
	l.line.WriteString(l.after)
	_, err := l.w.Write(l.line.Bytes())
	return err
}

func (l *lineWriter) end() error {
	text := l.last
	if !l.started {
		text = l.before + l.last
	}
	_, err := io.WriteString(l.w, text)
	return err
}

type yamlRows struct {
	out  io.Writer
	rows []json.RawMessage
}

func (y *yamlRows) row(text []byte) error {
	y.rows = append(y.rows, bytes.Clone(text))
	return nil
}

func (y *yamlRows) end() error {
	text, err := json.Marshal(y.rows)
	if err != nil {
		return err
	}
	if y.rows == nil {
		text = []byte("[]")
	}
	return yaml.Write(y.out, text)
}

// columnRows prints rows as columns: the members of objects, or one column for anything else. The columns are those of
// the first rows.
type columnRows struct {
	out     *tableCells
	note    io.Writer
	held    []map[string]json.RawMessage
	columns []string
	wished  []string // their order, as far as there are such
	chosen  []string // these alone, nil for all
	known   map[string]bool
	missed  map[string]bool
	begun   bool
	any     bool
}

const valueColumn = "value"

func (c *columnRows) row(text []byte) error {
	members, names := split(text)
	if c.known == nil {
		c.known, c.missed = map[string]bool{}, map[string]bool{}
	}
	c.any = true
	for _, name := range names {
		switch {
		case c.known[name]:
		case c.begun:
			c.missed[name] = true
		default:
			c.known[name] = true
			c.columns = append(c.columns, name)
		}
	}
	if c.begun {
		return c.put(members)
	}
	if c.held = append(c.held, members); len(c.held) == tableRows {
		return c.begin()
	}
	return nil
}

// begin prints what was held back.
func (c *columnRows) begin() error {
	c.begun = true
	if c.columns = columns.Sort(c.columns, c.wished); len(c.chosen) > 0 {
		c.columns = c.chosen
	}
	if err := c.out.head(c.columns); err != nil {
		return err
	}
	for _, members := range c.held {
		if err := c.put(members); err != nil {
			return err
		}
	}
	c.held = nil
	return nil
}

func (c *columnRows) put(members map[string]json.RawMessage) error {
	line := make([]string, len(c.columns))
	for i, name := range c.columns {
		line[i] = short(oneLine(cell(members[name])), widest)
	}
	return c.out.line(line)
}

func (c *columnRows) end() error {
	if !c.any {
		return nil
	}
	if !c.begun {
		if err := c.begin(); err != nil {
			return err
		}
	}
	if len(c.missed) > 0 && len(c.chosen) == 0 {
		fmt.Fprintf(c.note, "%d members appear only after the first %d rows and have no column: use --output json\n", len(c.missed), tableRows)
	}
	return c.out.end()
}

// split takes the members of an object in their order; anything else is one column.
func split(text []byte) (members map[string]json.RawMessage, names []string) {
	whole := map[string]json.RawMessage{valueColumn: bytes.Clone(text)}
	d := json.NewDecoder(bytes.NewReader(text))
	if first, err := d.Token(); err != nil || first != json.Delim('{') {
		return whole, []string{valueColumn}
	}
	members = map[string]json.RawMessage{}
	for d.More() {
		name, err := d.Token()
		if err != nil {
			return whole, []string{valueColumn}
		}
		var v json.RawMessage
		if err := d.Decode(&v); err != nil {
			return whole, []string{valueColumn}
		}
		members[name.(string)] = v
		names = append(names, name.(string))
	}
	if len(names) == 0 {
		return whole, []string{valueColumn}
	}
	return members, names
}

// cell is a value as a cell: a string without its quotes, nothing for nothing.
func cell(v json.RawMessage) string {
	if len(v) > 0 && v[0] == '"' {
		var s string
		if json.Unmarshal(v, &s) == nil {
			return s
		}
	}
	if string(v) == "null" {
		return ""
	}
	return string(v)
}

// tableCells prints a table once the first rows are known; later rows follow in tables of their own.
type tableCells struct {
	out  io.Writer
	t    table
	rows int
}

func (c *tableCells) head(columns []string) error {
	c.t.head = plain(slices.Clone(columns)) // which stay the names of members
	return nil
}

func (c *tableCells) line(cells []string) error {
	c.t.add(cells...)
	if c.rows++; c.rows%tableRows == 0 {
		c.flush()
	}
	return nil
}

func (c *tableCells) flush() {
	c.t.print(c.out)
	c.t.rows = nil
}

func (c *tableCells) end() error {
	if len(c.t.rows) > 0 || c.rows == 0 {
		c.flush()
	}
	return nil
}
