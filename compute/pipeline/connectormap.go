package pipeline

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// A pipeline (a streaming SQL program) reads events with declared fields, but external data comes in any shape: as a Kafka record, or
// as the reply to an HTTP request or saved query that the pipeline has sent. The options "map.*" of an input stream (a source) say how
// to extract the fields. For example, map.attributes = "town = '$.address.town', at = 'trp:offset'" takes town from the JSON payload,
// and at from a transport property: metadata that comes with the payload.

// Limits of the events of one reply or Kafka record.
const (
	MaxMappedEvents = 10_000
	maxMappedBytes  = 4 << 20
)

// mapping holds the parsed map.* options of a source.
type mapping struct {
	isText     bool                      // the payload is not JSON
	enclosing  []string                  // the path to the events
	patterns   map[string]*regexp.Regexp // by their names in lower case
	attributes []attribute
}

// attribute says where a field comes from: a transport property, a capture group of a regular expression, or else a JSON path.
type attribute struct {
	field    string
	property string
	pattern  string
	group    int
	path     []string
}

var (
	attributeRegexp = regexp.MustCompile(`\s*(\w+)\s*=\s*(?:'([^']*)'|"([^"]*)"|([^,'"\s]+))\s*(?:,|$)`)
	groupRegexp     = regexp.MustCompile(`^(\w+)(?:\[(\d{1,3})\])?$`)
	pathRegexp      = regexp.MustCompile(`^(?:\$|[\pL\d_-]+)(?:\.[\pL\d_@-]+|\[\d+\])*$`)
)

// applyOption applies an option with the prefix "map.", which the caller has removed. hint is empty on success, and otherwise
// says what to write instead.
func (m *mapping) applyOption(option, setting string) (hint string, known bool) {
	switch kind, name, _ := strings.Cut(option, "."); {
	case option == "type" && strings.EqualFold(setting, "passThrough"):
	case option == "type":
		m.isText, hint = parseChoice(setting, "text", "json")
	case option == "enclosing.element" && setting == "$.*": // the default: the elements of an array, or the content of {"event": ...}
	case option == "enclosing.element":
		m.enclosing, hint = parseJSONPath(setting)
	case option == "attributes":
		if attributeRegexp.ReplaceAllString(setting, "") != "" {
			return `write map.attributes = "town = '$.address.town', id = 'trp:id'"`, true
		}
		for _, found := range attributeRegexp.FindAllStringSubmatch(setting, -1) {
			if hint = m.addAttribute(found[1], found[2]+found[3]+found[4]); hint != "" {
				break
			}
		}
	case kind == "attributes":
		hint = m.addAttribute(name, setting)
	case kind == "regex":
		pattern, err := regexp.Compile(setting)
		if err != nil {
			return err.Error(), true
		}
		if m.patterns == nil {
			m.patterns = map[string]*regexp.Regexp{}
		}
		m.patterns[strings.ToLower(name)] = pattern
	default:
		return "", false
	}
	return hint, true
}

func parseJSONPath(text string) (steps []string, hint string) {
	if !pathRegexp.MatchString(text) {
		return nil, "write a path of names and indexes, as in '$.items[0].name'"
	}
	return strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune("$.[]", r) }), ""
}

func (m *mapping) addAttribute(field, from string) (hint string) {
	a := attribute{field: field}
	if property, ok := strings.CutPrefix(from, "trp:"); ok && property != "" {
		a.property = property
	} else {
		a.path, hint = parseJSONPath(from)
	}
	if found := groupRegexp.FindStringSubmatch(from); found != nil {
		a.pattern = strings.ToLower(found[1])
		a.group, _ = strconv.Atoi(found[2]) // 0 for the whole match
	}
	m.attributes = append(m.attributes, a)
	return hint
}

// resolve checks the attributes against the fields of their source.
func (m *mapping) resolve(fields []Field) (hint string) {
	const textHint = `take fields from a text with map.regex.A = '(.*)', map.attributes = "line = 'A[1]'"`
	switch {
	case !m.isText && len(m.patterns) > 0:
		return "write map.type = 'text', or leave out map.regex"
	case m.isText && len(m.enclosing) > 0:
		return "leave out map.enclosing.element: a text has no members"
	case m.isText && len(m.attributes) == 0:
		return textHint
	}
	for i := range m.attributes {
		a := &m.attributes[i]
		at := slices.Index(fieldNames(fields), a.field)
		if at < 0 { // a name from the option map.attributes.NAME has lost its case
			at = slices.IndexFunc(fields, func(f Field) bool { return strings.EqualFold(f.Name, a.field) })
		}
		if at < 0 {
			return abbreviate(a.field) + " is not a field: it has " + formatFieldNames(fields)
		}
		a.field = fields[at].Name
		if slices.ContainsFunc(m.attributes[:i], func(earlier attribute) bool { return earlier.field == a.field }) {
			return "name " + abbreviate(a.field) + " only once in map.attributes"
		}
		if pattern := m.patterns[a.pattern]; m.isText && a.property == "" && (pattern == nil || a.group > pattern.NumSubexp()) {
			return textHint
		}
	}
	return ""
}

// Events turns a reply or a Kafka record into the messages of its source, which are JSON objects. property looks up
// a transport property, such as the Kafka offset, which a program names as "trp:NAME".
func (s *Stream) Events(payload []byte, property func(name string) value.Value) (events [][]byte, err error) {
	m := &s.Connector.mapping
	items, err := s.items(payload)
	if err != nil {
		return nil, err
	}
	size := 0
	for _, item := range items {
		event := item
		if inner, _ := item.Get("event"); inner.Kind() == value.KindObject && len(item.Members()) == 1 && s.fieldIndex("event") < 0 {
			event = inner // unwraps {"event": {...}}, for compatibility
		}
		if event.Kind() != value.KindObject {
			if len(m.attributes) == 0 {
				return nil, fmt.Errorf("the event is %s, want an object with the fields of %s", item.Kind(), s.Name)
			}
			event = value.Object()
		}
		for i := range m.attributes {
			field, err := s.attributeValue(&m.attributes[i], item, property)
			if err != nil {
				return nil, err
			}
			event = event.With(m.attributes[i].field, field)
		}
		text := value.AppendJSON(nil, event)
		if size += len(text); size > maxMappedBytes || len(events) == MaxMappedEvents {
			return nil, fmt.Errorf("the payload gives more than %d events or %d bytes: divide it", MaxMappedEvents, maxMappedBytes)
		}
		events = append(events, text)
	}
	return events, nil
}

// items returns the part of a payload for each event.
func (s *Stream) items(payload []byte) ([]value.Value, error) {
	m := &s.Connector.mapping
	if m.isText {
		return []value.Value{value.String(strings.ToValidUTF8(string(payload), "\uFFFD"))}, nil
	}
	if len(payload) == 0 && len(m.attributes) > 0 { // properties may be all that the source wants
		return []value.Value{value.Null()}, nil
	}
	if _, body, ok := CutSchemaID(payload); ok && s.Connector.Kafka != nil {
		if payload = bytes.TrimSpace(body); len(payload) == 0 || payload[0] != '{' && payload[0] != '[' { // short Avro can look like a JSON number
			return nil, errors.New("the payload is not JSON, and has the header of a schema registry: to read Avro, write schema.registry.url")
		}
	}
	content, err := value.Parse(payload, value.Limits{Bytes: maxMappedBytes})
	if err != nil {
		return nil, fmt.Errorf("the payload is not JSON: %w", err)
	}
	if s.Connector.Kafka != nil && isConnectEnvelope(content) && s.unwrapsEnvelope() {
		if content, _ = content.Get("payload"); content.IsNull() { // a tombstone
			return nil, nil
		}
	}
	if content = valueAtPath(content, m.enclosing); content.Kind() == value.KindArray {
		return content.Items(), nil
	}
	if content.IsNull() && len(m.enclosing) > 0 {
		return nil, errors.New("the payload has nothing at map.enclosing.element")
	}
	return []value.Value{content}, nil
}

func valueAtPath(v value.Value, steps []string) value.Value {
	for _, step := range steps {
		if v.Kind() != value.KindArray {
			v, _ = v.Get(step)
			continue
		}
		i, err := strconv.Atoi(step)
		if err != nil || i < 0 || i >= len(v.Items()) {
			return value.Null()
		}
		v = v.Items()[i]
	}
	return v
}

func (s *Stream) attributeValue(a *attribute, item value.Value, property func(string) value.Value) (value.Value, error) {
	m, wantsText := &s.Connector.mapping, s.Fields[s.fieldIndex(a.field)].Type == String
	var v value.Value
	switch {
	case a.property != "":
		if v = property(a.property); !wantsText && s.isHeader(a.property) {
			v = parseIfJSON(v)
		}
	case !m.isText:
		v = valueAtPath(item, a.path)
	default:
		found := m.patterns[a.pattern].FindStringSubmatch(item.Str())
		if found == nil {
			return v, fmt.Errorf("the text does not match the pattern of the field %s", a.field)
		}
		if v = value.String(found[a.group]); !wantsText {
			v = parseIfJSON(v)
		}
	}
	if wantsText && !v.IsNull() && v.Kind() != value.KindString {
		v = value.String(v.String())
	}
	return v, nil
}

// parseIfJSON returns the value that a text spells, or else the text.
func parseIfJSON(text value.Value) value.Value {
	if parsed, err := value.Parse([]byte(text.Str()), value.Limits{Bytes: maxMappedBytes}); err == nil {
		return parsed
	}
	return text
}
