// Package fastjson gives the results of encoding/json at a lower cost for the usual case: compact text, and an empty target
// of plain structs, maps and slices. It leaves all other cases, and every error, to encoding/json.
package fastjson

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strconv"
	"sync"
	"time"
)

// View is a json.RawMessage that may share memory with the input text.
type View []byte

// UnmarshalJSON implements json.Unmarshaler.
func (v *View) UnmarshalJSON(text []byte) error {
	*v = bytes.Clone(text)
	return nil
}

// MarshalJSON implements json.Marshaler.
func (v View) MarshalJSON() ([]byte, error) { return v, nil }

// Decoder caches how types are decoded. The zero value is ready for concurrent use.
type Decoder struct{ plans sync.Map }

// target returns the value that out points to, and the plan for decoding its type. The plan is nil unless that value is zero
// and its type is supported, because only then can a failed attempt be undone.
func (d *Decoder) target(out any) (reflect.Value, *plan) {
	v := reflect.ValueOf(out)
	if v.Kind() != reflect.Pointer || v.IsNil() || !v.Elem().IsZero() {
		return v, nil
	}
	cached, ok := d.plans.Load(v.Type())
	if !ok {
		cached, _ = d.plans.LoadOrStore(v.Type(), newPlan(v.Type(), nil))
	}
	if pointer := cached.(*plan); pointer != nil {
		return v.Elem(), pointer.element
	}
	return v, nil
}

// Unmarshal is json.Unmarshal.
func (d *Decoder) Unmarshal(text []byte, out any) error {
	if v, p := d.target(out); p != nil {
		if s := (scanner{text: text}); s.decode(v, p) && s.at == len(text) {
			return nil
		}
		v.SetZero()
	}
	return json.Unmarshal(text, out)
}

// UnmarshalItems is like json.Unmarshal on a JSON array of the items.
func (d *Decoder) UnmarshalItems(items []View, out any) error {
	if v, p := d.target(out); p != nil && p.kind == reflect.Slice && !p.direct {
		v.Set(reflect.MakeSlice(v.Type(), len(items), len(items)))
		s, ok := scanner{escapeHTML: true}, true
		for i := 0; ok && i < len(items); i++ {
			s.text, s.at = items[i], 0
			ok = s.decode(v.Index(i), p.element) && s.at == len(s.text)
		}
		if ok {
			return nil
		}
		v.SetZero()
	}
	text, err := json.Marshal(append([]View{}, items...))
	if err != nil {
		return err
	}
	return json.Unmarshal(text, out)
}

// decode reads the next value into v, which is zero.
func (s *scanner) decode(v reflect.Value, p *plan) bool {
	if p.direct {
		return s.decodeDirect(v.Addr().Interface())
	}
	if s.peek() == 'n' {
		return s.literal("null")
	}
	switch p.kind {
	case reflect.String:
		text, ok := s.quoted()
		v.SetString(string(text))
		return ok
	case reflect.Bool:
		v.SetBool(s.literal("true"))
		return v.Bool() || s.literal("false")
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		return s.decode(v.Elem(), p.element)
	case reflect.Slice:
		return s.decodeSlice(v, p.element)
	case reflect.Map:
		return s.decodeMap(v, p.element)
	case reflect.Struct:
		return s.decodeStruct(v, p)
	}
	return s.decodeNumber(v)
}

func (s *scanner) decodeNumber(v reflect.Value) bool {
	text := string(s.number())
	switch {
	case v.CanInt():
		n, err := strconv.ParseInt(text, 10, v.Type().Bits())
		v.SetInt(n)
		return err == nil
	case v.CanUint():
		n, err := strconv.ParseUint(text, 10, v.Type().Bits())
		v.SetUint(n)
		return err == nil
	}
	f, err := strconv.ParseFloat(text, v.Type().Bits())
	v.SetFloat(f)
	return err == nil
}

func (s *scanner) decodeSlice(v reflect.Value, element *plan) bool {
	if s.literal("[]") {
		v.Set(reflect.MakeSlice(v.Type(), 0, 0))
		return true
	}
	return s.list('[', ']', func() bool {
		n := v.Len()
		v.Grow(1)
		v.SetLen(n + 1)
		return s.decode(v.Index(n), element)
	})
}

func (s *scanner) decodeMap(v reflect.Value, element *plan) bool {
	v.Set(reflect.MakeMap(v.Type()))
	key, item := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
	return s.entries(func(name string) bool {
		key.SetString(name)
		item.SetZero()
		ok := s.decode(item, element)
		v.SetMapIndex(key, item)
		return ok
	})
}

func (s *scanner) decodeStruct(v reflect.Value, p *plan) bool {
	next := 0
	return s.object(func(name []byte) bool {
		i := p.find(name, next)
		if i < 0 {
			return s.skip()
		}
		next = i + 1
		member := v.Field(p.fields[i].index)
		if !member.IsZero() { // encoding/json merges a repeated member
			return false
		}
		return s.decode(member, p.fields[i].plan)
	})
}

// decodeDirect decodes the types that need no reflection.
func (s *scanner) decodeDirect(out any) (ok bool) {
	switch out := out.(type) {
	case *any:
		*out, ok = s.untyped()
	case *map[string]any:
		if ok = s.literal("null"); !ok {
			*out, ok = s.untypedObject()
		}
	case *View:
		*out, ok = s.raw()
	case *time.Time:
		text, valid := s.raw()
		return valid && out.UnmarshalJSON(text) == nil
	case *json.RawMessage:
		text, valid := s.raw()
		if !s.escapeHTML {
			*out = bytes.Clone(text)
			return valid
		}
		var escaped bytes.Buffer
		json.HTMLEscape(&escaped, text)
		*out, ok = escaped.Bytes(), valid
	}
	return ok
}

func (s *scanner) untyped() (any, bool) {
	switch s.peek() {
	case '"':
		text, ok := s.quoted()
		return string(text), ok
	case '{':
		return s.untypedObject()
	case '[':
		items := []any{}
		ok := s.list('[', ']', func() bool {
			item, ok := s.untyped()
			items = append(items, item)
			return ok
		})
		return items, ok
	case 't':
		return true, s.literal("true")
	case 'f':
		return false, s.literal("false")
	case 'n':
		return nil, s.literal("null")
	}
	f, err := strconv.ParseFloat(string(s.number()), 64)
	return f, err == nil
}

func (s *scanner) untypedObject() (map[string]any, bool) {
	members := map[string]any{}
	return members, s.entries(func(name string) (ok bool) {
		members[name], ok = s.untyped()
		return ok
	})
}
