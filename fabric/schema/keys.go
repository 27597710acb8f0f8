package schema

import (
	"github.com/selvedge-db/selvedge/value"
)

// ExtraKeyOptions is the key in CollectionSpec.Extra under which KeyOptions are stored as JSON.
const ExtraKeyOptions = "keyOptions"

// The kinds of keys that the database generates.
const (
	TraditionalKeys = "traditional"   // ordered by time, and unique across locations
	PaddedKeys      = "padded"        // same as traditional, whose keys already have a fixed length
	UUIDKeys        = "uuid"          // random
	NumberedKeys    = "autoincrement" // sequential; for local collections only, as two locations would collide
)

// KeyOptions say how the keys of new documents are generated.
type KeyOptions struct {
	Type              string
	Offset, Increment uint64 // used for NumberedKeys only
}

// ParseKeyOptions parses options that were validated before. Absent members get their defaults.
func ParseKeyOptions(v value.Value) KeyOptions {
	out := KeyOptions{Type: TraditionalKeys, Increment: 1}
	if t, _ := v.Get("type"); t.Str() != "" {
		out.Type = t.Str()
	}
	number := func(name string, to *uint64) {
		if n, _ := v.Get(name); n.Kind() == value.KindNumber {
			if whole, ok := n.Int64(); ok && whole >= 0 {
				*to = uint64(whole)
			}
		}
	}
	number("offset", &out.Offset)
	number("increment", &out.Increment)
	out.Increment = max(out.Increment, 1)
	return out
}

// After returns the first number of the sequence Offset, Offset+Increment, ... that is greater than last. ok is false on overflow.
func (o KeyOptions) After(last uint64) (next uint64, ok bool) {
	if o.Offset > last {
		return o.Offset, true
	}
	next = last + o.Increment - (last-o.Offset)%o.Increment
	return next, next > last
}
