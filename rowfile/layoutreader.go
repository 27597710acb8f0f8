package rowfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"unicode/utf8"
)

// usesLayout reports whether the input is to be read as exported CSV, with the Layout (delimiter and column types) that the
// export saved. Other formats carry their own types.
func usesLayout(in Input, o Options) bool {
	if o.Layout == nil || o.Format != "" {
		return o.Layout != nil && o.Format == CSV
	}
	return !slices.Contains([]string{".json", ".jsonl", ".ndjson", ".geojson"}, strings.ToLower(path.Ext(in.Name)))
}

// layoutSource reads CSV exactly as a CSVWriter wrote it. It trims nothing, skips no row and detects nothing. In its messages,
// "the definition" is the JSON file that describes the exported collection and holds the Layout.
type layoutSource struct {
	records *recordReader
	layout  *Layout
	columns []LayoutColumn // in the order of the header
	key     string
}

func (r *Reader) openLayout(in Input, o Options) error {
	if err := o.Layout.Check(); err != nil {
		return fmt.Errorf("definition: %w", err)
	}
	if option := o.Layout.conflictingOption(o); option != "" {
		return fmt.Errorf("%s contradicts the definition, which says how to read the file: leave one of them out", option)
	}
	text := newWindow(in.Stream)
	if bom := "\ufeff"; string(text.peek(len(bom))) == bom { // a spreadsheet has saved the file
		text.advance(len(bom))
	}
	s := &layoutSource{records: newRecordReader(text, dialect{delimiter: o.Layout.Delimiter[0]}, nil), layout: o.Layout, key: o.Key}
	if err := s.readHeader(); err != nil {
		return err
	}
	r.source = s
	r.detected.Format, r.detected.Encoding, r.detected.Delimiter, r.detected.HeaderLine = CSV, UTF8, o.Layout.Delimiter, 1
	r.detected.LinesAboveRows = s.records.record.lastLine
	for _, column := range s.columns {
		r.detected.Columns = append(r.detected.Columns, Column{Name: column.Name, Type: column.Type})
	}
	return nil
}

// conflictingOption returns the flag of the first option that conflicts with the layout, or "".
func (l *Layout) conflictingOption(o Options) string {
	otherNull := func(c LayoutColumn) bool { return c.Null != nil && *c.Null != *o.Null }
	for _, option := range []struct {
		name      string
		conflicts bool
	}{
		{"--delimiter", o.Delimiter != 0 && o.Delimiter != l.Delimiter[0]}, {"--null", o.Null != nil && slices.ContainsFunc(l.Columns, otherNull)},
		{"--encoding", o.Encoding != "" && o.Encoding != UTF8}, {"--decimal", o.Decimal == ","}, {"--date-format", o.DateFormat != ""},
		{"--columns", len(o.Columns) > 0}, {"--skip-lines", o.SkipLines != nil && *o.SkipLines > 0}, {"--escape", o.Escape != 0},
		{"--from-prefix", o.Prefix["_from"] != ""}, {"--to-prefix", o.Prefix["_to"] != ""}, {"--types", len(o.Types) > 0}, {"--sheet", o.Sheet != ""},
	} {
		if option.conflicts {
			return option.name
		}
	}
	return ""
}

// readHeader matches the columns by name, so that they may be moved or removed.
func (s *layoutSource) readHeader() error {
	rec, err := s.records.next()
	if errors.Is(err, io.EOF) {
		return errors.New("the input is empty: want a header with the columns of the definition")
	} else if err != nil {
		return err
	}
	if rec.err != nil {
		return fmt.Errorf("line 1 is not the header that the definition describes: %w", rec.err)
	}
	unused := map[string]LayoutColumn{}
	for _, column := range s.layout.Columns {
		unused[column.Name] = column
	}
	for _, f := range rec.fields {
		name := s.unescape(string(f.text))
		column, found := unused[name]
		if !found {
			return fmt.Errorf("line 1: column %.80q comes twice or is not in the definition: add it there, or import without the definition", name)
		}
		delete(unused, name)
		s.columns = append(s.columns, column)
	}
	return nil
}

func (s *layoutSource) unescape(text string) string {
	if s.layout.EscapeFormulas && startsFormula(text) {
		return strings.TrimPrefix(text, "'")
	}
	return text
}

func (s *layoutSource) Next() (Row, error) {
	for {
		rec, err := s.records.next()
		if err != nil {
			return Row{}, err
		}
		if len(s.columns) > 1 && rec.err == nil && len(rec.fields) == 1 && len(rec.fields[0].text) == 0 {
			continue // an empty line has too few fields to be a row
		}
		row := Row{Line: rec.line, Sum: rec.hash(), Err: rec.err}
		if row.Err == nil {
			row.Document, row.Err = s.document(rec.fields)
		}
		return row, nil
	}
}

func (s *layoutSource) document(fields []field) ([]byte, error) {
	if len(fields) != len(s.columns) {
		return nil, fmt.Errorf("the row has %d fields, want %d", len(fields), len(s.columns))
	}
	out := append(make([]byte, 0, 32*len(fields)), '{')
	for i, f := range fields {
		column := s.columns[i]
		null := !f.quoted && column.Null != nil && string(f.text) == *column.Null
		if !null && !f.quoted && len(f.text) == 0 {
			continue
		}
		if len(out) > 1 {
			out = append(out, ',')
		}
		out = append(AppendString(out, column.Name), ':')
		switch {
		case !utf8.Valid(f.text):
			return nil, fmt.Errorf("field %q is not valid UTF-8, although the export was written in UTF-8", column.Name)
		case null:
			out = append(out, "null"...)
		case column.Type == anyJSON && json.Valid(f.text), column.Type == Number && isNumber(f.text):
			out = append(out, f.text...)
		case column.Type == Boolean && booleanJSON(f.text) != "":
			out = append(out, booleanJSON(f.text)...)
		case column.Type == Text || column.Type == anyJSON:
			out = AppendString(out, s.unescape(string(f.text)))
		default:
			return nil, fmt.Errorf("field %q: %.80q is not a %s, as the definition says", column.Name, f.text, column.Type)
		}
	}
	if out = append(out, '}'); s.key == "" {
		return out, nil
	}
	return checkDocument(out, s.key)
}
