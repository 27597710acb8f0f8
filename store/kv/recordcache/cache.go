// Package recordcache keeps the current values of recently read keys, so that a point read need not search the store.
//
// # Consistency
//
// Each write gets a version, and updates the cache before it becomes visible in the store. A reader takes Store.Version before it
// reads the store or opens a snapshot, so its state includes all writes up to that version. Two rules follow:
//
//   - A reader may add a value only if no later write has touched the key. So the cache never holds a replaced value.
//   - A reader may use a value only if its version includes the write of that value. So a snapshot never sees a later one.
//
// The absence of a key is cached from its second lookup, so that the existence check before an insert adds nothing.
// A write adds only small inserted records, while there is room. The bytes of a deleted or replaced value are overwritten at once.
//
// # Memory
//
// Records lie in segments without pointers, which the garbage collector does not scan. Segments are allocated on demand and evicted
// in the order of their creation. Deleting a range of cacheable keys visits all records.
package recordcache

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"
)

const (
	maxShards        = 64
	minShardBytes    = 1 << 20
	maxSegmentBytes  = 64 << 10
	minShardSegments = 4
	goldenRatio      = 0x9e3779b97f4a7c15 // as a factor, it spreads consecutive numbers
)

// Keys selects the keys that are cached.
type Keys interface {
	Contains(key []byte) bool
	// Overlaps must be true if [lower, upper) can have such a key.
	Overlaps(lower, upper []byte) bool
}

// Version orders the writes of all stores of a cache.
type Version uint64

// Cache is one memory budget for any number of stores. It is safe for concurrent use.
type Cache struct {
	keys    Keys
	shards  []shard
	stores  atomic.Uint64
	visible atomic.Uint64 // all writes up to this version have ended

	mu       sync.Mutex
	last     Version
	inFlight []Version // versions of unfinished writes, ascending
}

// New returns a cache of about the given size, its index included.
func New(bytes int64, keys Keys) *Cache {
	count := min(max(bytes/minShardBytes, 1), maxShards)
	c := &Cache{keys: keys, shards: make([]shard, count)}
	for i := range c.shards {
		s := &c.shards[i]
		s.budget, s.index = int(bytes/count), map[uint64]position{}
		s.segmentBytes = min(maxSegmentBytes, s.budget/minShardSegments)
	}
	return c
}

// Metrics are the size of a cache, and its lookups since New.
type Metrics struct{ Bytes, Records, Hits, Misses int64 }

// Metrics returns zeros for a nil cache.
func (c *Cache) Metrics() (m Metrics) {
	if c == nil {
		return m
	}
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		m.Bytes += int64(s.bytes())
		m.Records += int64(len(s.index))
		m.Hits += s.hits
		m.Misses += s.misses
		s.mu.Unlock()
	}
	return m
}

func (c *Cache) beginWrite() Version {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last++
	c.inFlight = append(c.inFlight, c.last)
	return c.last
}

func (c *Cache) endWrite(v Version) {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.Index(c.inFlight, v)
	c.inFlight = slices.Delete(c.inFlight, i, i+1)
	visible := c.last
	if len(c.inFlight) > 0 {
		visible = c.inFlight[0] - 1
	}
	c.visible.Store(uint64(visible))
}

// Store is the part of a cache that belongs to one open store. The zero value caches nothing.
type Store struct {
	cache *Cache
	id    uint64
}

// NewStore returns an empty part of the cache. For a nil Cache it returns the zero Store.
func (c *Cache) NewStore() Store {
	if c == nil {
		return Store{}
	}
	return Store{c, c.stores.Add(1)}
}

// Enabled reports whether the store has a cache.
func (s Store) Enabled() bool { return s.cache != nil }

// Version returns the version to pass to Get. A reader calls it before it reads the store or opens a snapshot.
func (s Store) Version() Version {
	if s.cache == nil {
		return 0
	}
	return Version(s.cache.visible.Load())
}

// Snapshot calls open, which opens a snapshot of the store, and returns a version that this snapshot includes.
// It reads the version first, because a later one could include writes that the snapshot lacks.
func (s Store) Snapshot(open func()) Version {
	version := s.Version()
	open()
	return version
}

// Get returns a copy of the cached value of a key, or else the result of load, which reads the key in the reader's state.
func (s Store) Get(key []byte, reader Version, load func() ([]byte, bool, error)) ([]byte, bool, error) {
	if !s.caches(key) {
		return load()
	}
	sh, k := s.locate(key)
	if value, hit := sh.get(k, reader); hit {
		return value, value != nil, nil
	}
	value, found, err := load()
	if err == nil {
		sh.offer(k, value, found, reader)
	}
	return value, found, err
}

// Close removes the records of a store that has no readers left.
func (s Store) Close() {
	if s.cache != nil {
		s.removeRange(nil, nil, 0)
	}
}

func (s Store) caches(key []byte) bool { return s.cache != nil && s.cache.keys.Contains(key) }

func (s Store) locate(key []byte) (*shard, hashedKey) {
	hash := xxhash.Sum64(key) + s.id*goldenRatio
	return &s.cache.shards[uint32(hash>>32)%uint32(len(s.cache.shards))], hashedKey{hash, s.id, key}
}

func (s Store) removeRange(lower, upper []byte, write Version) {
	for i := range s.cache.shards {
		s.cache.shards[i].removeRange(s.id, lower, upper, write)
	}
}
