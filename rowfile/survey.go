package rowfile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// maxSurveyColumns bounds the memory of a Survey. It is also the width of a spreadsheet.
const maxSurveyColumns = 16384

// Survey is the first pass of a CSV export: it finds the columns of the rows, and the kinds of values in each. The zero value
// covers all members of the JSON objects.
type Survey struct {
	// Only restricts the survey to these members, if there are any.
	Only []string

	rows    int64
	names   []string
	columns map[string]*surveyedColumn
}

// surveyedColumn summarises the values of one member across all rows.
type surveyedColumn struct {
	rowCount int64  // rows that have the member
	hasNulls bool   // some of them have null
	kind     string // the type of the non-null values: Number, Text, Boolean or anyJSON; empty while there are none
}

// Add surveys one row, which must be valid JSON. A row that is not an object counts as the member "value".
func (s *Survey) Add(row []byte) error {
	if s.columns == nil {
		s.columns = map[string]*surveyedColumn{}
		for _, name := range s.Only {
			s.columns[name] = &surveyedColumn{}
		}
	}
	s.rows++
	err := eachMember(row, func(name string, value []byte) {
		column := s.columns[name]
		if column == nil && len(s.Only) == 0 {
			column = &surveyedColumn{}
			s.columns[name], s.names = column, append(s.names, name)
		}
		if column != nil {
			column.add(value)
		}
	})
	if len(s.names) > maxSurveyColumns {
		return fmt.Errorf("the rows have more than %d different members, too many for a table: choose the columns, or write JSON Lines", maxSurveyColumns)
	}
	return err
}

func (c *surveyedColumn) add(value []byte) {
	c.rowCount++
	kind := Number
	switch value[0] {
	case 'n':
		c.hasNulls = true
		return
	case '"':
		kind = Text
	case 't', 'f':
		kind = Boolean
	case '{', '[':
		kind = anyJSON
	}
	if c.kind != "" && c.kind != kind {
		kind = anyJSON
	}
	c.kind = kind
}

// Names returns Only, or else the members of all rows in the order of their first appearance.
func (s *Survey) Names() []string {
	if len(s.Only) > 0 {
		return slices.Clone(s.Only)
	}
	return slices.Clone(s.names)
}

// eachMember visits the members of an object in the order of the text, which a value.Value does not keep. The values share row's memory.
func eachMember(row []byte, visit func(name string, value []byte)) error {
	if !json.Valid(row) {
		return fmt.Errorf("a row is %w", Problem(row))
	}
	if row = bytes.TrimSpace(row); row[0] != '{' {
		visit("value", row)
		return nil
	}
	var name []byte
	depth, start := 0, 1
	for i := 1; i < len(row); i++ {
		switch c := row[i]; {
		case c == '"':
			for i++; row[i] != '"'; i++ {
				if row[i] == '\\' {
					i++
				}
			}
		case c == '{' || c == '[':
			depth++
		case depth > 0:
			if c == '}' || c == ']' {
				depth--
			}
		case c == ':':
			name, start = bytes.TrimSpace(row[start:i]), i+1
		case (c == ',' || c == '}') && name != nil:
			visit(unquoteJSON(name), bytes.TrimSpace(row[start:i]))
			start = i + 1
		}
	}
	return nil
}

// unquoteJSON returns the text of a valid JSON string.
func unquoteJSON(quoted []byte) (text string) {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return string(quoted[1 : len(quoted)-1])
	}
	_ = json.Unmarshal(quoted, &text) // the caller has validated it
	return text
}

// compactJSON returns valid JSON on one line.
func compactJSON(value []byte) string {
	text := string(value)
	if !strings.ContainsAny(text, "\r\n\t") {
		return text
	}
	var b bytes.Buffer
	_ = json.Compact(&b, value) // the caller has validated it
	return b.String()
}
