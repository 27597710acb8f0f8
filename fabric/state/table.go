package state

import (
	"bytes"
	"slices"
	"strings"

	"github.com/RaduBerinde/btreemap"
)

// A stream processor keeps state, such as the running sums of its windows, in an ordered table of key-value pairs (cells). It must commit that
// state atomically with its input position and output, so Table only buffers writes. One such transaction is a step: the writer calls Begin,
// reads and writes cells, commits Changes to the store itself, and then calls Committed, or Discard after a failure.

const (
	// StepBytes is the size of the uncommitted (dirty) cells at which a step should end.
	StepBytes = 4 << 20
	// maxWrittenBytes ends a step that keeps overwriting its cells, since the arena may hold on to their old values.
	maxWrittenBytes = 8 * StepBytes
	treeDegree      = 16
)

// Table is a state table as its writer sees it: the committed cells, overlaid with the changes of the current step.
// It belongs to one goroutine.
//
// It copies the keys and values that it is given. Reads return no error: after a failure they find nothing, and Err reports it.
type Table struct {
	cache       *Cache
	owner       uint64 // identifies the table's cells in the shared cache
	reader      Reader
	storedBytes int64 // the size of the committed cells
	lastEntries int   // how many cells the last step has touched, as an estimate for the next one
	misses      int   // see Misses
	step
}

// step is what a table holds between two commits.
type step struct {
	arena   arena
	entries map[string]*entry
	last    *entry   // the most recently used entry; a write usually follows a read of the same cell
	recent  []*entry // the entries added since Begin
	// A dirty entry is in sorted or in unsorted. Only a scan moves it into the tree, so a step without scans sorts once.
	sorted   any // nil before the first scan; see sortedOf
	unsorted []*entry
	ranges   []Range // the deleted ranges, sorted and disjoint

	growth                                 int64 // the change of the table's size, in bytes
	dirtyBytes, writtenBytes, scannedBytes int
	err                                    error
}

// entry is a cell that the step has read or written.
type entry struct {
	key       string
	value     []byte // nil if the cell does not exist
	stored    bool   // the store has the cell, outside the deleted ranges
	cacheMiss bool   // it was looked up in the store, so the cache should get it
	dirty     bool
	queued    bool // it is in step.unsorted
}

func (e *entry) size() int {
	if e.value == nil {
		return 0
	}
	return len(e.key) + len(e.value)
}

// NewTable opens a table whose last Changes.Bytes was storedBytes. If anyone else writes its cells, the table must be opened again.
func NewTable(cache *Cache, storedBytes int64) *Table {
	return &Table{cache: cache, owner: cache.newOwner(), storedBytes: storedBytes}
}

// Begin sets the reader for the following calls. It must show the last commit of the table. Dirty cells stay dirty.
func (t *Table) Begin(reader Reader) {
	t.reader = reader
	t.fillCache()
	if t.dirtyBytes == 0 && t.err == nil {
		t.step = step{}
	}
	for _, e := range t.recent {
		if !e.dirty {
			delete(t.entries, e.key)
		}
	}
	t.recent, t.last, t.scannedBytes = nil, nil, 0
}

// Get returns the value of a cell. It stays valid, and the caller must not change it.
func (t *Table) Get(key []byte) (value []byte, found bool) {
	e := t.load(key)
	return e.value, e.value != nil
}

// Put sets a cell. It reads the old one to keep the size of the table exact.
func (t *Table) Put(key, value []byte) { t.set(t.load(key), t.arena.copy(value)) }

// Insert is Put without a read, for a key that the store is known not to have.
func (t *Table) Insert(key, value []byte) {
	e := t.entry(key)
	if e == nil {
		e = t.add(key, nil)
	}
	t.set(e, t.arena.copy(value))
}

// Delete removes a cell if it exists.
func (t *Table) Delete(key []byte) { t.set(t.load(key), nil) }

// Prefetch loads cells that the step will need. It reads cache misses in key order, so that they share blocks of the store.
func (t *Table) Prefetch(keys [][]byte) {
	var misses [][]byte
	for _, key := range keys {
		if t.findInMemory(key) == nil {
			misses = append(misses, key)
		}
	}
	slices.SortFunc(misses, bytes.Compare)
	for _, key := range slices.CompactFunc(misses, bytes.Equal) {
		t.read(key)
	}
}

func (t *Table) load(key []byte) *entry {
	if e := t.findInMemory(key); e != nil {
		return e
	}
	return t.read(key)
}

// entry returns the step's entry of a key, or nil.
func (s *step) entry(key []byte) *entry {
	if s.last == nil || s.last.key != string(key) {
		s.last = s.entries[string(key)]
	}
	return s.last
}

// findInMemory returns the entry of a key from the step or the cache, or nil if the store must be read.
func (t *Table) findInMemory(key []byte) *entry {
	if e := t.entry(key); e != nil {
		return e
	}
	if t.deletedRange(key) != nil {
		return t.add(key, nil)
	}
	if value, cached := t.cache.get(t.owner, key, &t.arena); cached {
		return t.add(key, value)
	}
	return nil
}

func (t *Table) read(key []byte) *entry {
	t.misses++
	e := t.add(key, nil)
	value, found, err := t.reader.Get(t.arena.copy(key)) // with a copy, the keys of callers need not be on the heap
	if t.fail(err); found && err == nil {
		e.value, e.stored = t.arena.copy(value), true
	}
	e.cacheMiss = err == nil
	return e
}

// add makes the entry of a cell whose committed value is known.
func (t *Table) add(key, value []byte) *entry {
	if t.entries == nil {
		t.entries, t.recent = make(map[string]*entry, t.lastEntries), make([]*entry, 0, t.lastEntries)
		t.lastEntries = 0
	}
	e := t.arena.newEntry()
	e.key, e.value, e.stored = t.arena.copyString(key), value, value != nil
	t.entries[e.key], t.last, t.recent = e, e, append(t.recent, e)
	return e
}

// set changes an entry. A cell that is created and deleted within a step ends clean, so it costs neither the store nor later scans anything.
func (s *step) set(e *entry, value []byte) {
	if e.dirty {
		s.dirtyBytes -= len(e.key) + len(e.value) + 1
	}
	s.growth -= int64(e.size())
	wasDirty := e.dirty
	e.value, e.dirty, e.cacheMiss = value, value != nil || e.stored, false
	s.growth += int64(e.size())
	s.writtenBytes += e.size()
	switch {
	case e.dirty:
		if s.dirtyBytes += len(e.key) + len(e.value) + 1; !wasDirty && !e.queued {
			s.unsorted, e.queued = append(s.unsorted, e), true
		}
	case wasDirty && !e.queued:
		sortedOf(s).Delete(e.key)
	}
}

func (s *step) fail(err error) {
	if s.err == nil {
		s.err = err
	}
}

// Err returns the first read error since the last commit. The writer must then call Discard.
func (t *Table) Err() error { return t.err }

// Misses counts the cells that were looked up in the store since the table was opened.
func (t *Table) Misses() int { return t.misses }

// Bytes returns the size of all keys and values, with the changes of the step.
func (t *Table) Bytes() int64 { return t.storedBytes + t.growth }

// DirtyBytes returns the approximate size of Changes. It is 0 if and only if they are empty.
func (t *Table) DirtyBytes() int { return t.dirtyBytes }

// Full reports whether the step should end. The table still accepts writes.
func (t *Table) Full() bool { return t.dirtyBytes >= StepBytes || t.writtenBytes >= maxWrittenBytes }

// dirtyEntries returns the dirty entries in no particular order.
func (s *step) dirtyEntries() []*entry {
	all := slices.DeleteFunc(slices.Clone(s.unsorted), func(e *entry) bool { return !e.dirty })
	if s.sorted != nil {
		for _, e := range sortedOf(s).Ascend(btreemap.Min[string](), btreemap.Max[string]()) {
			all = append(all, e)
		}
	}
	return all
}

// Changes returns what has to be committed. The result stays valid. The writer must not write again before Committed or Discard.
func (t *Table) Changes() Changes {
	dirty := t.dirtyEntries()
	slices.SortFunc(dirty, func(a, b *entry) int { return strings.Compare(a.key, b.key) })
	c := Changes{Ranges: slices.Clone(t.ranges), Cells: make([]Cell, len(dirty)), Bytes: t.Bytes()}
	for i, e := range dirty {
		c.Cells[i] = Cell{t.arena.copy([]byte(e.key)), e.value}
	}
	return c
}

// Committed records that the store has the Changes, and moves the cells of the step to the cache.
func (t *Table) Committed() {
	t.fillCache()
	for _, e := range t.dirtyEntries() {
		if e.value == nil {
			t.cache.remove(t.owner, []byte(e.key))
		} else {
			t.cache.put(t.owner, []byte(e.key), e.value)
		}
	}
	t.storedBytes, t.lastEntries = t.Bytes(), len(t.entries)
	t.step = step{}
}

// fillCache caches the unchanged cells that were looked up in the store since Begin.
func (t *Table) fillCache() {
	for _, e := range t.recent {
		if e.cacheMiss {
			t.cache.put(t.owner, []byte(e.key), e.value)
		}
	}
}

// Discard drops the changes of the step and the table's cached cells. If the commit may have happened, the size of the table is unknown too,
// and the writer opens it again instead.
func (t *Table) Discard() { t.owner, t.step = t.cache.newOwner(), step{} }

// Close releases the memory of the step and the reader. Cached cells stay until they are evicted.
func (t *Table) Close() {
	t.Discard()
	t.reader = nil
}
