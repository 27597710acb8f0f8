package pipeline

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// The options "map.*" of a source or sink give the form of its payloads. This file parses and checks them. connectormap.go turns payloads
// into events, and payloads.go turns rows into payloads.

// Format is the value of the option map.type.
type Format string

// The formats. Only the objects of S3 can be Parquet.
const (
	JSON       Format = ""
	CSV        Format = "csv"
	TextFormat Format = "text"
	Parquet    Format = "parquet"
)

// mapping holds the parsed map.* options of a source or sink.
type mapping struct {
	format     Format
	options    []string                  // those given besides the type, by their first word
	isExtended bool                      // an option is unknown to releases before 0.4.0
	enclosing  []string                  // the path to the events
	patterns   map[string]*regexp.Regexp // by their names in lower case
	attributes []attribute               // of a source; in a CSV sink, the positions of the fields
	payload    string                    // the template of a sink
	template   []templatePart
	namesLines bool    // a text has a line name:value for each field
	columns    []Field // the fields that the payload has, in its order

	delimiter    string // between the cells of CSV, or the events of a text; empty for the default
	newline      string // of a sink; empty for \n
	decimalComma bool

	header, grouping, failOnMissing choice
}

// choice is a boolean option that can be absent.
type choice uint8

const (
	unset choice = iota
	yes
	no
)

func (c *choice) parse(setting string) (hint string) {
	isTrue, hint := parseChoice(setting, "true", "false")
	if *c = no; isTrue {
		*c = yes
	}
	return hint
}

// mappingOptions lists the options of each format, by their first word.
var mappingOptions = map[form]map[Format][]string{
	formSource: {
		JSON:       {"attributes", "enclosing", "fail"},
		Parquet:    {"attributes", "fail"},
		CSV:        {"attributes", "delimiter", "decimal", "header", "fail", "event"},
		TextFormat: {"attributes", "regex", "delimiter", "fail", "event", "new"},
	},
	formSink: {
		JSON:       {"payload", "enclosing", "validate"},
		CSV:        {"payload", "delimiter", "decimal", "header", "event", "new"},
		TextFormat: {"payload", "event", "new", "mustache"},
	},
}

// mappingOption returns the name of a mapping's option without "map.", which the reference system lets programs omit from some.
func mappingOption(option string) (name string, ok bool) {
	name, ok = strings.CutPrefix(option, "map.")
	return name, ok || slices.Contains([]string{"enclosing.element", "fail.on.missing.attribute", "validate.json"}, name) || strings.HasPrefix(name, "regex.")
}

// applyMappingOption applies an option that mappingOption accepts. The hint is empty on success, and otherwise says what to write instead.
func (s *Stream) applyMappingOption(option, setting string) (hint string) {
	m := &s.mapping
	name, _ := mappingOption(option)
	switch format := Format(setting); {
	case name == "type" && setting == "json":
		m.format = JSON
		return ""
	case name == "type" && setting == "avro" && s.form == formSource && s.isKafka():
		return "write schema.registry.url instead: Avro is then mapped like 'json'"
	case name == "type" && format != CSV && format != TextFormat && format != Parquet:
		return formatHint
	case s.form != formSource && s.form != formSink:
		return "only CREATE SOURCE and CREATE SINK can have a mapping"
	}
	m.isExtended = m.isExtended || s.Connector == nil // earlier releases need the type first
	if name == "type" {
		m.format = Format(setting)
		return ""
	}
	word, _, _ := strings.Cut(name, ".")
	m.options = append(m.options, word)
	m.isExtended = m.isExtended || name == option || word != "attributes" && word != "enclosing" && word != "regex"
	if hint, known := m.applyFieldOption(name, setting); known {
		return hint
	}
	return m.applyLayoutOption(name, setting)
}

var controlEscapes = strings.NewReplacer(`\t`, "\t", `\n`, "\n", `\r`, "\r")

// applyLayoutOption applies an option that says how a payload is laid out.
func (m *mapping) applyLayoutOption(option, setting string) (hint string) {
	switch option {
	case "payload":
		if m.payload != "" || setting == "" {
			return "write one template, as in map.payload = '{{machine}} is hot'"
		}
		m.payload = setting
	case "delimiter":
		if m.delimiter = controlEscapes.Replace(setting); setting == "" {
			return "write a delimiter such as ';'"
		}
	case "decimal":
		m.decimalComma, hint = parseChoice(setting, ",", ".")
	case "header", "header.present":
		return m.header.parse(setting)
	case "event.grouping.enabled":
		return m.grouping.parse(setting)
	case "fail.on.missing.attribute", "fail.on.unknown.attribute":
		return m.failOnMissing.parse(setting)
	case "new.line.character":
		if m.newline = controlEscapes.Replace(setting); m.newline != "\n" && m.newline != "\r\n" {
			return `it is '\n' or '\r\n'`
		}
	case "validate.json": // a template always gives valid JSON
		_, hint = parseChoice(setting, "true", "false")
	case "mustache.enabled":
		if !strings.EqualFold(setting, "false") {
			return "leave it out: a template has only {{field}}, and escapes no HTML"
		}
	default:
		return "docs/reference/pipeline-connectors.md lists the options of mappings"
	}
	return hint
}

// isDefault reports whether the payloads are JSON objects with the fields as their members.
func (m *mapping) isDefault() bool { return m.format == JSON && len(m.options) == 0 }

// HasMapping reports whether the payloads of a source or sink are other than its rows as JSON objects.
func (s *Stream) HasMapping() bool { return !s.mapping.isDefault() }

// Format returns the format of the stream's payloads.
func (s *Stream) Format() Format { return s.mapping.format }

// MapsMessages reports whether the messages of a source or sink in the fabric are not plain rows. Those of connectors and of sources
// of the type http are: their payloads are mapped on the way in or out.
func (s *Stream) MapsMessages() bool {
	return s.HasMapping() && !s.TakesHTTP && s.ReplySinkKind() == "" && !s.hasLinkType()
}

// resolveMapping checks the mapping against the fields and the type of its stream. It follows resolveTopic.
func (s *Stream) resolveMapping() (hint string) {
	m := &s.mapping
	for _, word := range m.options {
		switch {
		case slices.Contains(mappingOptions[s.form][m.format], word):
		case word == "enclosing" && len(m.enclosing) == 0 && s.form == formSource: // the path is the default
		case word == "regex" && s.form == formSource:
			return "write map.type = 'text', or leave out map.regex"
		case word == "enclosing":
			return "leave out map.enclosing.element: only JSON has members"
		default:
			return "leave out the option that begins with map." + word + ": docs/reference/pipeline-connectors.md lists the options of each format"
		}
	}
	r, size := utf8.DecodeRuneInString(m.delimiter)
	switch {
	case m.isDefault() && len(m.attributes) == 0: // a topic filter also adds attributes
		m.columns = s.Fields
		return ""
	case m.format == Parquet && !s.isRemote(S3):
		return "only the type 's3' can have map.type = 'parquet'"
	case m.format == CSV && m.delimiter != "" && (size != len(m.delimiter) || r >= utf8.RuneSelf || strings.ContainsRune("\"\r\n\x00", r) || unicode.IsLetter(r) || unicode.IsDigit(r)):
		return `write one sign in map.delimiter, such as ';' or '\t'`
	case m.decimalComma && (m.delimiter == "" || m.delimiter == ","):
		return "write a map.delimiter other than the decimal comma, such as ';'"
	case s.form == formSink:
		return s.resolveSinkMapping()
	}
	return s.resolveSourceMapping()
}

// checkMapping refuses a mapping that would have no effect, given how the queries use its stream.
func (c *checker) checkMapping(s *Stream) {
	switch {
	case s.mapping.isDefault():
	case s.form == formSource && s.written && s.Connector == nil:
		c.fail(s.at, s.Name+" has the mapping of a source, and a query writes it", "write to a sink")
	case s.form == formSink && s.Input:
		c.fail(s.at, s.Name+" has the mapping of a sink, and no query writes it", "read it with CREATE SOURCE")
	}
}
