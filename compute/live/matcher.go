package live

import (
	"bytes"
	"slices"

	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// ReadSet describes the documents that a live query depends on.
type ReadSet struct {
	Everything  bool
	Collections map[string][]Condition // nil conditions: every document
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
	unconditional map[T]struct{}
	fields        []*fieldIndex[T]
	count         int
}

// fieldIndex finds the live queries that have a condition on one field: equalities in a map, and ranges in an interval tree.
type fieldIndex[T comparable] struct {
	path   []string
	points map[string][]T
	ranges *interval[T]
	count  int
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
	for name, conditions := range r.Collections {
		collReaders := m.readers[name]
		if collReaders == nil {
			collReaders = &collectionReaders[T]{unconditional: map[T]struct{}{}}
			m.readers[name] = collReaders
		}
		collReaders.count++
		if conditions == nil {
			collReaders.unconditional[t] = struct{}{}
		}
		for i := range conditions {
			collReaders.fieldAt(conditions[i].Path).add(t, &conditions[i])
		}
	}
}

// Remove removes a live query that was added with the same reads.
func (m *Matcher[T]) Remove(t T, r ReadSet) {
	delete(m.everything, t)
	for name, conditions := range r.Collections {
		collReaders := m.readers[name]
		delete(collReaders.unconditional, t)
		for i := range conditions {
			f := collReaders.fieldAt(conditions[i].Path)
			f.remove(t, &conditions[i])
			if f.count == 0 {
				collReaders.fields = slices.DeleteFunc(collReaders.fields, func(other *fieldIndex[T]) bool { return other == f })
			}
		}
		if collReaders.count--; collReaders.count == 0 {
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

func samePath(a, b []string) bool { return slices.Equal(a, b) }

// fieldAt returns the conditions on a field, and creates the entry if necessary.
func (r *collectionReaders[T]) fieldAt(path []string) *fieldIndex[T] {
	for _, f := range r.fields {
		if samePath(f.path, path) {
			return f
		}
	}
	f := &fieldIndex[T]{path: path, points: map[string][]T{}}
	r.fields = append(r.fields, f)
	return f
}

func (f *fieldIndex[T]) add(t T, c *Condition) {
	f.count++
	if c.isPoint() {
		f.points[string(c.Low)] = append(f.points[string(c.Low)], t)
		return
	}
	f.ranges = f.ranges.add(c.Low, c.High, t)
}

func (f *fieldIndex[T]) remove(t T, c *Condition) {
	f.count--
	if !c.isPoint() {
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
	for t := range collReaders.unconditional {
		hit(t)
	}
	all := c.Key == "" || c.BeforeUnknown
	var buffer [2][64]byte
	for _, f := range collReaders.fields {
		if all {
			f.forEach(hit)
			continue
		}
		before, existed := f.key(buffer[0][:0], c, c.Before)
		after, exists := f.key(buffer[1][:0], c, c.After)
		if existed {
			f.match(before, hit)
		}
		if exists && (!existed || !bytes.Equal(before, after)) {
			f.match(after, hit)
		}
		if holdsKey(f.path) {
			f.matchBare(c, c.Before, hit)
			f.matchBare(c, c.After, hit)
		}
	}
}

// key encodes the value of the field in a document. It returns false if there is no document.
func (f *fieldIndex[T]) key(dst []byte, c *Change, document []byte) ([]byte, bool) {
	if len(document) == 0 {
		return dst, false
	}
	return value.AppendKey(dst, f.valueIn(c, document)), true
}

// matchBare matches a key without its shard, as conditions have it; see equalTo.
func (f *fieldIndex[T]) matchBare(c *Change, document []byte, hit func(T)) {
	if len(document) == 0 {
		return
	}
	stored := f.valueIn(c, document).Str()
	if bare := region.BareKey(stored); bare != stored {
		f.match(value.AppendKey(nil, value.String(bare)), hit)
	}
}

func (f *fieldIndex[T]) valueIn(c *Change, document []byte) value.Value {
	v := value.Lazy(document)
	for i, name := range f.path {
		switch {
		case i == 0 && name == "_key":
			v = value.String(c.Key)
		case i == 0 && name == "_id":
			v = value.String(c.Collection + "/" + c.Key)
		default:
			v, _ = v.Get(name)
		}
	}
	return v
}

func (f *fieldIndex[T]) match(key []byte, hit func(T)) {
	for _, t := range f.points[string(key)] {
		hit(t)
	}
	f.ranges.match(key, hit)
}

func (f *fieldIndex[T]) forEach(hit func(T)) {
	for _, list := range f.points {
		for _, t := range list {
			hit(t)
		}
	}
	f.ranges.forEach(hit)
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

func (n *interval[T]) forEach(hit func(T)) {
	if n == nil {
		return
	}
	n.left.forEach(hit)
	for _, t := range n.queries {
		hit(t)
	}
	n.right.forEach(hit)
}
