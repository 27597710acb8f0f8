package schema

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/internal/streamname"
	"github.com/selvedge-db/selvedge/value"
)

// A collection, a local stream and a global stream can all be created as "orders". That is the stored name of each, and their
// identities differ by generation and locality. But each needs a Name of its own:
//   - The collection is "orders", whichever came first. Queries and documents therefore never resolve names.
//   - A stream is "orders" while nothing precedes it, and otherwise has the prefix of its kind. This follows from the schema documents,
//     so it needs no write, and also settles concurrent creations.
//   - A stream that was created beside one of the other kind keeps the prefixed name, as ExtraMovedTo. The plain name never means it, so
//     the users of the other stream do not get this one where theirs is missing.
//
// The Name of a stream thus changes when a collection is created or dropped. Everything that refers to a stream by name, such as a
// pipeline or an open consumer, finds it with FindStream, which accepts both names.

// generationRangeBits divides the generations into ranges: one for collections and for the streams of earlier versions, one for local
// streams, and one for global streams. Concurrent creations of a name merge only within a range.
const generationRangeBits = 29

const (
	ordinaryRange = iota
	localStreamRange
	globalStreamRange
)

func rangeOf(generation uint32) uint32 {
	return min(generation>>generationRangeBits, globalStreamRange)
}

// FindStream finds the stream that a name means, with or without a prefix. If there is none, it is Collection, so that the caller can
// tell a missing name from one of another kind.
func (s *Schema) FindStream(name string) (*Collection, bool) {
	c, ok := s.Collection(name)
	if ok && c.Stream != nil {
		return c, true
	}
	bare, local, prefixed := streamname.Split(name)
	for _, other := range s.streamsStoredAs(bare) {
		if other.Placement == nil && (prefixed && other.Local == local || !prefixed && !other.KeepsPrefix()) {
			return other, true
		}
	}
	return c, ok
}

// SameStream reports whether two names mean one stream.
func (s *Schema) SameStream(a, b string) bool {
	first, _ := s.FindStream(a)
	second, _ := s.FindStream(b)
	return a == b || first != nil && first == second
}

// HasBothKinds reports whether a local and a global stream have a stored name.
func (s *Schema) HasBothKinds(stored string) bool {
	all := s.streamsStoredAs(stored)
	return slices.ContainsFunc(all, func(c *Collection) bool { return c.Local != all[0].Local })
}

// streamsStoredAs lists the streams of users with a stored name. The first is the one that the name means.
func (s *Schema) streamsStoredAs(name string) []*Collection {
	if strings.HasPrefix(name, "_") {
		return nil
	}
	n, _ := s.lookupName(name)
	all := slices.DeleteFunc(slices.Concat(n.live, n.moved), func(c *Collection) bool {
		return c.Stream == nil || c.Publisher.Name != "" || c.StoredName() != name || streamname.Bare(c.Name) != name
	})
	slices.SortFunc(all, func(a, b *Collection) int {
		return cmp.Or(cmp.Compare(a.precedence(), b.precedence()), cmp.Compare(b.Generation, a.Generation))
	})
	return all
}

// precedence orders the streams of a name. Those that were created without a prefix have the order of Builder.Add.
func (c *Collection) precedence() int {
	switch {
	case c.KeepsPrefix() && c.Local:
		return 4
	case c.KeepsPrefix():
		return 3
	case c.Local:
		return 0
	case c.Placement != nil:
		return 1
	}
	return 2
}

// KeepsPrefix reports whether a stream was created under its prefixed name.
func (c *Collection) KeepsPrefix() bool { return c.Extra[ExtraMovedTo] != "" }

// nameStreams gives each stream with a stored name the Name that is free for it.
func (b *Builder) nameStreams(stored string) {
	n, _ := b.schema.lookupName(stored)
	if len(n.live) < 2 && len(n.moved) == 0 {
		return
	}
	// A materialized query gives way by itself.
	taken := slices.ContainsFunc(n.live, func(c *Collection) bool { return c.Stream == nil && !c.Derived })
	for _, c := range b.schema.streamsStoredAs(stored) {
		name, movedFrom := stored, ""
		if taken {
			name, movedFrom = streamname.Prefixed(stored, c.Local), stored
		}
		if taken = true; c.Name != name && !c.KeepsPrefix() && c.Placement == nil {
			renamed := *c // an earlier schema may share c
			renamed.Name, renamed.MovedFrom = name, movedFrom
			b.Add(&renamed)
		}
	}
}

// Occupant returns the collection or stream that keeps a new one from being created, or nil.
func (s *Schema) Occupant(spec *CollectionSpec) *Collection {
	c, exists := s.Collection(spec.Name)
	switch {
	case !spec.Separate:
	case spec.Stream == nil && exists && c.Stream != nil && c.Placement == nil && len(s.streamsStoredAs(spec.Name)) > 0:
		return nil
	case spec.Stream != nil && (!exists || spec.Local && c.Stream == nil && c.Placement == nil && !c.Local): // each location creates its own
		c, _ = s.FindStream(streamname.Prefixed(streamname.Bare(spec.Name), spec.Local))
	}
	return c
}

// NewIdentity returns the identity of a new collection or stream.
func (s *Schema) NewIdentity(spec *CollectionSpec) Identity {
	id := Identity{Name: spec.Name, Local: spec.Local}
	if spec.Stream == nil || !spec.Separate {
		id.Generation = s.nextGeneration(spec.Name, spec.Local)
		return id
	}
	if bare, local, prefixed := streamname.Split(spec.Name); prefixed && local == spec.Local {
		id.Name = bare
	}
	id.Generation = globalStreamRange << generationRangeBits
	if spec.Local {
		id.Generation = localStreamRange << generationRangeBits
	}
	id.Generation = s.NextInRange(id.Name, id.Generation)
	return id
}

// extraAfterGeneration is the key in Collection.Extra of the last replicated generation of a stream's name that had ended when the
// stream was created.
const extraAfterGeneration = "afterGeneration"

// WithEndedGeneration adds to the document of a new stream what MetCollection needs.
func (s *Schema) WithEndedGeneration(doc value.Value, id Identity) value.Value {
	n, _ := s.lookupName(id.Name)
	if ended := n.newestReplicated; ended != 0 && rangeOf(id.Generation) != ordinaryRange && len(n.live) == 0 {
		return WithOption(doc, extraAfterGeneration, strconv.FormatUint(uint64(ended), 10))
	}
	return doc
}

// MetCollection reports whether a collection may have had the name of a stream during its life. A repeated drop of that collection
// must not reach the stream.
func (s *Schema) MetCollection(c *Collection) bool {
	if c.Stream == nil || c.Publisher.Name != "" || c.Placement != nil {
		return false
	}
	n, _ := s.lookupName(c.StoredName())
	if rangeOf(c.Generation) == ordinaryRange { // a collection can get the generation of a local stream, see nextGeneration
		return n.newest[ordinaryRange] > c.Generation || c.Local && n.newestReplicated == c.Generation
	}
	ended, _ := strconv.ParseUint(c.Extra[extraAfterGeneration], 10, 32) // 0 if it is absent
	return uint64(n.newest[ordinaryRange]) > ended
}

// SharesName reports whether a stream has a prefix, or a name that has been that of a collection. Access levels outlast their collection.
func (s *Schema) SharesName(c *Collection) bool {
	return c.Name != streamname.Bare(c.Name) || c.Extra[extraAfterGeneration] != "" && c.Publisher.Name == "" || s.MetCollection(c)
}

// OnlyCollectionHas reports whether a name is that of a collection, and of no stream.
func (s *Schema) OnlyCollectionHas(name string) bool {
	_, exists := s.Collection(name)
	return exists && len(s.streamsStoredAs(name)) == 0
}

// NextInRange returns the next generation of a name in the range of a given one.
func (s *Schema) NextInRange(name string, generation uint32) uint32 {
	n, _ := s.lookupName(name)
	r := rangeOf(generation)
	return max(n.newest[r], r<<generationRangeBits) + 1
}
