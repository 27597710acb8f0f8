package listing

import (
	"fmt"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/value"
)

// Assignment says which replica set of a location serves a fabric. Only that location writes it, as
//
//	sets: {LOCATION: "SET EPOCH ORIGIN", ...}
type Assignment struct {
	Set   string
	Epoch uint64       // grows with each change of the set
	Self  clock.Origin // the location's latest replica id in the fabric, which no other set may propose again
}

// AssignmentAt returns the assignment of a location, which is zero if it has written none.
func (l Listing) AssignmentAt(location string) (a Assignment) {
	if text, found := l.sets.Get(location); found {
		_, _ = fmt.Sscanf(text.Str(), "%s %d %x", &a.Set, &a.Epoch, (*uint32)(&a.Self)) // missing parts stay zero
	}
	return a
}

// Patch returns the patch to a listing that stores the assignment.
func (a Assignment) Patch(location string) value.Value {
	return value.Object().With("sets", value.Object().With(location, value.String(fmt.Sprintf("%s %d %x", a.Set, a.Epoch, uint32(a.Self)))))
}
