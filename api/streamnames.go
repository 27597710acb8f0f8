package api

import (
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric"
)

// Collections and streams share one set of stored names. A stream whose name is taken by a collection, or by a stream of the other kind,
// is stored under the name with the prefix of its kind, such as c8locals.orders. No other name of a user has a dot.

// StoredName returns the name under which the stream that a request means is stored, or the name itself if there is none.
func (s Streams) StoredName(c *Call, name string, kind StreamKind) string {
	plain, exists := c.Fabric.Collection(name)
	isStream := exists && plain.Stream != nil
	if name == "" || isStream && kind.Includes(plain.Local) {
		return name
	}
	for _, local := range [...]bool{kind == LocalStream, kind != LocalStream} {
		prefixed := pipeline.PrefixedName(name, local)
		if _, ok := c.Fabric.Collection(prefixed); ok {
			return prefixed
		}
		if isStream {
			break
		}
	}
	return name
}

// NameForNew returns the name under which to create a stream. If the stream exists, creating it under that name fails.
func (s Streams) NameForNew(c *Call, name string, kind StreamKind) (string, error) {
	stored := s.StoredName(c, name, kind)
	other, exists := c.Fabric.Collection(stored)
	if !exists || other.Placement != nil || !c.exists(stored) || other.Stream != nil && kind.Includes(other.Local) {
		return stored, nil
	}
	if other.Stream != nil {
		if implied, err := s.KindIsImplied(c, stored); implied || err != nil { // clients of both kinds use that stream
			return stored, err
		}
	}
	return pipeline.PrefixedName(name, kind == LocalStream), nil
}

// CheckStreamName refuses a name that a new local or global stream cannot be stored under.
func CheckStreamName(stored string, local bool) error {
	name, kind := SplitStreamKind(stored)
	if !kind.Includes(local) {
		name = stored
	}
	return checkName("stream", name, false)
}

// HasPrefixedStreams reports whether a fabric has a stream that is stored under a prefixed name.
func HasPrefixedStreams(f *fabric.Fabric) (bool, error) {
	return slices.ContainsFunc(f.Schema().All(), func(c *fabric.Collection) bool {
		_, kind := SplitStreamKind(c.Name)
		return kind != AnyStream
	}), nil
}

// resolveStream replaces the name of the stream that a request addresses by its stored name, which decides about the caller's rights.
func (r *Request) resolveStream() {
	if !r.NamesStream || r.Call.Fabric == nil {
		return
	}
	stored := StreamsOf(r.service).StoredName(r.Call, r.Resource, r.StreamKind)
	if r.Target.Collection == r.Resource {
		r.Target.Collection = stored
	}
	r.Resource = stored
}
