// Package keyfilter answers lookups of absent keys from memory. Every insert with a caller-chosen key makes such a lookup, which would
// otherwise search all memtables and levels of the store.
//
// A key space (the keys with one prefix; see Space) gets a Bloom filter once its failed lookups have cost more than a scan of
// it. Writes add their keys before they become visible, and the scan adds the older keys, so the filter has no false negatives.
// It says nothing about snapshots from before the end of the scan, which may have keys that were deleted meanwhile.
//
// Keys are never removed. When the filters outgrow their budget or a scan fails, all are dropped, and the spaces that still need
// one get a new one.
package keyfilter

import (
	"iter"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/store/kv"
)

const (
	// minMisses is the number of failed lookups in a space between two decisions on whether to build its filter.
	minMisses = 1024
	// bytesPerMiss is how many stored bytes a scan may read for each failed lookup.
	bytesPerMiss = 256
	// maxCountedSpaces is the number of spaces whose failed lookups are counted at a time. Each shard of a collection is one.
	maxCountedSpaces = 1024
)

// Source is the store whose keys are filtered.
type Source interface {
	kv.Sizer
	Scan(lower, upper []byte) (kv.Iterator, error)
}

// Set holds the filters of one store. It is safe for concurrent use.
type Set struct {
	source   Source
	budget   int64
	current  atomic.Pointer[generation]
	closed   atomic.Bool
	epoch    atomic.Uint64
	building waitlock.Mutex   // held by the one build that may run, and from Close on
	tooLarge map[Space]int64  // the stored bytes of spaces that overflowed the budget; guarded by building
	writes   waitlock.RWMutex // read-locked during each write, so that build can wait for writes that began before its filter existed

	mu     sync.Mutex
	misses map[Space]int64
}

// generation is an immutable list of filters. Its copies share bytes, the memory that was requested since the last dropAll.
type generation struct {
	filters map[Space]*filter
	bytes   *atomic.Int64
}

// New returns a set whose filters take about budget bytes at most.
func New(source Source, budget int64) *Set {
	s := &Set{source: source, budget: budget, tooLarge: map[Space]int64{}, misses: map[Space]int64{}}
	s.dropAll()
	return s
}

// Close ends a running scan, and returns when its iterator is closed. It is called once.
func (s *Set) Close() {
	s.closed.Store(true)
	s.building.Lock()
}

func (s *Set) dropAll() { s.current.Store(&generation{map[Space]*filter{}, new(atomic.Int64)}) }

// Absent is true only if the store does not have the key.
func (s *Set) Absent(key []byte) bool { return s.AbsentAt(key, s.Epoch()) }

// Epoch counts the filters that were completed.
type Epoch uint64

// Epoch returns the current one. A snapshot takes it before it is opened.
func (s *Set) Epoch() Epoch { return Epoch(s.epoch.Load()) }

// AbsentAt is Absent for a snapshot.
func (s *Set) AbsentAt(key []byte, snapshot Epoch) bool {
	f := s.current.Load().filterFor(key)
	if f == nil {
		return false
	}
	completed := Epoch(f.completed.Load())
	return completed != 0 && completed <= snapshot && !f.mayContain(key)
}

func (g *generation) filterFor(key []byte) *filter {
	if len(key) < SpaceBytes {
		return nil
	}
	return g.filters[Space(key)]
}

// BeginWrite adds the keys of a batch. The store calls it before the batch becomes visible, and EndWrite afterwards.
func (s *Set) BeginWrite(batch iter.Seq[kv.Operation]) {
	s.writes.RLock()
	g := s.current.Load()
	if len(g.filters) == 0 {
		return
	}
	for op := range batch {
		if f := g.filterFor(op.Key); f != nil && op.Kind == kv.OpSet && !s.add(g, f, op.Key) {
			return
		}
	}
}

// EndWrite follows each BeginWrite.
func (s *Set) EndWrite() { s.writes.RUnlock() }

// add returns false if it has dropped the filters.
func (s *Set) add(g *generation, f *filter, key []byte) bool {
	added := f.add(key, func(bytes int64) bool { return g.bytes.Add(bytes) <= s.budget })
	if !added {
		s.dropAll()
	}
	return added
}

// Missed records that a lookup in the store did not find a key. It may start to build a filter in the background.
func (s *Set) Missed(key []byte) {
	if len(key) < SpaceBytes || s.current.Load().filterFor(key) != nil {
		return
	}
	space := Space(key)
	misses := s.addMisses(space, 1)
	if misses == 0 || misses%minMisses != 0 || !s.building.TryLock() {
		return
	}
	go func() {
		defer s.building.Unlock()
		size, err := s.source.Size(space[:], space.End())
		if overflowed, found := s.tooLarge[space]; err != nil || size > misses*bytesPerMiss || found && size >= overflowed/2 {
			return
		}
		used := s.current.Load().bytes
		before := used.Load()
		s.build(space)
		// If this filter overflowed the budget mostly by itself, another attempt would only drop the other filters again.
		// A size of 0 (all keys in memtables) is not recorded, because it could never halve.
		if size > 0 && used.Load()-before > s.budget*3/4 && used.Load() > s.budget {
			s.tooLarge[space] = size
		}
		s.addMisses(space, -misses)
	}()
}

// addMisses changes the number of failed lookups of a space, and returns it. With too many spaces, the most frequent keep their
// counters (Misra and Gries).
func (s *Set) addMisses(space Space, delta int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, counted := s.misses[space]; counted || len(s.misses) < maxCountedSpaces {
		return s.setMisses(space, s.misses[space]+delta)
	}
	for other, count := range s.misses {
		s.setMisses(other, count-1)
	}
	return 0
}

func (s *Set) setMisses(space Space, count int64) int64 {
	if count <= 0 {
		delete(s.misses, space)
		return 0
	}
	s.misses[space] = count
	return count
}

func (s *Set) build(space Space) {
	f := new(filter)
	s.writes.Lock()
	g := *s.current.Load()
	g.filters = maps.Clone(g.filters)
	g.filters[space] = f
	s.current.Store(&g)
	s.writes.Unlock()
	if g.bytes.Add(minFilterBytes) > s.budget || !s.scan(&g, space) || s.current.Load() != &g {
		s.dropAll()
		return
	}
	f.completed.Store(s.epoch.Add(1))
}

// scan reports whether it has added all stored keys of a space. After a failure, lookups go on searching the store.
func (s *Set) scan(g *generation, space Space) bool {
	it, err := s.source.Scan(space[:], space.End())
	if err != nil {
		return false
	}
	f, complete := g.filters[space], true
	for complete && it.Next() {
		complete = !s.closed.Load() && s.add(g, f, it.Key())
	}
	return it.Close() == nil && complete
}
