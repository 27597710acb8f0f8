package policy

import (
	"slices"

	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// Limit withdraws rights that roles have granted, for reasons that depend on the data and so can change during a request. Its
// functions must be safe for concurrent use.
type Limit struct {
	// Withdrawn returns the rights to a collection that the caller loses regardless of its roles.
	Withdrawn func(collection string) Right
	// Tightened reports whether Withdrawn now withdraws a right that it allowed earlier.
	Tightened func() bool
	// FieldSources, unless nil, maps each derived field of a collection to the fields whose values it contains.
	FieldSources func(collection string) map[string][]string
	// Compacted, unless nil, reports whether a message in a stream replaces the earlier ones of its key.
	Compacted func(stream string) bool
	// Sharded, unless nil, returns a collection and then the sharded ones that its edges may name, or nil if its rows have no sharded keys.
	Sharded func(collection string) []*rows.Collection
}

// WithLimit returns the same rights under a limit. r must not be nil.
func (r *Rights) WithLimit(l *Limit) *Rights {
	out := *r
	out.limit = l
	return &out
}

// apply returns the remaining rights to a collection. A nil limit withdraws nothing.
func (l *Limit) apply(name string, c *Collection) *Collection {
	if l == nil || c.right == 0 {
		return c
	}
	c = l.alignKeys(name, c)
	if c.HidesFields() && l.FieldSources != nil {
		c = hideCopies(c, l.FieldSources(name))
	}
	withdrawn := l.Withdrawn(name)
	if c.right&withdrawn == 0 {
		return c
	}
	out := *c
	if out.right &^= withdrawn; withdrawn.Has(Read) {
		out.reads, out.seesAll, out.everHidden = nil, false, nil
	}
	return &out
}

// hideCopies makes each role that hides a field, or a part of it, hide its copies too. c.reads has one entry for each role that
// may read the collection, and c.everHidden is computed from those entries.
func hideCopies(c *Collection, copies map[string][]string) *Collection {
	if len(copies) == 0 || c.reads == nil {
		return c
	}
	out := *c
	out.reads, out.everHidden = nil, nil
	for _, g := range c.reads {
		stricter := *g
		for field, originals := range copies {
			if slices.ContainsFunc(originals, func(name string) bool { return g.hidden.overlaps(value.Path{name}) }) {
				stricter.hidden = union(stricter.hidden, maskOf([]value.Path{{field}}))
			}
		}
		out.reads = append(out.reads, &stricter)
	}
	out.computeEverHidden()
	return &out
}

// SeesEverything reports whether the caller sees all documents and fields of all user collections.
func (r *Rights) SeesEverything() bool {
	if r == nil {
		return true
	}
	for name, c := range r.collections {
		if !isSystemCollection(name) && !c.SeesAll() {
			return false
		}
	}
	return r.defaultUser.SeesAll() && !slices.ContainsFunc(r.streams, func(s *Rights) bool { return !s.SeesEverything() })
}

// ReadsAllWorkers reports whether the caller may read the text of every saved query,
// function and pipeline.
func (r *Rights) ReadsAllWorkers() bool {
	if r == nil {
		return true
	}
	for _, right := range r.workers {
		if !right.Has(Read) {
			return false
		}
	}
	return r.defaultWorker.Has(Read)
}

// HidesRows reports whether the caller may read a collection, but not all of its rows. The name "" stands for any user collection.
func (r *Rights) HidesRows(collection string) bool {
	if r == nil {
		return false
	}
	hides := func(c *Collection) bool { return c.right.Has(Read) && !c.SeesAllRows() }
	if collection != "" {
		return hides(r.Collection(collection))
	}
	for name, c := range r.collections {
		if !isSystemCollection(name) && hides(c) {
			return true
		}
	}
	return hides(r.defaultUser)
}
