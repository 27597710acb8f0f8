package rowfile

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

// anyJSON is the layout type of a column with nested values or with values of several types. A field that is valid JSON is that
// value, and every other field is text.
const anyJSON = "json"

// Layout lets JSON documents survive a round trip through CSV, where a reader would otherwise guess whether 42 is a number or a string.
// An export stores it under "csv" in the JSON file that describes the exported collection. An empty field without quotes means that
// the document lacks that member, unless the column's Null is the empty string.
type Layout struct {
	Delimiter string `json:"delimiter"`
	// EscapeFormulas means that texts and column names that look like formulas have an apostrophe before them.
	EscapeFormulas bool           `json:"escapeFormulas,omitempty"`
	Columns        []LayoutColumn `json:"columns"`
}

// LayoutColumn is one column of a Layout.
type LayoutColumn struct {
	Name string `json:"name"`
	Type string `json:"type"` // text, number, boolean or json
	// Null is the unquoted field that means null; nil if the column has no nulls.
	Null *string `json:"null,omitempty"`
}

// Check validates the delimiter, and the names, types and null texts of the columns.
func (l *Layout) Check() error {
	if len(l.Delimiter) != 1 || l.Delimiter[0] == 0 {
		return fmt.Errorf("delimiter %q: want one character of ASCII", l.Delimiter)
	}
	if len(l.Columns) == 0 {
		return errors.New("the layout has no columns")
	}
	seen := map[string]bool{}
	for _, column := range l.Columns {
		if seen[column.Name] {
			return fmt.Errorf("column %q comes twice", column.Name)
		}
		seen[column.Name] = true
		if !slices.Contains([]string{Text, Number, Boolean, anyJSON}, column.Type) {
			return fmt.Errorf("type %q of column %q: want text, number, boolean or json", column.Type, column.Name)
		}
		if err := (CSVOptions{Delimiter: l.Delimiter[0], Null: column.nullText()}).Check(); err != nil {
			return err
		}
	}
	return nil
}

func (c LayoutColumn) nullText() string {
	if c.Null == nil {
		return ""
	}
	return *c.Null
}

// layout describes the CSV file that an export writes with the options o. s is the result of its first pass over the rows.
func (s *Survey) layout(o CSVOptions) *Layout {
	l := &Layout{Delimiter: string(rune(o.Delimiter)), EscapeFormulas: o.EscapeFormulas}
	for _, name := range o.Columns {
		found := cmp.Or(s.columns[name], &surveyedColumn{})
		column := LayoutColumn{Name: name, Type: cmp.Or(found.kind, Text)}
		if found.hasNulls {
			null := o.Null
			if null == "" && found.rowCount < s.rows { // the empty field is needed for absent members
				null = `\N`
				if o.Delimiter == '\\' || o.Delimiter == 'N' {
					null = "null"
				}
			}
			column.Null = &null
		}
		l.Columns = append(l.Columns, column)
	}
	return l
}

// losslessField encodes a JSON value as a CSV field from which a reader with the layout restores the same value. A nil value is an absent member.
func (c *CSVWriter) losslessField(column LayoutColumn, value []byte) (text string, quoted bool) {
	null := column.nullText()
	switch {
	case value == nil:
		return "", false
	case value[0] == 'n':
		return null, false
	case value[0] == '"':
		text, quoted = c.textField(column.Name, unquoteJSON(value), null)
		if column.Type != anyJSON || !json.Valid([]byte(text)) {
			return text, quoted || text == ""
		}
	}
	text = compactJSON(value)
	return text, text == null || c.needsQuotes(text)
}
