package schema

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/internal/streamname"
)

// ExtraMovedTo is the key in Collection.Extra that holds the new name of a renamed (moved) collection. If "a" is renamed to "b", users
// see "b", but the replication log, store keys and checksums keep "a". So a rename copies nothing, and a location with an older version,
// which ignores this key, keeps replicating the collection as "a".
const ExtraMovedTo = "movedTo"

func (c *Collection) readMove() {
	if to := c.Extra[ExtraMovedTo]; to != "" {
		c.MovedFrom, c.Name = c.Name, to
	}
}

// StoredName is the name of the collection in the replication log, store keys and checksums. Users know it by Name.
func (c *Collection) StoredName() string { return cmp.Or(c.MovedFrom, c.Name) }

// Key is the key of the collection's schema document.
func (c *Collection) Key() string { return Key(c.StoredName(), c.Generation) }

// NameOf returns the name by which users know a collection. The replication log refers to it by its stored name and its generation,
// a number that tells apart the collections that were created under one name.
func (s *Schema) NameOf(stored string, generation uint32) string {
	if c, ok := s.Identified(Identity{Name: stored, Generation: generation}); ok {
		return c.Name
	}
	return stored
}

// nextGeneration returns the generation of a new collection; local means that its contents are not replicated. It is normally the
// highest so far plus one, but 0 if a replicated collection reuses the old name of a renamed, replicated one. A location that ignores
// ExtraMovedTo resolves a name to its highest generation, and its users must still find the renamed collection.
func (s *Schema) nextGeneration(name string, local bool) uint32 {
	n, _ := s.lookupName(name)
	if !local && slices.ContainsFunc(n.moved, func(c *Collection) bool { return !c.Local && !c.Staged() && streamname.Bare(c.Name) != name }) {
		return 0
	}
	if c, ok := s.FindStream(streamname.Prefixed(name, true)); ok && !local && c.Generation == n.newest[ordinaryRange] {
		return n.newestReplicated + 1 // other locations do not know the local stream, and their creations must merge with this one
	}
	return n.newest[ordinaryRange] + 1
}
