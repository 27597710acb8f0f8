package pipeline

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// This file turns the rows of a sink into payloads. A field never changes the structure of JSON or CSV, whatever its text.

// templatePart is a literal text of a template, and the field that follows it.
type templatePart struct {
	literal  string
	field    string // empty in the last part
	inString bool   // the field is within a JSON string
}

// templateFieldRegexp allows no brace in a name, so that a field can stand next to the braces of JSON.
var templateFieldRegexp = regexp.MustCompile(`\{\{\s*([^{}]*?)\s*\}\}`)

// resolveSinkMapping checks the mapping of a sink against its fields.
func (s *Stream) resolveSinkMapping() (hint string) {
	m := &s.mapping
	switch m.columns = s.Fields; {
	case m.grouping == yes:
		return "leave out map.event.grouping.enabled: each row is a message of its own"
	case s.Sink.Kind == ToQuery && m.format != JSON:
		return "leave out map.type: the parameters of a query are JSON"
	case s.Sink.Method == "GET", s.Sink.Kind == ToQuery && s.Connector != nil && s.Connector.IgnoreParams:
		return "leave out the mapping: this sink sends no payload"
	case slices.ContainsFunc(m.enclosing, func(step string) bool { return strings.Trim(step, "0123456789") == "" }):
		return "write a path of names in map.enclosing.element"
	case m.format == CSV:
		return s.orderColumns()
	case len(m.attributes) > 0:
		return "write one template, as in map.payload = '{{machine}} is hot'"
	case m.payload == "":
		return ""
	}
	return s.parseTemplate()
}

// orderColumns applies the payload of a CSV sink, which gives the position of each field that is written.
func (s *Stream) orderColumns() (hint string) {
	const positionsHint = `give each column its position, from 0 and without gaps, as in map.payload = "machine = '0', celsius = '1'"`
	m := &s.mapping
	if m.addAttributes(m.payload) != "" {
		return positionsHint
	}
	if hint := m.resolveFields(s.Fields); hint != "" || len(m.attributes) == 0 {
		return hint
	}
	m.columns = make([]Field, len(m.attributes))
	for _, a := range m.attributes {
		if a.column < 0 || a.column >= len(m.columns) || m.columns[a.column].Name != "" {
			return positionsHint
		}
		m.columns[a.column] = s.Fields[s.fieldIndex(a.field)]
	}
	return ""
}

func (s *Stream) parseTemplate() (hint string) {
	m, end, inString := &s.mapping, 0, false
	var sample strings.Builder // the payload with a value for each field that is valid only where any value would be
	for _, at := range templateFieldRegexp.FindAllStringSubmatchIndex(m.payload, -1) {
		part := templatePart{literal: m.payload[end:at[0]], field: m.payload[at[2]:at[3]]}
		if s.fieldIndex(part.field) < 0 {
			return "{{" + abbreviate(part.field) + "}} is not a field: it has " + formatFieldNames(s.Fields)
		}
		inString = endsInString(part.literal, inString)
		if sample.WriteString(part.literal); inString {
			fmt.Fprintf(&sample, "x%d", at[0])
		} else {
			sample.WriteString(" null ")
		}
		part.inString, end = inString, at[1]
		m.template = append(m.template, part)
	}
	m.template = append(m.template, templatePart{literal: m.payload[end:]})
	if slices.ContainsFunc(m.template, func(p templatePart) bool { return strings.Contains(p.literal, "{{") }) {
		return "write a field as {{name}}"
	}
	if m.format != JSON {
		return ""
	}
	parsed, err := value.Parse([]byte(sample.String()+m.payload[end:]), value.DefaultLimits)
	switch {
	case err != nil:
		return `write JSON such as {"name": "{{name}}", "n": {{n}}} in map.payload, or write map.type = 'text'`
	case parsed.Kind() != value.KindObject && len(m.enclosing) == 0 && (s.Sink.Kind == ToQuery || s.Sink.Kind == ToS3):
		return "write a JSON object in map.payload"
	}
	return ""
}

// endsInString reports whether a piece of JSON ends within a string, given whether it begins in one.
func endsInString(text string, inString bool) bool {
	for i := 0; i < len(text); i++ {
		if text[i] == '"' {
			inString = !inString
		} else if text[i] == '\\' {
			i++
		}
	}
	return inString
}

// PlainText formats a value for a key, an address or a text: a string stays as it is, null is empty, and anything else is JSON.
func PlainText(v value.Value) string {
	switch v.Kind() {
	case value.KindNull:
		return ""
	case value.KindString:
		return v.Str()
	}
	return v.String()
}

// Payload returns the message that a sink sends for a row, which is a JSON object.
func (s *Stream) Payload(row []byte) ([]byte, error) {
	if s.mapping.isDefault() {
		return row, nil
	}
	return s.AppendRow(s.Header(), row)
}

// Header returns the line that precedes the rows of a sink, which is empty unless it is CSV with a header.
func (s *Stream) Header() []byte {
	m := &s.mapping
	if m.header != yes {
		return nil
	}
	return m.appendCSV(nil, func(f Field) value.Value { return value.String(f.Name) })
}

// AppendRow appends a row in the format of a sink. For Parquet that is the JSON object.
func (s *Stream) AppendRow(dst, row []byte) ([]byte, error) {
	m, doc := &s.mapping, value.Lazy(row)
	if m.isDefault() || m.format == Parquet {
		return append(dst, row...), nil
	}
	field := func(f Field) value.Value {
		v, _ := doc.Get(f.Name)
		return v
	}
	switch {
	case m.format == CSV:
		return m.appendCSV(dst, field), nil
	case m.format == TextFormat && m.template == nil:
		for i, f := range m.columns {
			if i > 0 {
				dst = append(append(dst, ','), cmp.Or(m.newline, "\n")...)
			}
			dst = value.AppendJSON(append(append(dst, f.Name...), ':'), field(f))
		}
		return dst, nil
	case m.template != nil:
		text, err := m.fill(doc)
		if err != nil || m.format == TextFormat {
			return append(dst, text...), err
		}
		if doc, err = value.Parse(text, value.DefaultLimits); err != nil {
			return nil, fmt.Errorf("the payload of %s is not valid: %w", s.Name, err)
		}
	}
	for _, name := range slices.Backward(m.enclosing) {
		doc = value.Object(value.Member{Name: name, Value: doc})
	}
	return value.AppendJSON(dst, doc), nil
}

// fill replaces the fields of the template.
func (m *mapping) fill(row value.Value) (text []byte, err error) {
	for _, part := range m.template {
		text = append(text, part.literal...)
		switch v, _ := row.Get(part.field); {
		case part.field == "":
		case m.format == TextFormat:
			text = append(text, PlainText(v)...)
		case part.inString:
			quoted := value.AppendQuoted(nil, PlainText(v))
			text = append(text, quoted[1:len(quoted)-1]...)
		default:
			text = value.AppendJSON(text, v)
		}
		if len(text) > maxMappedBytes {
			return nil, fmt.Errorf("the template gives more than %d bytes: select shorter fields", maxMappedBytes)
		}
	}
	return text, nil
}

func (m *mapping) appendCSV(dst []byte, field func(Field) value.Value) []byte {
	delimiter := cmp.Or(m.delimiter, ",")
	for i, f := range m.columns {
		if i > 0 {
			dst = append(dst, delimiter...)
		}
		v := field(f)
		text := PlainText(v)
		if m.decimalComma && v.Kind() == value.KindNumber {
			text = strings.Replace(text, ".", ",", 1)
		}
		// Quotes also keep an empty text apart from null, and protect what a reader would trim or take for a preamble.
		if text == "" && !v.IsNull() || strings.ContainsAny(text, delimiter+"\"\r\n\uFEFF") || text != strings.Trim(text, " \t") || strings.HasPrefix(text, "sep=") {
			text = `"` + strings.ReplaceAll(text, `"`, `""`) + `"`
		}
		dst = append(dst, text...)
	}
	return append(dst, cmp.Or(m.newline, "\n")...)
}

// ContentType returns the media type of a sink's payloads.
func (s *Stream) ContentType() string {
	return map[Format]string{JSON: "application/json", CSV: "text/csv; charset=utf-8", TextFormat: "text/plain; charset=utf-8", Parquet: "application/vnd.apache.parquet"}[s.Format()]
}
