package state

import (
	"bytes"
	"encoding/binary"
	"sync"

	"github.com/cespare/xxhash/v2"
)

// Stream processors keep their working state, such as a counter per key, in tables of small key-value pairs (cells) in the store. They
// read the same cells again and again, so the tables share this cache.

// DefaultCacheBytes is the size of a location's cache unless it is configured.
const DefaultCacheBytes = 64 << 20

// A record in a segment is: owner u64 | key length u16 | value capacity u16 | value length u16 | key | value. The owner is a
// number that identifies the table.
const (
	recordHeader = 14
	absentLength = 0xffff   // the value length of a cell that is known not to exist
	valueSlack   = 3        // lets counters grow in place
	indexBytes   = 28       // about what a record takes in the index
	segmentBytes = 64 << 10 // also the limit for a record
	minSegments  = 16       // a small cache has smaller segments, so that an eviction does not empty it
)

// Cache keeps the committed cells (key-value pairs) of many tables, and is safe for concurrent use. Records are appended to
// segments, and the oldest segment is evicted whole. Neither the segments nor the index holds pointers, so the garbage collector
// does not scan them.
type Cache struct {
	mu           sync.Mutex
	limit        int64
	used         int64
	index        map[uint64]uint64 // from the hash of owner and key to segment number * segmentBytes + offset
	segments     [][]byte          // oldest first
	firstSegment uint64            // the number of segments[0]
	lastOwner    uint64            // the last number given to a table
}

// NewCache returns a cache of about this many bytes. The smallest cache holds one cell.
func NewCache(bytes int64) *Cache { return &Cache{limit: bytes, index: map[uint64]uint64{}} }

// newOwner returns a number under which nothing is cached. A table drops all its cached cells by taking a new one.
func (c *Cache) newOwner() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastOwner++
	return c.lastOwner
}

// record is the rest of a segment from the beginning of a record.
type record []byte

func (r record) owner() uint64      { return binary.LittleEndian.Uint64(r) }
func (r record) valueStart() int    { return recordHeader + int(binary.LittleEndian.Uint16(r[8:])) }
func (r record) valueCapacity() int { return int(binary.LittleEndian.Uint16(r[10:])) }
func (r record) key() []byte        { return r[recordHeader:r.valueStart()] }

func (r record) value() []byte {
	if n := binary.LittleEndian.Uint16(r[12:]); n != absentLength {
		return r[r.valueStart():][:n]
	}
	return nil
}

func (r record) setValue(value []byte) {
	n := copy(r[r.valueStart():], value)
	if value == nil {
		n = absentLength
	}
	binary.LittleEndian.PutUint16(r[12:], uint16(n))
}

// hashOf multiplies the owner by 2^64 divided by the golden ratio, which spreads consecutive numbers.
func hashOf(owner uint64, key []byte) uint64 { return xxhash.Sum64(key) + owner*0x9e3779b97f4a7c15 }

// find returns the record of a cell, or nil. After a hash collision, the index has only the newer cell.
func (c *Cache) find(hash, owner uint64, key []byte) record {
	if at, ok := c.index[hash]; ok {
		if r := record(c.segments[at/segmentBytes-c.firstSegment][at%segmentBytes:]); r.owner() == owner && bytes.Equal(r.key(), key) {
			return r
		}
	}
	return nil
}

// get copies a cached value into an arena. The value is nil if the cell is known not to exist.
func (c *Cache) get(owner uint64, key []byte, into *arena) (value []byte, cached bool) {
	hash := hashOf(owner, key)
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.find(hash, owner, key)
	if r == nil || r.value() == nil {
		return nil, r != nil
	}
	return into.copy(r.value()), true
}

// put caches a value. A nil value records that the cell does not exist.
func (c *Cache) put(owner uint64, key, value []byte) {
	hash := hashOf(owner, key)
	c.mu.Lock()
	defer c.mu.Unlock()
	if r := c.find(hash, owner, key); r != nil && len(value) <= r.valueCapacity() {
		r.setValue(value)
		return
	}
	size := recordHeader + len(key) + len(value) + valueSlack
	if size > segmentBytes {
		delete(c.index, hash)
		return
	}
	r, at := c.allocate(size)
	binary.LittleEndian.PutUint64(r, owner)
	binary.LittleEndian.PutUint16(r[8:], uint16(len(key)))
	binary.LittleEndian.PutUint16(r[10:], uint16(len(value)+valueSlack))
	copy(r.key(), key)
	r.setValue(value)
	c.index[hash] = at
}

func (c *Cache) remove(owner uint64, key []byte) {
	hash := hashOf(owner, key)
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.index, hash)
}

// allocate returns room for a record at the end of the newest segment, and its position.
func (c *Cache) allocate(size int) (r record, at uint64) {
	if n := len(c.segments); n == 0 || len(c.segments[n-1])+size > cap(c.segments[n-1]) {
		capacity := max(int64(size), min(segmentBytes, c.limit/minSegments))
		var segment []byte
		for len(c.segments) > 0 && c.used+capacity > c.limit {
			segment = c.evictOldest()
		}
		if int64(cap(segment)) != capacity {
			segment = make([]byte, capacity)
		}
		c.segments = append(c.segments, segment[:0])
		c.used += capacity
	}
	last := len(c.segments) - 1
	offset := len(c.segments[last])
	c.segments[last] = c.segments[last][:offset+size]
	c.used += indexBytes
	return c.segments[last][offset:], (c.firstSegment+uint64(last))*segmentBytes + uint64(offset)
}

// evictOldest removes the oldest segment and returns it for reuse.
func (c *Cache) evictOldest() []byte {
	segment := c.segments[0]
	for r := record(segment); len(r) > 0; r = r[r.valueStart()+r.valueCapacity():] {
		if hash := hashOf(r.owner(), r.key()); c.index[hash]/segmentBytes == c.firstSegment {
			delete(c.index, hash)
		}
		c.used -= indexBytes
	}
	c.segments[0] = nil
	c.segments, c.firstSegment, c.used = c.segments[1:], c.firstSegment+1, c.used-int64(cap(segment))
	return segment
}
