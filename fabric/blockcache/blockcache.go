// Package blockcache keeps the decoded blocks of search indexes in memory, within one limit for all fabrics of a location.
//
// A key names immutable content, so nothing is ever invalidated: blocks that are no longer read are evicted.
package blockcache

import (
	"container/list"
	"sync"
	"sync/atomic"
)

// DefaultBytes is the limit when none is configured.
const DefaultBytes = 256 << 20

// entryOverhead is about what the map and the list take for an entry.
const entryOverhead = 200

// Cache evicts blocks that were not used recently, by the CLOCK algorithm. Many goroutines may use it at once.
type Cache struct {
	owners  atomic.Uint32
	limit   atomic.Int64
	largest int64 // the largest block that Put takes: the first limit

	mu      sync.Mutex
	bytes   int64
	entries map[fullKey]*entry
	recent  list.List // of *entry, the newest first
}

// Key names a block within an index.
type Key struct {
	Version uint64 // such as a hash of the content; a counter would start again after a truncation
	Number  uint32
	Kind    uint32
}

type fullKey struct {
	Key
	owner, index uint32
}

type entry struct {
	block any
	used  atomic.Bool // since the entry was last at the end of the list
	key   fullKey
	bytes int64

	place *list.Element
	ref   *Ref // the only one that may point here
}

func (e *entry) use() any {
	if e == nil {
		return nil
	}
	if !e.used.Load() { // a store would take the memory from the caches of other cores
		e.used.Store(true)
	}
	return e.block
}

// Ref is a shortcut to one block that needs no lock, and does not keep the block from being evicted. The zero value is ready.
type Ref struct{ entry atomic.Pointer[entry] }

func (e *entry) bind(ref *Ref) {
	if e.ref != nil {
		e.ref.entry.CompareAndSwap(e, nil)
	}
	if e.ref = ref; ref != nil {
		ref.entry.Store(e)
	}
}

// New returns a cache of about limit bytes.
func New(limit int64) *Cache {
	c := &Cache{largest: limit, entries: map[fullKey]*entry{}}
	c.limit.Store(limit)
	return c
}

// SetLimit changes the limit, and evicts what exceeds it.
func (c *Cache) SetLimit(limit int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.limit.Store(limit)
	c.makeRoom(0)
}

// Bytes returns how much the cache holds.
func (c *Cache) Bytes() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes
}

// Space is the part of a cache that belongs to one index.
type Space struct {
	cache        *Cache
	owner, index uint32
}

// NewSpace returns a space that shares no key with any other.
func (c *Cache) NewSpace() Space { return Space{cache: c, owner: c.owners.Add(1)} }

// Index returns the space of another index of the same owner.
func (s Space) Index(number uint32) Space {
	s.index = number
	return s
}

// Limit returns the size of the whole cache.
func (s Space) Limit() int { return int(s.cache.limit.Load()) }

// Get returns a block, or nil.
func (s Space) Get(key Key) any {
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	return s.cache.entries[fullKey{key, s.owner, s.index}].use()
}

// GetVia is Get through a shortcut, which must always be used with the same key.
func (s Space) GetVia(ref *Ref, key Key) any {
	if e := ref.entry.Load(); e != nil {
		return e.use()
	}
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	e := s.cache.entries[fullKey{key, s.owner, s.index}]
	if e != nil {
		e.bind(ref)
	}
	return e.use()
}

// Put adds or replaces a block of about this many bytes.
func (s Space) Put(key Key, block any, bytes int) {
	c, added := s.cache, &entry{key: fullKey{key, s.owner, s.index}, block: block, bytes: int64(bytes) + entryOverhead}
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[added.key]; e != nil {
		c.remove(e)
	}
	if added.bytes > c.largest {
		return
	}
	c.makeRoom(added.bytes)
	c.entries[added.key], added.place = added, c.recent.PushFront(added)
	c.bytes += added.bytes
}

// makeRoom evicts blocks until this many bytes fit, or the cache is empty.
func (c *Cache) makeRoom(bytes int64) {
	for chances := len(c.entries); c.bytes+bytes > c.limit.Load() && len(c.entries) > 0; chances-- {
		if e := c.recent.Back().Value.(*entry); chances > 0 && e.used.Swap(false) {
			c.recent.MoveToFront(e.place)
		} else {
			c.remove(e)
		}
	}
}

func (c *Cache) remove(e *entry) {
	e.bind(nil)
	c.recent.Remove(e.place)
	delete(c.entries, e.key)
	c.bytes -= e.bytes
}
