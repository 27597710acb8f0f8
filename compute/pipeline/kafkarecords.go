package pipeline

import (
	"encoding/binary"
	"net/url"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// This file has the options for the form of Kafka records: headers, compression, envelopes and schemas.

const (
	// HeadersProperty is the transport property with all headers of a record, as an object.
	HeadersProperty = "headers"
	// HeaderPrefix precedes the name of a header in the transport property with its value.
	HeaderPrefix = "header."
	// KafkaIDHeader lets consumers recognise a record that a sink without transactions has repeated.
	KafkaIDHeader = "selvedge-id"

	maxKafkaHeaders = 32
)

// KafkaHeader is a header that a sink adds to its records. Template can contain {{field}}.
type KafkaHeader struct{ Name, Template string }

func (k *Kafka) addHeaders(setting string) (hint string) {
	for part := range strings.SplitSeq(setting, ",") {
		name, text, _ := strings.Cut(strings.Trim(part, "' "), ":")
		name, text = strings.TrimSpace(name), strings.TrimSpace(text)
		switch {
		case name == "" || text == "" || strings.Contains(name+placeholderRegexp.ReplaceAllString(text, "0"), "{{"):
			return "write headers as 'name: text, other: {{field}}'"
		case name == KafkaIDHeader:
			return "choose another name: the sink sets " + KafkaIDHeader
		case len(k.Headers) == maxKafkaHeaders:
			return "write at most 32 headers"
		}
		k.Headers = append(k.Headers, KafkaHeader{name, text})
	}
	return ""
}

// isHeader reports whether a transport property of the source names one header of a Kafka record.
func (s *Stream) isHeader(property string) bool {
	name, ok := strings.CutPrefix(property, HeaderPrefix)
	return ok && name != "" && s.isKafka()
}

// checkCompression reports an unknown codec as a mistake and not as an error, because earlier releases have deployed any value.
func (c *checker) checkCompression(s *Stream) {
	if k := s.Kafka(); k != nil && !slices.Contains([]string{"", "none", "gzip", "snappy", "lz4", "zstd"}, k.Compression) {
		c.reportMistake(s.at, "the compression.type of "+s.Name+" is unknown", "write none, gzip, snappy, lz4 or zstd")
	}
}

// SchemaRegistry holds the options with which a source fetches the schemas of its records.
type SchemaRegistry struct {
	URL                      string // without a final slash; empty for no registry
	User                     string
	PasswordSecret, CASecret string // names of secrets, or empty
	SkipUnknown              bool   // a record whose schema the registry lacks is a dead letter instead of stopping the source

	hasOptions bool
}

func (r *SchemaRegistry) applyOption(option, setting string) (hint string, known bool) {
	const credentialsHint = "log in with schema.registry.username and schema.registry.password.secret"
	switch option {
	case "schema.registry.url":
		u, err := url.Parse(setting)
		if err != nil || checkAddress(setting) != "" || u.Hostname() == "" || strings.ContainsAny(setting, "?#{, ") {
			return "write one address such as 'https://registry.example.org', and " + credentialsHint, true
		}
		r.URL = strings.TrimRight(u.String(), "/")
	case "schema.registry.username":
		r.User = setting
	case "schema.registry.password.secret":
		r.PasswordSecret = setting
	case "schema.registry.ca.secret":
		r.CASecret = setting
	case "unknown.schemas":
		r.SkipUnknown, hint = parseChoice(setting, "skip", "wait")
	default:
		if strings.HasPrefix(option, "schema.registry.") || strings.HasPrefix(option, "basic.auth.") {
			return "write schema.registry.url, trust certificates with schema.registry.ca.secret, and " + credentialsHint, true
		}
		return "", false
	}
	r.hasOptions = true
	return hint, true
}

func (r *SchemaRegistry) complete(m *mapping) (hint string) {
	switch {
	case !r.hasOptions:
	case r.URL == "":
		return "write schema.registry.url = 'https://registry.example.org'"
	case m.format != JSON:
		return "leave out map.type or schema.registry.url: a text has no schema"
	case (r.User == "") != (r.PasswordSecret == ""):
		return "write both schema.registry.username and schema.registry.password.secret"
	case r.CASecret != "" && !strings.HasPrefix(r.URL, "https:"):
		return "write https in schema.registry.url, or leave out schema.registry.ca.secret"
	}
	return ""
}

// CutSchemaID splits the header of a schema registry from the value of a record: a zero byte, and the id of a schema in four bytes.
func CutSchemaID(payload []byte) (id uint32, body []byte, ok bool) {
	if len(payload) < 5 || payload[0] != 0 {
		return 0, payload, false
	}
	return binary.BigEndian.Uint32(payload[1:]), payload[5:], true
}

// isConnectEnvelope reports whether a value has the form that the JSON converter of Kafka Connect writes.
func isConnectEnvelope(v value.Value) bool {
	schema, hasSchema := v.Get("schema")
	_, hasPayload := v.Get("payload")
	return hasSchema && hasPayload && v.Len() == 2 && (schema.IsNull() || schema.Kind() == value.KindObject)
}

// unwrapsEnvelope reports whether a source wants the content of Kafka Connect's envelope. It does not if an unmapped field or a path addresses the
// envelope itself, or if all fields come from transport properties.
func (s *Stream) unwrapsEnvelope() bool {
	m := &s.mapping
	if len(m.enclosing) > 0 {
		return !inEnvelope(m.enclosing[0])
	}
	properties := 0
	for _, a := range m.attributes {
		if a.property != "" {
			properties++
		} else if len(a.path) == 0 || inEnvelope(a.path[0]) {
			return false
		}
	}
	return properties < len(s.Fields) && !slices.ContainsFunc(s.Fields, s.readsEnvelope)
}

func inEnvelope(name string) bool { return name == "schema" || name == "payload" }

func (s *Stream) isMapped(f Field) bool {
	return slices.ContainsFunc(s.mapping.attributes, func(a attribute) bool { return a.field == f.Name })
}

// readsEnvelope reports whether a field takes a member of the envelope by its name.
func (s *Stream) readsEnvelope(f Field) bool { return inEnvelope(f.Name) && !s.isMapped(f) }

// checkEnvelope warns of a Kafka source that keeps the envelope for one field, and so leaves others null.
func (c *checker) checkEnvelope(s *Stream) {
	if s.form != formSource || !s.isKafka() || s.mapping.format != JSON || len(s.mapping.enclosing) > 0 {
		return
	}
	i := slices.IndexFunc(s.Fields, s.readsEnvelope)
	if i >= 0 && slices.ContainsFunc(s.Fields, func(f Field) bool { return !inEnvelope(f.Name) && !s.isMapped(f) }) {
		c.warn(s.Name + " has the field " + s.Fields[i].Name + ", so it does not unwrap the envelope of Kafka Connect: " +
			"if the records have one, write map.enclosing.element = '$.payload'")
	}
}
