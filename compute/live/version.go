package live

import (
	"slices"

	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// version is a document before or after a change.
type version struct {
	change   *Change
	content  value.Value
	complete value.Value // content with _key and _id; null until a rule needs it
}

// affects reports whether the version can be part of what a query reads.
func (v *version) affects(r *reader) bool {
	if !v.passes(r.filter) {
		return false
	}
	if r.redact == nil {
		return true
	}
	if v.complete.IsNull() {
		v.complete = v.content.With("_key", v.at([]string{"_key"})).With("_id", v.at([]string{"_id"}))
	}
	shown, visible := r.redact(v.change.Collection, v.complete)
	return visible && (&version{change: v.change, content: shown}).passes(r.filter)
}

func (v *version) passes(f Filter) bool {
	return !slices.ContainsFunc(f, func(clause Clause) bool { return !v.meets(clause) })
}

func (v *version) meets(clause Clause) bool {
	var keys [][]byte
	for i := range clause {
		c := &clause[i]
		if i == 0 || !c.hasSameField(&clause[i-1]) {
			keys = v.keys(c)
		}
		if slices.ContainsFunc(keys, c.contains) {
			return true
		}
	}
	return false
}

// keys encodes the values that the conditions on the field of c test.
func (v *version) keys(c *Condition) (keys [][]byte) {
	field := v.at(c.Path)
	switch {
	case !c.Elements:
		keys = append(keys, value.AppendKey(nil, field))
	case field.Kind() == value.KindArray:
		for _, item := range field.Items() {
			keys = append(keys, value.AppendKey(nil, item))
		}
	}
	if holdsKey(c.Path) { // see equalTo
		for key := field.Str(); region.BareKey(key) != key; { // a bare key may itself look like a whole one
			key = region.BareKey(key)
			keys = append(keys, value.AppendKey(nil, value.String(key)))
		}
	}
	return keys
}

func (v *version) at(path []string) value.Value {
	field := v.content
	for i, name := range path {
		switch {
		case i == 0 && name == "_key":
			field = value.String(v.change.Key)
		case i == 0 && name == "_id":
			field = value.String(v.change.Collection + "/" + v.change.Key)
		default:
			field, _ = field.Get(name)
		}
	}
	return field
}
