// Package union shows the scopes of a fabric, its global collections and its regions or shards, as one rows.Snapshot. The ordinary
// planner and executor then run any query over placed collections.
//
// Guarantees: those of package rows within each scope. Cursors keep the order of keys and of index entries across scopes. A scope is
// opened when it is first read. A read by key or by placing field opens only the scope that can have the row. A text search has the
// scores of one collection with the rows of all scopes.
//
// Not guaranteed: one snapshot across scopes; the order of the points of a series that several scopes share.
//
// Errors: those of the Source, and *IndexError.
package union

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
)

// Source opens the regions of a fabric. Several goroutines may use it at once.
type Source interface {
	// Scopes lists the regions that a scan of a collection covers. The caller may change the list.
	Scopes(c *rows.Collection) ([]string, error)
	// StatisticsScopes lists the regions whose terms count for a search. It fails if a policy forbids scores across them.
	// Unless shared is set, the terms of each region count only for its own documents.
	StatisticsScopes(c *rows.Collection, scored bool) (names []string, shared bool, err error)
	// Scatter calls read for each of some open regions, and waits. concurrent tells read that it runs on a goroutine of its own.
	Scatter(scopes []string, read func(i int, concurrent bool) error) error
	// Open returns a snapshot of each region, or nil for one that has no rows for this reader. The Source keeps and closes them.
	// byKey says that the reader only looks up keys in them, until it opens them again.
	Open(c *rows.Collection, scopes []string, byKey bool) ([]rows.Snapshot, error)
	// Sample returns a snapshot for estimates, or nil if that would take a network call. The caller closes it.
	Sample(scope string) rows.Snapshot
	// Confirm runs before a result is shown or committed. wrote says that the reader has written its own scope.
	Confirm(wrote bool) error
	// Release closes the snapshots. It may be called twice.
	Release()
}

// IndexError says that a region cannot use an index yet. The query succeeds when it runs again with the error in Snapshot.Unready.
type IndexError struct{ Collection, Index string }

// Error names the index.
func (e *IndexError) Error() string {
	return "index " + e.Index + " of " + e.Collection + " is still being built in a region"
}

// Snapshot reads definitions and global collections from the embedded snapshot, and placed rows from their regions.
type Snapshot struct {
	rows.Snapshot
	Unready []IndexError // indexes that count as being built; set before the first read
	source  Source
	// inTransaction means that the embedded snapshot is a transaction, and wrote that it was written through this one.
	inTransaction, wrote bool
	mu                   sync.Mutex               // for additions to the parts of a table
	tables               atomic.Pointer[[]*table] // copied on write, because parallel scans read it for each row
}

// table is a placed collection.
type table struct {
	*rows.Collection
	parts   atomic.Pointer[map[string]*part] // by scope, copied on write
	all     atomic.Pointer[[]*part]          // those of a scan, in key order
	scopes  func() ([]string, error)         // those of a scan, in key order
	filters sync.Map                         // *scopeFilter by index

	latestSearch atomic.Pointer[pagedSearch]
}

// part is a placed collection in one scope, which has its own numbers for collections and indexes.
type part struct {
	rows.Snapshot
	prefix     string // of its keys
	collection *rows.Collection
	byKey      bool     // see Source.Open
	indexes    sync.Map // its own *rows.Index by that of the reader
}

// New returns the union of own, a snapshot of the parent or of a region, with the regions of source.
func New(own rows.Snapshot, source Source) *Snapshot {
	_, inTransaction := own.(rows.Transaction)
	return &Snapshot{Snapshot: own, source: source, inTransaction: inTransaction}
}

// Settle implements rows.Snapshot.
func (s *Snapshot) Settle(ctx context.Context) error {
	return cmp.Or(s.source.Confirm(s.wrote), s.Snapshot.Settle(ctx))
}

// Release closes the other scopes, and leaves the embedded snapshot open.
func (s *Snapshot) Release() { s.source.Release() }

// Close implements rows.Snapshot.
func (s *Snapshot) Close() error {
	s.Release()
	return s.Snapshot.Close()
}

// Collection implements rows.Reader.
func (s *Snapshot) Collection(name string) (*rows.Collection, bool) {
	c, ok := s.Snapshot.Collection(name)
	if ok && c.Placement != nil && len(s.Unready) > 0 {
		c = s.table(c).Collection
	}
	return c, ok
}

func (s *Snapshot) table(c *rows.Collection) *table {
	for {
		var tables []*table
		seen := s.tables.Load()
		if seen != nil {
			tables = *seen
		}
		for _, t := range tables {
			if t.Name == c.Name {
				return t
			}
		}
		t := &table{Collection: s.withoutUnready(c), scopes: sync.OnceValues(func() ([]string, error) {
			names, err := s.source.Scopes(c)
			slices.SortFunc(names, func(a, b string) int { return cmp.Compare(a+":", b+":") }) // eu-west:a comes before eu:a
			return names, err
		})}
		s.tables.CompareAndSwap(seen, new(append(slices.Clip(tables), t)))
	}
}

func (s *Snapshot) withoutUnready(c *rows.Collection) *rows.Collection {
	for _, x := range c.Indexes {
		if slices.Contains(s.Unready, IndexError{c.Name, x.Name}) {
			c = new(*c)
			c.Indexes = slices.DeleteFunc(slices.Clone(c.Indexes), func(y *rows.Index) bool { return x == y })
			c.Building = append(slices.Clip(c.Building), x)
		}
	}
	return c
}

// open returns the parts of those scopes that have the collection.
func (s *Snapshot) open(t *table, scopes []string) (parts []*part, err error) {
	snapshots, err := s.source.Open(t.Collection, scopes, false)
	for i, snapshot := range snapshots {
		if p := partOf(snapshot, scopes[i], t.Name); p != nil {
			parts = append(parts, p)
		}
	}
	return parts, err
}

func partOf(snapshot rows.Snapshot, scope, collection string) *part {
	if snapshot == nil {
		return nil
	}
	c, ok := snapshot.Collection(collection)
	if !ok || c.Placement == nil {
		return nil
	}
	return &part{Snapshot: snapshot, prefix: scope + ":", collection: c}
}

func (s *Snapshot) allParts(t *table) ([]*part, error) {
	if all := t.all.Load(); all != nil {
		return *all, nil
	}
	scopes, err := t.scopes()
	if err != nil {
		return nil, err
	}
	all, err := s.open(t, scopes)
	if err == nil {
		t.all.Store(new(all))
	}
	return all, err
}

// onePart returns nil if the scope has no rows of the collection.
func (s *Snapshot) onePart(t *table, scope string, byKey bool) (*part, error) {
	if p := t.openPart(scope); p != nil && (byKey || !p.byKey) {
		return p, nil
	}
	opened, err := s.source.Open(t.Collection, []string{scope}, byKey)
	if err != nil {
		return nil, err
	}
	p := partOf(opened[0], scope, t.Name)
	if p == nil { // not remembered, because rows can name any number of unknown regions
		return nil, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	parts := map[string]*part{}
	if before := t.parts.Load(); before != nil {
		maps.Copy(parts, *before)
	}
	p.byKey, parts[p.prefix[:len(scope)]] = byKey, p // scope may point into a row
	t.parts.Store(&parts)
	return p, nil
}

func (t *table) openPart(scope string) *part {
	if parts := t.parts.Load(); parts != nil {
		return (*parts)[scope]
	}
	return nil
}

// Get implements rows.Reader. The key of a collection that is sharded by key may lack its shard.
func (s *Snapshot) Get(c *rows.Collection, key string) (rows.Row, bool, error) {
	if c.Placement == nil {
		return s.Snapshot.Get(c, key)
	}
	t := s.table(c)
	scope, ok := region.OfKey(key)
	if p := t.openPart(scope); p != nil {
		return p.Get(p.collection, key)
	}
	if c.Placement.ShardBy == region.KeyField {
		key = c.Placement.WholeKeys(key)[0]
		scope, ok = region.OfKey(key)
	}
	if !ok {
		return rows.Row{}, false, nil
	}
	p, err := s.onePart(t, scope, true)
	if p == nil {
		return rows.Row{}, false, err
	}
	return p.Get(p.collection, key)
}

// MatchIndex returns the index of c that has the same entries as x, an index of that collection in another scope.
func MatchIndex(c *rows.Collection, x *rows.Index) (*rows.Index, error) {
	for _, own := range c.Indexes {
		if own.Name == x.Name && sameDefinition(own, x) {
			return own, nil
		}
	}
	return nil, &IndexError{c.Name, x.Name}
}

func sameDefinition(a, b *rows.Index) bool {
	if definition := a.SearchDefinition(); definition != "" {
		return definition == b.SearchDefinition()
	}
	renumbered := *b
	renumbered.ID, renumbered.Number = a.ID, a.Number
	return reflect.DeepEqual(*a, renumbered)
}

func (p *part) entries(x *rows.Index, b rows.Bounds) (rows.EntryCursor, error) {
	own, known := p.indexes.Load(x)
	if !known {
		var err error
		if own, err = MatchIndex(p.collection, x); err != nil {
			return nil, err
		}
		p.indexes.Store(x, own)
	}
	return p.Entries(p.collection, own.(*rows.Index), b)
}
