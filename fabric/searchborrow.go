package fabric

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/searchindex"
	"github.com/selvedge-db/selvedge/rows"
)

// A transaction keeps its snapshot, in which a build never ends. So it borrows the built index from a later snapshot, and takes back
// the changes between the two in memory.

// borrowedIndex is a search index of a later view.
type borrowedIndex struct {
	searchindex.Index
	later  *View
	rewind searchindex.Rewind
}

// BorrowIndexes lets OpenSearch use the search indexes that v lacks and a later view has built. It takes over that view, and must not
// run during a query. It returns the collections that have borrowed indexes so far, with these marked as ready. abandoned reports that
// one of the builds of v will never end.
func (v *View) BorrowIndexes(later *View) (collections []*Collection, abandoned bool) {
	before := len(v.borrowed)
	for _, coll := range v.state.schema.All() {
		var current []schema.Index
		now, exists := later.state.schema.Numbered(coll.Number)
		if exists && later.core == v.core { // another copy of the fabric has other numbers
			current = now.Indexes
		}
		indexes, changed := append(slices.Clone(coll.Indexes), newLinks(coll, current)...), false
		for i := range indexes {
			x := &indexes[i]
			if x.Ready || !x.IsSearch() {
				continue
			}
			equal := func(y schema.Index) bool { return y.Type == x.Type && y.Search == x.Search }
			if at := slices.IndexFunc(current, func(y schema.Index) bool { return y.Ready && equal(y) }); at >= 0 && v.borrowed[x.Number] == nil {
				v.borrow(x.Number, later, v.core.search.index(now, &current[at]))
			}
			x.Ready = v.borrowed[x.Number] != nil
			changed, abandoned = changed || x.Ready, abandoned || !x.Ready && !slices.ContainsFunc(current, equal)
		}
		if changed {
			copied := *coll
			copied.Indexes = indexes
			collections = append(collections, &copied)
		}
	}
	if len(v.borrowed) == before {
		_ = later.Close() // nothing was read
	}
	return collections, abandoned
}

// newLinks returns the hidden indexes that a collection lacks, as if they were being built. A view may have lost one in a merge.
func newLinks(coll *Collection, current []schema.Index) (links []schema.Index) {
	for _, x := range current {
		known := func(y schema.Index) bool { return y.Name == x.Name || y.Number == x.Number }
		if strings.HasPrefix(x.Name, rows.LinkPrefix) && !slices.ContainsFunc(coll.Indexes, known) {
			x.Ready = false
			links = append(links, x)
		}
	}
	return links
}

func (v *View) borrow(number uint32, later *View, x searchindex.Index) {
	b := &borrowedIndex{Index: x, later: later}
	if b.rewind.Earlier = v.reader; v.tx != nil {
		b.rewind.Earlier = v.tx.reader.Base()
	}
	if v.borrowed == nil {
		v.borrowed = map[uint32]*borrowedIndex{}
	}
	v.borrowed[number] = b
}

// snapshot returns what a search of v reads. The transaction may not know the index, so it counts as having read all documents.
func (b *borrowedIndex) snapshot(v *View) searchindex.Snapshot {
	s := searchindex.Snapshot{Committed: b.later.reader, Rewind: &b.rewind, Scratch: &v.core.search.scratch}
	if t := v.tx; t != nil {
		space := b.Keys.DocumentSpace(b.Collection.Number)
		t.reader.NoteRange(space, layout.End(space))
		for d := range t.written {
			if d.collection.Number == b.Collection.Number {
				s.Written = append(s.Written, d.key)
			}
		}
		slices.Sort(s.Written)
		s.Current = t.reader.Unnoted()
	}
	return s
}
