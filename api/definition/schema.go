package definition

import (
	"encoding/json"
	"reflect"
	"strings"

	"github.com/selvedge-db/selvedge/internal/invariant"
	"github.com/selvedge-db/selvedge/value"
)

// Schema returns the JSON Schema of a definition.
func Schema() []byte {
	s := schemaOf(reflect.TypeFor[Definition]())
	s["$schema"], s["title"] = "http://json-schema.org/draft-07/schema#", "Selvedge application"
	text, err := json.MarshalIndent(s, "", "  ")
	invariant.Check(err == nil, "encoding the schema: %v", err)
	return append(text, '\n')
}

func schemaOf(t reflect.Type) map[string]any {
	s := map[string]any{"type": jsonType(t)}
	switch {
	case s["type"] == "":
		clear(s)
	case t.Kind() == reflect.Pointer:
		return schemaOf(t.Elem())
	case s["type"] == "array":
		s["items"] = schemaOf(t.Elem())
	case t.Kind() == reflect.Map:
		s["additionalProperties"] = schemaOf(t.Elem())
	case t.Kind() == reflect.Struct:
		properties := map[string]any{}
		var required []string
		for field := range t.Fields() {
			m, property := parseFieldTags(field), schemaOf(field.Type)
			properties[m.name], property["description"] = property, m.doc
			if len(m.enum) > 0 {
				property["enum"] = m.enum
			}
			if m.required {
				required = append(required, m.name)
				s["required"] = required
			}
		}
		s["properties"], s["additionalProperties"] = properties, false
	}
	return s
}

// jsonType returns the type that JSON Schema has for a Go type, or "" if any value fits.
func jsonType(t reflect.Type) string {
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[value.Value]():
		return ""
	case kind == reflect.Pointer:
		return jsonType(t.Elem())
	case kind == reflect.String, t == reflect.TypeFor[[]byte]():
		return "string"
	case kind == reflect.Bool:
		return "boolean"
	case kind == reflect.Slice:
		return "array"
	case kind == reflect.Map, kind == reflect.Struct:
		return "object"
	}
	return "integer"
}

// fieldTags holds the parsed struct tags of one field.
type fieldTags struct {
	name, doc   string
	enum        []string
	required    bool
	rejectsNull bool // an empty list differs from an absent member, so null is ambiguous
}

func parseFieldTags(f reflect.StructField) fieldTags {
	name, option, _ := strings.Cut(f.Tag.Get("json"), ",")
	return fieldTags{name: name, doc: f.Tag.Get("doc"), enum: strings.Fields(f.Tag.Get("enum")), required: option == "",
		rejectsNull: option == "omitzero" && f.Type.Kind() == reflect.Slice}
}
