// Package validation checks documents against the JSON Schema of their collection.
//
// A definition is the schema setting of a collection: {"rule": JSON SCHEMA, "level": ..., "message": ...}. The system
// attributes _id, _key, _rev, _from and _to are invisible to the rule.
//
// Guarantees: nothing outside the rule is ever loaded, neither from the network nor from files; only the meta-schemas of
// JSON Schema can be referred to, and they are built in. A rule, and the work of one check, are bounded.
//
// Not guaranteed: which of several violations the error names.
//
// Source: json-schema.org, drafts 4, 6, 7, 2019-09 and 2020-12. A rule without $schema is read as 2020-12; if it is not valid
// there, as 2019-09 and then as draft 4, so that rules which were written for older drafts hold as they are. Formats are
// checked, unknown ones are ignored.
package validation

import (
	"errors"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// The limits of a definition.
const (
	MaxBytes = 64 << 10 // size of the JSON text
	MaxDepth = 32       // nesting of objects and arrays
)

// Level selects the writes that are checked.
type Level string

// The levels.
const (
	None     Level = "none"     // no writes
	New      Level = "new"      // inserted documents
	Moderate Level = "moderate" // all, except changes to documents that already violated the rule
	Strict   Level = "strict"   // all
)

// Definition is the schema of a collection. It is immutable.
type Definition struct {
	Rule    value.Value
	Level   Level
	Message string // error text for a document that violates the rule; may be empty
	Closed  bool   // the rule forbids members that it does not name
}

// Parse reads a definition and checks that its rule compiles. It returns nil for null and {}, which mean no schema.
func Parse(v value.Value) (*Definition, error) {
	if v.IsNull() || v.Kind() == value.KindObject && v.Len() == 0 {
		return nil, nil
	}
	if v.Kind() != value.KindObject {
		return nil, fmt.Errorf(`want an object {"rule": ..., "level": ..., "message": ...}, or null for none, not %s`, v.Kind())
	}
	if depth(v) > MaxDepth {
		return nil, fmt.Errorf("objects and arrays are nested deeper than %d levels; put parts under $defs and refer to them", MaxDepth)
	}
	if n := len(value.AppendJSON(nil, v)); n > MaxBytes {
		return nil, fmt.Errorf("it has %d bytes as JSON, at most %d are allowed", n, MaxBytes)
	}
	d := &Definition{Level: Strict}
	for _, m := range v.Members() {
		kind := value.KindString
		switch m.Name {
		case "rule":
			d.Rule, kind = m.Value, value.KindObject
		case "level":
			d.Level = Level(m.Value.Str())
		case "message":
			d.Message = m.Value.Str()
		case "type":
			if m.Value.Str() != "json" {
				return nil, errors.New(`type must be "json"`)
			}
		default:
			return nil, fmt.Errorf("%q is not known; want rule, level and message. The JSON Schema itself belongs under rule", m.Name)
		}
		if m.Value.Kind() != kind {
			return nil, fmt.Errorf("%s must be of type %s, not %s", m.Name, kind, m.Value.Kind())
		}
	}
	if d.Rule.IsNull() {
		return nil, errors.New("rule is missing: the JSON Schema that documents must follow")
	}
	if !slices.Contains([]Level{None, New, Moderate, Strict}, d.Level) {
		return nil, fmt.Errorf("level is %q; want none, new, moderate or strict", d.Level)
	}
	rule, err := Compile(d.Rule)
	d.Closed = err == nil && rule.isClosed()
	return d, err
}

// depth returns the nesting depth of v. It may stop early once that exceeds MaxDepth.
func depth(v value.Value) int {
	deepest := 0
	items := v.Items()
	for _, m := range v.Members() {
		items = append(items, m.Value)
	}
	for _, item := range items {
		if item.Kind() == value.KindArray || item.Kind() == value.KindObject {
			if deepest = max(deepest, depth(item)); deepest > MaxDepth {
				break
			}
		}
	}
	return deepest + 1
}

// Value is the definition as Parse reads it.
func (d *Definition) Value() value.Value {
	if d == nil {
		return value.Null()
	}
	return value.Object(value.Member{Name: "rule", Value: d.Rule}, value.Member{Name: "level", Value: value.String(string(d.Level))},
		value.Member{Name: "message", Value: value.String(d.Message)}, value.Member{Name: "type", Value: value.String("json")})
}
