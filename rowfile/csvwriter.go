package rowfile

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// CSVOptions specifies how a CSVWriter writes.
type CSVOptions struct {
	// Columns are the members to write, in order. A Survey finds those of all rows.
	Columns []string
	// Delimiter separates fields; 0 means a comma.
	Delimiter byte
	// Null is the text for null, and for an absent member unless Lossless is set.
	Null string
	// EscapeFormulas puts an apostrophe before texts and column names that a spreadsheet would evaluate.
	EscapeFormulas bool
	// Lossless, if set, is a Survey (a first pass) of the rows that will be written. A reader that is given the writer's Layout
	// then recovers the same documents.
	Lossless *Survey
}

// Check refuses options that would give a file that cannot be read back.
func (o CSVOptions) Check() error {
	delimiter := cmp.Or(o.Delimiter, ',')
	if delimiter >= utf8.RuneSelf || strings.IndexByte("\"\r\n", delimiter) >= 0 {
		return fmt.Errorf("delimiter %q: want one character of ASCII other than a quote or a line end", delimiter)
	}
	if strings.ContainsAny(o.Null, "\"\r\n"+string(rune(delimiter))) {
		return fmt.Errorf("the null text %q would need quotes, and a quoted field is text: choose one without delimiter, quote and line end", o.Null)
	}
	return nil
}

// CSVWriter writes documents as CSV with a header. Text that a reader would take for a number, a boolean or null gets quotes.
// Objects and arrays are written as JSON. A row that is not an object is written as the member "value".
type CSVWriter struct {
	out           *bufio.Writer
	o             CSVOptions
	layout        *Layout          // nil unless the writer is lossless
	columnIndexes map[string][]int // the columns of each member
	values        [][]byte         // the JSON of the current row by column, nil for absent members
	special       string           // the characters that no unquoted field may contain
	padded        bool             // each record ends with an empty field; see writeHeader
	line          []byte
}

// NewCSVWriter starts a file. The caller must call Close to complete it.
func NewCSVWriter(w io.Writer, o CSVOptions) (*CSVWriter, error) {
	if err := o.Check(); err != nil {
		return nil, err
	}
	if len(o.Columns) == 0 {
		return nil, errors.New("CSV needs at least one column")
	}
	o.Delimiter = cmp.Or(o.Delimiter, ',')
	c := &CSVWriter{out: bufio.NewWriter(w), o: o, columnIndexes: map[string][]int{}, values: make([][]byte, len(o.Columns)),
		special: "\"\r\n" + string(rune(o.Delimiter))}
	if len(o.Columns) == 1 || o.EscapeFormulas { // a reader that guesses another delimiter must not split the field
		c.special += commonDelimiters
	}
	for i, name := range o.Columns {
		c.columnIndexes[name] = append(c.columnIndexes[name], i)
	}
	if o.Lossless != nil {
		c.layout = o.Lossless.layout(o)
		if err := c.layout.Check(); err != nil {
			return nil, err
		}
	}
	return c, c.writeHeader()
}

const commonDelimiters = ",;\t|"

// Layout describes the file to a reader. It is nil unless the options have Lossless.
func (c *CSVWriter) Layout() *Layout { return c.layout }

// writeHeader leaves at least one field unquoted, because a reader disregards quotes in a file that has them around every field.
// If all names need quotes, each record gets a last, empty field without a name.
func (c *CSVWriter) writeHeader() error {
	c.padded = c.layout == nil
	for i, name := range c.o.Columns {
		if i > 0 {
			c.line = append(c.line, c.o.Delimiter)
		}
		if c.o.EscapeFormulas {
			name = escapeFormula(name)
		}
		quoted := c.needsQuotes(name) || strings.ContainsAny(name, commonDelimiters) || name != strings.TrimSpace(name) ||
			i == 0 && misleadingStart.MatchString(name)
		c.padded = c.padded && quoted
		c.line = appendCSVField(c.line, name, quoted)
	}
	return c.endRecord()
}

// misleadingStart matches a first column name that would make a reader take the file for another format or encoding.
var misleadingStart = regexp.MustCompile(`^(?:$|[\[{<\x{feff}\x00-\x1f]|(?i:sep=)|%PDF-|GIF8|PAR1|PK[\x03\x05]|SQLite format 3)`)

// Write writes one row, which must be valid JSON.
func (c *CSVWriter) Write(row []byte) error {
	clear(c.values)
	err := eachMember(row, func(name string, value []byte) {
		for _, i := range c.columnIndexes[name] {
			c.values[i] = value
		}
	})
	if err != nil {
		return err
	}
	quoteTexts := c.layout == nil && slices.ContainsFunc(c.values, c.resemblesGroupedNumber)
	for i, value := range c.values {
		if i > 0 {
			c.line = append(c.line, c.o.Delimiter)
		}
		var text string
		var quoted bool
		if c.layout != nil {
			text, quoted = c.losslessField(c.layout.Columns[i], value)
		} else {
			text, quoted = c.plainField(c.o.Columns[i], value)
			quoted = quoted || quoteTexts && len(value) > 0 && value[0] == '"'
		}
		c.line = appendCSVField(c.line, text, quoted)
	}
	return c.endRecord()
}

// resemblesGroupedNumber recognizes a text like 1,234.50 that contains the delimiter. A reader takes its quotes to mean text only if
// the file also has optional quotes, so all texts of its row are quoted.
func (c *CSVWriter) resemblesGroupedNumber(value []byte) bool {
	return len(value) > 0 && value[0] == '"' && bytes.IndexByte(value, c.o.Delimiter) >= 0 && resemblesScalar(unquoteJSON(value))
}

// plainField returns the field of a value for a reader that has no layout.
func (c *CSVWriter) plainField(column string, value []byte) (text string, quoted bool) {
	switch {
	case value == nil || value[0] == 'n':
		return c.o.Null, false
	case value[0] != '"':
		text = compactJSON(value)
		return text, c.needsQuotes(text)
	}
	text, quoted = c.textField(column, unquoteJSON(value), c.o.Null)
	// Readers skip a record that holds nothing but delimiters.
	return text, quoted || text == "" && !slices.ContainsFunc(c.values, func(v []byte) bool { return string(v) != `""` })
}

// textField returns the field for a text. Every reader treats a _key as text, so it needs no quotes.
func (c *CSVWriter) textField(column, text, null string) (field string, quoted bool) {
	if c.o.EscapeFormulas {
		text = escapeFormula(text)
	}
	trimmed := strings.Trim(text, " \t")
	skippable := trimmed == column || len(trimmed) > 1 && strings.Trim(trimmed, "-:") == "" // a repeated header, or a rule below it
	return text, text == null || skippable || c.needsQuotes(text) || column != "_key" && resemblesScalar(text)
}

// needsQuotes reports whether the syntax of CSV requires quotes. PostgreSQL takes an unquoted \. for the end of the
// data.
func (c *CSVWriter) needsQuotes(text string) bool {
	first, _ := utf8.DecodeRuneInString(text)
	return text == `\.` || unicode.IsSpace(first) || strings.ContainsAny(text, c.special)
}

func (c *CSVWriter) endRecord() error {
	if c.padded {
		c.line = append(c.line, c.o.Delimiter)
	}
	c.line = append(c.line, '\n')
	_, err := c.out.Write(c.line)
	c.line = c.line[:0]
	return err
}

// Close writes what is buffered. It does not close the underlying writer.
func (c *CSVWriter) Close() error { return c.out.Flush() }

func appendCSVField(dst []byte, text string, quoted bool) []byte {
	if !quoted {
		return append(dst, text...)
	}
	return append(append(append(dst, '"'), strings.ReplaceAll(text, `"`, `""`)...), '"')
}

// resemblesScalar reports whether the reader could take the unquoted text for a number or a boolean.
func resemblesScalar(text string) bool {
	trimmed := trimBlanks([]byte(text))
	return len(trimmed) > 0 && (numberKinds | 1<<booleanLiteral).has(classify(trimmed))
}

// startsFormula reports whether a spreadsheet could evaluate text as a formula. It ignores leading apostrophes, so that
// escaping can be undone, and spaces, which some spreadsheets trim. East Asian spreadsheets also accept the full-width signs.
func startsFormula(text string) bool {
	first, _ := utf8.DecodeRuneInString(strings.TrimLeft(text, "' "))
	return strings.ContainsRune("=+-@\t\r\n＝＋－＠", first)
}

func escapeFormula(text string) string {
	if startsFormula(text) {
		return "'" + text
	}
	return text
}
