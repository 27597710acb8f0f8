package text

import (
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// Options reads the members of a definition, such as that of an analyzer or index. It keeps the first error, and records what was
// read. A null member counts as absent.
type Options struct {
	given value.Value
	names []string // of the members that were asked for
	read  []value.Member
	err   error
}

// ReadOptions begins to read an object, or null.
func ReadOptions(given value.Value) *Options {
	o := &Options{given: given}
	if !given.IsNull() && given.Kind() != value.KindObject {
		o.Fail("want an object, not a value of type %s", given.Kind())
	}
	return o
}

// Fail records an error, unless there is one.
func (o *Options) Fail(format string, args ...any) {
	if o.err == nil {
		o.err = fmt.Errorf(format, args...)
	}
}

// Take returns a member of any type without recording it.
func (o *Options) Take(name string) value.Value {
	o.names = append(o.names, name)
	v, _ := o.given.Get(name)
	return v
}

// Set records a member, unless it is null. It replaces what was read.
func (o *Options) Set(name string, v value.Value) {
	if !v.IsNull() {
		o.read = append(o.read, value.Member{Name: name, Value: v})
	}
}

// Value reads a member of one type.
func (o *Options) Value(name string, kind value.Kind, fallback value.Value) value.Value {
	v := o.Take(name).Clone()
	if v.Kind() != kind {
		if !v.IsNull() {
			o.Fail("%s must be of type %s, not %s", name, kind, v.Kind())
		}
		v = fallback
	}
	o.Set(name, v)
	return v
}

// Bool reads a boolean.
func (o *Options) Bool(name string, fallback bool) bool {
	return o.Value(name, value.KindBool, value.Bool(fallback)).Bool()
}

// Text reads a string, which must be among the choices if there are any.
func (o *Options) Text(name, fallback string, choices ...string) string {
	s := o.Value(name, value.KindString, value.String(fallback)).Str()
	o.checkChoice(name, s, choices)
	return s
}

func (o *Options) checkChoice(name, s string, choices []string) {
	if len(choices) > 0 && !slices.Contains(choices, s) {
		o.Fail("%s %s is not supported: want one of %s", name, quoted(s), strings.Join(choices, ", "))
	}
}

// Int reads an integer. A fallback outside the range makes the member required.
func (o *Options) Int(name string, fallback, least, most int) int {
	n, ok := o.Value(name, value.KindNumber, value.Int(int64(fallback))).Int64()
	if !ok || n < int64(least) || n > int64(most) {
		o.Fail("%s must be an integer from %d to %d", name, least, most)
		return least
	}
	o.Set(name, value.Int(n))
	return int(n)
}

// Texts reads an array of strings as a sorted set.
func (o *Options) Texts(name string, choices ...string) []string {
	var texts []string
	for _, item := range o.Value(name, value.KindArray, value.Null()).Items() {
		if item.Kind() != value.KindString {
			o.Fail("%s must be an array of strings", name)
		}
		o.checkChoice(name, item.Str(), choices)
		texts = append(texts, item.Str())
	}
	texts = distinct(texts)
	items := make([]value.Value, len(texts))
	for i, s := range texts {
		items[i] = value.String(s)
	}
	o.Set(name, value.OwnItems(items))
	return texts
}

// Features reads the member features. Indexes always keep frequencies, lengths and positions.
func (o *Options) Features() { o.Texts("features", "frequency", "norm", "offset", "position") }

// Done returns the recorded members, defaults included. It refuses a member that nothing asked for.
func (o *Options) Done() (value.Value, error) {
	for _, m := range o.given.Members() {
		if m.Value.IsNull() {
			continue
		}
		if len(o.names) == 0 {
			o.Fail("property %s is not supported: remove it", quoted(m.Name))
		}
		o.checkChoice("property", m.Name, o.names)
	}
	return value.Object(o.read...), o.err
}

// Nested finishes the reading of an inner object, and adopts its error.
func (o *Options) Nested(name string, inner *Options) value.Value {
	v, err := inner.Done()
	if err != nil {
		o.Fail("in %s: %w", quoted(name), err)
	}
	return v
}
