package live

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// ReadSet describes the documents that a live query depends on.
type ReadSet struct {
	Everything  bool
	Collections map[string]Filter
	// Redact, unless nil, returns a document as the caller sees it, or false if it is hidden. A filter must not match what is hidden:
	// a caller can observe when its query runs, and could test guesses that way.
	Redact func(collection string, document value.Value) (value.Value, bool)
}

// Change is what a commit did to a document, or to a whole collection when Key is empty.
type Change struct {
	Collection, Key string
	Before, After   []byte // JSON; empty when there was, or is, no document
	BeforeUnknown   bool   // the previous content of the document is unknown
}

// Matcher finds the live queries whose result a change can affect. T identifies a query. A Matcher is not safe for concurrent
// use.
type Matcher[T comparable] struct {
	everything map[T]struct{}
	readers    map[string]*collectionReaders[T]
}

// collectionReaders holds the live queries that read one collection.
type collectionReaders[T comparable] struct {
	all           map[T]*reader
	unconditional map[T]struct{}
	fields        []*fieldIndex[T]
	lookups       uint64 // counts the calls of eachCandidate
}

// reader is what one live query reads of a collection. One clause of its filter is indexed, and the others are tested after a match.
type reader struct {
	filter  Filter
	indexed Clause
	lookup  uint64 // the last one that has found it
	redact  func(collection string, document value.Value) (value.Value, bool)
}

// fieldIndex finds the live queries that have a condition on one field: equalities in a map, and ranges in an interval tree.
type fieldIndex[T comparable] struct {
	field      Condition // without bounds
	points     map[string][]T
	ranges     *interval[T]
	count      int // of all conditions
	rangeCount int
}

// NewMatcher makes a matcher without live queries.
func NewMatcher[T comparable]() *Matcher[T] {
	return &Matcher[T]{everything: map[T]struct{}{}, readers: map[string]*collectionReaders[T]{}}
}

// HasReaders reports whether any live query reads a collection.
func (m *Matcher[T]) HasReaders(collection string) bool {
	return len(m.everything) > 0 || m.readers[collection] != nil
}

// Add adds a live query.
func (m *Matcher[T]) Add(t T, r ReadSet) {
	if r.Everything {
		m.everything[t] = struct{}{}
	}
	for name, filter := range r.Collections {
		collReaders := m.readers[name]
		if collReaders == nil {
			collReaders = &collectionReaders[T]{all: map[T]*reader{}, unconditional: map[T]struct{}{}}
			m.readers[name] = collReaders
		}
		added := &reader{filter: filter, redact: r.Redact}
		if collReaders.all[t] = added; len(filter) == 0 {
			collReaders.unconditional[t] = struct{}{}
			continue
		}
		added.indexed = slices.MinFunc(filter, collReaders.compareSharing)
		for i := range added.indexed {
			collReaders.fieldAt(&added.indexed[i]).add(t, &added.indexed[i])
		}
	}
}

// compareSharing orders clauses by how many queries are indexed under their conditions. Indexing the least shared clause of each query
// keeps the lists short: of `done == false AND owner == @user`, nearly all queries are indexed by their owner. The rarest condition
// counts first, because `public == true OR owner == @user` also tells callers apart.
func (r *collectionReaders[T]) compareSharing(a, b Clause) int {
	aLeast, aTotal := r.sharing(a)
	bLeast, bTotal := r.sharing(b)
	return cmp.Or(aLeast-bLeast, aTotal-bTotal)
}

func (r *collectionReaders[T]) sharing(clause Clause) (least, total int) {
	for i := range clause {
		n := 0
		switch c, f := &clause[i], r.findField(&clause[i]); {
		case f == nil:
		case c.isPoint():
			n = len(f.points[string(c.Low)])
		default:
			n = f.rangeCount
		}
		if total += n; i == 0 || n < least {
			least = n
		}
	}
	return least, total
}

// Remove removes a live query that was added with the same reads.
func (m *Matcher[T]) Remove(t T, r ReadSet) {
	delete(m.everything, t)
	for name := range r.Collections {
		collReaders := m.readers[name]
		if collReaders == nil || collReaders.all[t] == nil {
			continue
		}
		delete(collReaders.unconditional, t)
		for _, c := range collReaders.all[t].indexed {
			f := collReaders.findField(&c)
			f.remove(t, &c)
			if f.count == 0 {
				collReaders.fields = slices.DeleteFunc(collReaders.fields, func(other *fieldIndex[T]) bool { return other == f })
			}
		}
		if delete(collReaders.all, t); len(collReaders.all) == 0 {
			delete(m.readers, name)
		}
	}
}

// ForEach calls hit with each live query, some of them several times.
func (m *Matcher[T]) ForEach(hit func(T)) {
	for t := range m.everything {
		hit(t)
	}
	for name := range m.readers {
		m.Match(&Change{Collection: name}, hit)
	}
}

// findField returns the index for the field of a condition, or nil.
func (r *collectionReaders[T]) findField(c *Condition) *fieldIndex[T] {
	for _, f := range r.fields {
		if f.field.hasSameField(c) {
			return f
		}
	}
	return nil
}

// fieldAt is findField, but creates the index if necessary.
func (r *collectionReaders[T]) fieldAt(c *Condition) *fieldIndex[T] {
	f := r.findField(c)
	if f == nil {
		f = &fieldIndex[T]{field: Condition{Path: c.Path, Elements: c.Elements}, points: map[string][]T{}}
		r.fields = append(r.fields, f)
	}
	return f
}

func (f *fieldIndex[T]) add(t T, c *Condition) {
	f.count++
	if c.isPoint() {
		f.points[string(c.Low)] = append(f.points[string(c.Low)], t)
		return
	}
	f.rangeCount++
	f.ranges = f.ranges.add(c.Low, c.High, t)
}

func (f *fieldIndex[T]) remove(t T, c *Condition) {
	f.count--
	if !c.isPoint() {
		f.rangeCount--
		f.ranges = f.ranges.remove(c.Low, c.High, t)
		return
	}
	if remaining := removeFirst(f.points[string(c.Low)], t); len(remaining) > 0 {
		f.points[string(c.Low)] = remaining
	} else {
		delete(f.points, string(c.Low))
	}
}

// removeFirst removes the first occurrence of t, in place.
func removeFirst[T comparable](list []T, t T) []T {
	if i := slices.Index(list, t); i >= 0 {
		return slices.Delete(list, i, i+1)
	}
	return list
}

// Match calls hit with each live query whose result a change can affect, some of them several times.
func (m *Matcher[T]) Match(c *Change, hit func(T)) {
	for t := range m.everything {
		hit(t)
	}
	collReaders := m.readers[c.Collection]
	if collReaders == nil {
		return
	}
	if c.Key == "" || c.BeforeUnknown {
		for t := range collReaders.all {
			hit(t)
		}
		return
	}
	for _, text := range [...][]byte{c.Before, c.After} {
		if len(text) == 0 {
			continue
		}
		v := version{change: c, content: value.Lazy(text)}
		collReaders.eachCandidate(&v, func(t T) {
			if v.affects(collReaders.all[t]) {
				hit(t)
			}
		})
	}
	if len(c.Before)+len(c.After) == 0 { // an insert that was changed again, so its content is unknown
		for t := range collReaders.unconditional {
			hit(t)
		}
	}
}

// eachCandidate visits the queries without a filter, and those whose indexed clause a version meets, each once. So a long array that
// matches many times is tested only once.
func (r *collectionReaders[T]) eachCandidate(v *version, visit func(T)) {
	for t := range r.unconditional {
		visit(t)
	}
	r.lookups++
	for _, f := range r.fields {
		for _, key := range v.keys(&f.field) {
			f.match(key, func(t T) {
				if found := r.all[t]; found.lookup != r.lookups {
					found.lookup = r.lookups
					visit(t)
				}
			})
		}
	}
}

func (f *fieldIndex[T]) match(key []byte, hit func(T)) {
	for _, t := range f.points[string(key)] {
		hit(t)
	}
	f.ranges.match(key, hit)
}

// interval is a node of an interval tree. The tree is a treap: it is ordered by the bounds, and balanced by a hash of them.
// Each node has the highest bound of its subtree. Nil is the empty tree.
type interval[T comparable] struct {
	low, high   []byte // a nil high means no upper bound
	maxHigh     []byte
	queries     []T
	priority    uint32
	left, right *interval[T]
}

func compareBounds(aLow, aHigh, bLow, bHigh []byte) int {
	if c := bytes.Compare(aLow, bLow); c != 0 {
		return c
	}
	return compareHigh(aHigh, bHigh)
}

func compareHigh(a, b []byte) int {
	switch {
	case a == nil && b == nil:
		return 0
	case a == nil:
		return 1
	case b == nil:
		return -1
	}
	return bytes.Compare(a, b)
}

// priorityOf hashes the bounds with FNV-1a.
func priorityOf(low, high []byte) uint32 {
	h := uint32(2166136261)
	for _, part := range [][]byte{low, {0}, high} {
		for _, b := range part {
			h = (h ^ uint32(b)) * 16777619
		}
	}
	return h
}

func (n *interval[T]) add(low, high []byte, t T) *interval[T] {
	if n == nil {
		return &interval[T]{low: low, high: high, maxHigh: high, queries: []T{t}, priority: priorityOf(low, high)}
	}
	switch c := compareBounds(low, high, n.low, n.high); {
	case c == 0:
		n.queries = append(n.queries, t)
		return n
	case c < 0:
		n.left = n.left.add(low, high, t)
		if n.left.priority > n.priority {
			return n.rotateRight()
		}
	default:
		n.right = n.right.add(low, high, t)
		if n.right.priority > n.priority {
			return n.rotateLeft()
		}
	}
	return n.updateMaxHigh()
}

func (n *interval[T]) rotateRight() *interval[T] {
	top := n.left
	n.left, top.right = top.right, n
	n.updateMaxHigh()
	return top.updateMaxHigh()
}

func (n *interval[T]) rotateLeft() *interval[T] {
	top := n.right
	n.right, top.left = top.left, n
	n.updateMaxHigh()
	return top.updateMaxHigh()
}

func (n *interval[T]) updateMaxHigh() *interval[T] {
	n.maxHigh = n.high
	for _, child := range []*interval[T]{n.left, n.right} {
		if child != nil && compareHigh(child.maxHigh, n.maxHigh) > 0 {
			n.maxHigh = child.maxHigh
		}
	}
	return n
}

func (n *interval[T]) remove(low, high []byte, t T) *interval[T] {
	if n == nil {
		return nil
	}
	switch c := compareBounds(low, high, n.low, n.high); {
	case c < 0:
		n.left = n.left.remove(low, high, t)
	case c > 0:
		n.right = n.right.remove(low, high, t)
	default:
		if n.queries = removeFirst(n.queries, t); len(n.queries) == 0 {
			return merge(n.left, n.right)
		}
	}
	return n.updateMaxHigh()
}

// merge joins two trees. All intervals of a must sort before those of b.
func merge[T comparable](a, b *interval[T]) *interval[T] {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	case a.priority > b.priority:
		a.right = merge(a.right, b)
		return a.updateMaxHigh()
	}
	b.left = merge(a, b.left)
	return b.updateMaxHigh()
}

func (n *interval[T]) match(key []byte, hit func(T)) {
	for n != nil && (n.maxHigh == nil || bytes.Compare(n.maxHigh, key) >= 0) {
		n.left.match(key, hit)
		if bytes.Compare(n.low, key) > 0 {
			return
		}
		if n.high == nil || bytes.Compare(n.high, key) >= 0 {
			for _, t := range n.queries {
				hit(t)
			}
		}
		n = n.right
	}
}
