package schema

import (
	"cmp"
	"slices"
)

// ExtraMovedTo is the option that renames (moves) a collection. Its identity stays: log entries, store keys and digests keep the
// name that it was created with. So a move copies nothing, and a location that does not know the option keeps replicating the
// collection under the old name.
const ExtraMovedTo = "movedTo"

func (c *Collection) readMove() {
	if to := c.Extra[ExtraMovedTo]; to != "" {
		c.MovedFrom, c.Name = c.Name, to
	}
}

// StoredName is the name of the collection in entries, store keys and digests. Users know it by Name.
func (c *Collection) StoredName() string { return cmp.Or(c.MovedFrom, c.Name) }

// Key is the key of the collection's schema document.
func (c *Collection) Key() string { return Key(c.StoredName(), c.Generation) }

// NameOf returns the name by which users know a collection, given the name and the generation under which log entries refer to it.
func (s *Schema) NameOf(stored string, generation uint32) string {
	if c, ok := s.Identified(Identity{Name: stored, Generation: generation}); ok {
		return c.Name
	}
	return stored
}

// NextGeneration returns the generation of a new collection, which distinguishes it from earlier ones of that name. It is 0 for
// one that takes the name of a moved collection: a location that does not know ExtraMovedTo resolves a name to its highest
// generation, and its users must still find the moved collection.
func (s *Schema) NextGeneration(name string, local bool) uint32 {
	n, _ := s.lookupName(name)
	if !local && slices.ContainsFunc(n.moved, func(c *Collection) bool { return !c.Local }) {
		return 0
	}
	return n.newest + 1
}
