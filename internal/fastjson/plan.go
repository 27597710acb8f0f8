package fastjson

import (
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"time"
)

// plan is the cached description of how to decode one Go type.
type plan struct {
	kind    reflect.Kind
	direct  bool  // decoded without reflection; see scanner.decodeDirect
	element *plan // of a pointer, slice or map
	fields  []field
}

type field struct {
	name  string
	index int
	plan  *plan
}

// newPlan returns nil for a type that needs encoding/json. enclosing lists the types that contain t, to detect recursion.
func newPlan(t reflect.Type, enclosing []reflect.Type) *plan {
	p := &plan{kind: t.Kind()}
	switch t {
	case reflect.TypeFor[json.RawMessage](), reflect.TypeFor[View](), reflect.TypeFor[time.Time](), reflect.TypeFor[any](), reflect.TypeFor[map[string]any]():
		p.direct = true
		return p
	}
	if hasCustomDecoding(t) || slices.Contains(enclosing, t) {
		return nil
	}
	enclosing = append(enclosing, t)
	switch p.kind {
	case reflect.Bool, reflect.String, reflect.Float32, reflect.Float64, reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64,
		reflect.Uint, reflect.Uint16, reflect.Uint32, reflect.Uint64: // without Uint8, whose slices are in base64
		return p
	case reflect.Pointer, reflect.Slice, reflect.Map:
		if p.kind == reflect.Map && t.Key() != reflect.TypeFor[string]() || p.kind == reflect.Pointer && t.Name() != "" {
			return nil
		}
		if p.element = newPlan(t.Elem(), enclosing); p.element != nil {
			return p
		}
	case reflect.Struct:
		if p.addFields(t, enclosing) {
			return p
		}
	}
	return nil
}

func hasCustomDecoding(t reflect.Type) bool {
	pointer := reflect.PointerTo(t)
	return pointer.Implements(reflect.TypeFor[json.Unmarshaler]()) || pointer.Implements(reflect.TypeFor[encoding.TextUnmarshaler]()) ||
		t == reflect.TypeFor[json.Number]()
}

func (p *plan) addFields(t reflect.Type, enclosing []reflect.Type) bool {
	for i := range t.NumField() {
		f := t.Field(i)
		tag := f.Tag.Get("json")
		if tag == "-" || !f.IsExported() && !f.Anonymous {
			continue
		}
		name, option, _ := strings.Cut(tag, ",")
		if name == "" {
			name = f.Name
		}
		added := field{name, i, newPlan(f.Type, enclosing)}
		if f.Anonymous || added.plan == nil || option != "" && option != "omitempty" && option != "omitzero" ||
			strings.ContainsFunc(name, unusualInName) || p.find([]byte(name), 0) >= 0 {
			return false
		}
		p.fields = append(p.fields, added)
	}
	return true
}

func unusualInName(r rune) bool {
	return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-", r)
}

// find returns the position of the field for a member, or -1. It ignores case, and no two fields of a plan differ only in case.
func (p *plan) find(name []byte, likely int) int {
	if likely < len(p.fields) && p.fields[likely].name == string(name) {
		return likely
	}
	ascii := plainEnd(name, 0) == len(name) // some longer characters fold to ASCII letters
	for i := range p.fields {
		if known := p.fields[i].name; (len(known) == len(name) || !ascii) && strings.EqualFold(known, string(name)) {
			return i
		}
	}
	return -1
}
