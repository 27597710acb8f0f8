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

// Cache evicts the least recently used blocks. Many goroutines may use it at once.
type Cache struct {
	owners atomic.Uint32
	limit  int64

	mu      sync.Mutex
	bytes   int64
	entries map[fullKey]*list.Element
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
	key   fullKey
	block any
	bytes int64
}

// New returns a cache of about limit bytes.
func New(limit int64) *Cache { return &Cache{limit: limit, entries: map[fullKey]*list.Element{}} }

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

// Get returns a block, or nil.
func (s Space) Get(key Key) any {
	c := s.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[fullKey{key, s.owner, s.index}]
	if e == nil {
		return nil
	}
	c.recent.MoveToFront(e)
	return e.Value.(*entry).block
}

// Put adds or replaces a block of about this many bytes.
func (s Space) Put(key Key, block any, bytes int) {
	c, added := s.cache, &entry{fullKey{key, s.owner, s.index}, block, int64(bytes) + entryOverhead}
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[added.key]; e != nil {
		c.remove(e)
	}
	if added.bytes > c.limit {
		return
	}
	c.entries[added.key] = c.recent.PushFront(added)
	for c.bytes += added.bytes; c.bytes > c.limit; {
		c.remove(c.recent.Back())
	}
}

func (c *Cache) remove(e *list.Element) {
	removed := c.recent.Remove(e).(*entry)
	delete(c.entries, removed.key)
	c.bytes -= removed.bytes
}
