package fabric

import (
	"errors"
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/fabric/blockcache"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/inverted"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/searchindex"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/value"
)

// searchIndexes connects the inverted and vector indexes (package searchindex) with commits and views. searchmerge.go has their upkeep.
type searchIndexes struct {
	core    *Core
	cache   blockcache.Space
	scratch inverted.Scratch
	changed sync.Map // by the number of a collection with search indexes: the last commit that changed it, as uint64

	// The sequencing lock guards these.
	epochs      map[uint32]uint64 // by the number of an index: counts what makes a planned round invalid
	inOpenGroup bool              // the open group has changed an index, so the store does not show its state
}

// load makes the sequencer continue above all stored serials, which may have come with a snapshot. Starting at the clock also keeps it from
// repeating those that a truncation has deleted, which other machines may have cached.
func (s *searchIndexes) load(c *Core, o *Options) error {
	cache := o.SearchCache
	if cache == nil {
		cache = blockcache.New(blockcache.DefaultBytes)
	}
	s.core, s.cache, s.epochs = c, cache.NewSpace(), map[uint32]uint64{}
	c.seq.RaiseSerial(uint64(c.seq.Clock().Now()))
	for _, x := range s.list(c.schema) {
		serial, err := x.LastSerial(c.db)
		if err != nil {
			return err
		}
		c.seq.RaiseSerial(serial)
	}
	return nil
}

func (s *searchIndexes) index(coll *schema.Collection, x *schema.Index) searchindex.Index {
	return searchindex.Index{Index: x, Collection: coll, Keys: s.core.keys, Cache: s.cache.Index(x.Number)}
}

func (s *searchIndexes) list(in *schema.Schema) (all []searchindex.Index) {
	for _, coll := range in.WithUpkeep() {
		for i := range coll.Indexes {
			if x := &coll.Indexes[i]; x.IsSearch() {
				all = append(all, s.index(coll, x))
			}
		}
	}
	return all
}

// find returns an index by its number, unless it was dropped.
func (s *searchIndexes) find(in *schema.Schema, collection, index uint32) (searchindex.Index, bool) {
	if coll, ok := in.Numbered(collection); ok {
		if i := slices.IndexFunc(coll.Indexes, func(x schema.Index) bool { return x.Number == index && x.IsSearch() }); i >= 0 {
			return s.index(coll, &coll.Indexes[i]), true
		}
	}
	return searchindex.Index{}, false
}

// addEntry adds the pending entry of a write to its commit, unless the index is not concerned.
func (s *searchIndexes) addEntry(p *sequencer.Prepared, d *writing, x *schema.Index) {
	was, is := d.stored, d.exists
	if x.Vector != nil {
		before, _ := d.oldValue.At(x.Vector.Path)
		after, _ := d.value.At(x.Vector.Path)
		if was, is = was && !before.IsNull(), is && !after.IsNull(); was && is && value.Identical(before, after) {
			return
		}
	} else if was && is && x.Inverted.Unchanged(d.oldValue, d.value) {
		return
	}
	change := searchindex.Updated
	switch {
	case !was && !is:
		return
	case !was:
		change = searchindex.Inserted
	case !is:
		change = searchindex.Removed
	}
	p.Puts = append(p.Puts, s.index(d.collection, x).Entry(change, d.key))
}

// noteChanges records which collections a group has changed, before readers can see it.
func (s *searchIndexes) noteChanges(r *changelog.Record, number uint64) {
	last := uint32(0)
	for i := range r.Transactions {
		changes := r.Transactions[i].Changes
		for j := range changes {
			if changes[j].Collection == last {
				continue
			}
			last = changes[j].Collection
			if coll, ok := s.core.schema.Numbered(last); ok && coll.HasSearchIndex() {
				s.changed.Store(last, number)
			}
		}
	}
}

// documentsVersion returns searchindex.Snapshot.Documents. A view has the commits up to v.state.number, and perhaps those up to v.number.
func (v *View) documentsVersion(coll *schema.Collection) uint64 {
	if v.tx != nil { // it must note its reads
		return 0
	}
	if v.core.follower == nil {
		stored, _ := v.core.search.changed.Load(coll.Number)
		if last, _ := stored.(uint64); last <= v.state.number {
			return last + 1
		}
	}
	if v.state.number == v.number {
		return v.number + 1
	}
	return 0
}

// OpenSearch opens an inverted or vector index, by the numbers of the collection and the index. A transaction then counts as having read
// all of the index.
func (v *View) OpenSearch(collection, index uint32, visible *rows.Visibility, interrupt func() error) (*searchindex.Reader, error) {
	if b := v.borrowed[index]; b != nil {
		return openIndex(b.Index, b.snapshot(v), visible, interrupt)
	}
	s := &v.core.search
	x, ok := s.find(v.state.schema, collection, index)
	if !ok {
		return nil, failure(IndexNotFound, "the index of the search was dropped")
	}
	if !x.Ready {
		return nil, failure(Overloaded, "index %s is still being built: try again in a moment", x.Name).in(x.Collection.Name, "")
	}
	snapshot := searchindex.Snapshot{Committed: v.reader, Current: v.reader, Documents: v.documentsVersion(x.Collection), Scratch: &s.scratch}
	if t := v.tx; t != nil {
		space := x.Keys.IndexSpace(nil, index)
		t.reader.NoteRange(space, layout.End(space))
		snapshot.Committed, snapshot.Current, snapshot.Own = t.reader.Base(), t.reader.Unnoted(), &t.searches
	} else if v.common != nil {
		snapshot.Shared = v.common
	}
	return openIndex(x, snapshot, visible, interrupt)
}

func openIndex(x searchindex.Index, s searchindex.Snapshot, visible *rows.Visibility, interrupt func() error) (*searchindex.Reader, error) {
	r, err := x.Open(s, visible, interrupt)
	switch {
	case errors.Is(err, searchindex.ErrBehind):
		return nil, failure(Overloaded, "%v", err).in(x.Collection.Name, "")
	case errors.Is(err, searchindex.ErrTooOld):
		return nil, failure(Conflict, "%v", err).in(x.Collection.Name, "")
	}
	return r, err
}

// checkSearchable refuses a document that a search index cannot take. Fields that the write leaves as they are pass, because the
// document may be older than the index.
func checkSearchable(x *schema.Index, before, after value.Value, size int) *Error {
	if x.Vector != nil {
		was, _ := before.At(x.Vector.Path)
		if is, _ := after.At(x.Vector.Path); value.Identical(was, is) {
			return nil
		}
		if err := x.Vector.Check(after); err != nil {
			return failure(BadArgument, "index %s: %v", x.Name, err)
		}
	} else if err := x.Inverted.Check(after, size); err != nil && !x.Inverted.Unchanged(before, after) {
		return tooLarge(IndexLimit, "index %s: %v", x.Name, err)
	}
	return nil
}

func checkSearchIndex(spec *IndexSpec) (err error) {
	switch {
	case spec.Unique:
		return failure(BadArgument, "an inverted or vector index cannot be unique")
	case spec.Type == schema.Inverted:
		_, err = search.DecodeIndex(spec.Search)
	default:
		_, err = search.DecodeVectorIndex(spec.Search)
	}
	if err != nil {
		return failure(BadArgument, "the definition of the %s index: %v", spec.Type, err)
	}
	return nil
}

func hasReplicatedSearchIndex(s *schema.Schema) bool {
	return slices.ContainsFunc(s.WithUpkeep(), func(c *schema.Collection) bool { return !c.Local && c.HasSearchIndex() })
}

// withoutHints returns an index without the options that two requests for the same index may differ in.
func withoutHints(spec IndexSpec) Index {
	if spec.Type == schema.Vector {
		spec.Search = search.WithoutStoredValues(spec.Search)
	}
	return Index{IndexSpec: spec}
}
