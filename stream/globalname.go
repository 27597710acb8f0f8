package stream

import (
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/streamname"
)

// Finder looks streams up by name. It is a fabric or a view of one.
type Finder interface {
	FindStream(name string) (*fabric.Collection, bool)
}

// GlobalName returns the name under which this location has the global stream that was deployed with a plain name. That needs a prefix
// if a local stream of the name was created concurrently. If there is neither, GlobalName returns the plain name.
func GlobalName(in Finder, name string) string {
	coll, exists := in.FindStream(name)
	isStream := exists && coll.Stream != nil
	if isStream && !coll.Local {
		return name
	}
	prefixed := streamname.Prefixed(name, false)
	if _, exists := in.FindStream(prefixed); exists || isStream {
		return prefixed
	}
	return name
}
