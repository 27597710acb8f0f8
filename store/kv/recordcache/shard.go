package recordcache

import (
	"bytes"
	"sync"

	"github.com/selvedge-db/selvedge/store/kv"
)

const (
	// indexEntryBytes is what an entry takes in a map that has just grown.
	indexEntryBytes = 40
	// admitEvery makes a full shard cache only one in this many misses. Keys that are read often soon get in, and the others cost little.
	admitEvery = 8
	// minSegmentRecords limits the size of a record. For a large one, the copy costs more than the search in the store.
	minSegmentRecords = 4
	maxInsertedBytes  = 256 // see admitsInsert
	stripes           = 256
	absentSlots       = 1024
)

// position addresses a record. Segment numbers wrap around.
type position struct{ segment, offset uint32 }

// shard is one hash partition of the cache, with its own lock and budget. It appends records to fixed-size segments, and evicts
// the oldest segment when the budget is used up. A Version orders the writes of the store; a cached record is valid only for
// readers at or above its minVersion.
type shard struct {
	budget, segmentBytes int

	mu                 sync.Mutex
	index              map[uint64]position // by hash
	segments           [][]byte            // the oldest first
	first              uint32              // the number of segments[0]
	hits, misses       int64
	offers             uint64              // counts the candidates for admission; see shouldAdmit
	lastRangeDelete    Version             // the last write that deleted a range
	lastWrite          [stripes]Version    // by hash, the last write of any key, cached or not
	absentFingerprints [absentSlots]uint16 // by hash, the fingerprint of the last key that the store did not have
}

func (s *shard) bytes() int { return len(s.segments)*s.segmentBytes + len(s.index)*indexEntryBytes }

// find returns nil if the key is not cached.
func (s *shard) find(k hashedKey) record {
	at, found := s.index[k.hash]
	if !found {
		return nil
	}
	r := record(s.segments[at.segment-s.first][at.offset:])
	if r.store() != k.store || !bytes.Equal(r.key(), k.key) {
		return nil
	}
	return r
}

// get returns nil for a key that is known to be absent.
func (s *shard) get(k hashedKey, reader Version) (value []byte, hit bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.find(k)
	if r == nil || r.minVersion() > reader {
		s.misses++
		return nil, false
	}
	s.hits++
	if r.absent() {
		return nil, true
	}
	return bytes.Clone(r.value()), true
}

// offer caches the result of a store lookup, if the admission policy accepts it and no write after the reader's version may have touched the key.
func (s *shard) offer(k hashedKey, value []byte, found bool, reader Version) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slot, fingerprint := &s.absentFingerprints[k.hash%absentSlots], uint16(k.hash>>16); !found && *slot != fingerprint {
		*slot = fingerprint
		return
	}
	s.offers++
	if s.full() && !shouldAdmit(k.hash, s.offers) {
		return
	}
	minVersion := max(s.lastWrite[k.hash%stripes], s.lastRangeDelete)
	if _, taken := s.index[k.hash]; !taken && minVersion <= reader {
		s.add(k, value, found, minVersion)
	}
}

// shouldAdmit is true once in admitEvery calls. It is deterministic for the simulator, but has no period that reads could fall in step with.
func shouldAdmit(hash, count uint64) bool { return ((hash^count)*goldenRatio>>32)%admitEvery == 0 }

// apply records that a key is set or deleted. All writes up to visible have ended.
func (s *shard) apply(k hashedKey, op kv.Operation, write, visible Version) {
	s.mu.Lock()
	defer s.mu.Unlock()
	uncontended := max(s.lastWrite[k.hash%stripes], s.lastRangeDelete) <= visible // no running write has touched the key
	s.lastWrite[k.hash%stripes] = max(s.lastWrite[k.hash%stripes], write)
	switch r := s.find(k); {
	case r == nil:
		if uncontended && s.admitsInsert(k, op) {
			s.add(k, op.Value, true, write)
		}
	case op.Kind == kv.OpDelete || r.absent() || r.minVersion() > visible: // only the store knows the order of two running writes
		s.remove(r)
	case recordSize(k.key, op.Value) <= r.size():
		r.set(r.size(), k, op.Value, write)
	default:
		s.remove(r)
		s.add(k, op.Value, true, write)
	}
}

// admitsInsert reports whether an operation sets a small record that was just found absent, and there is room without an eviction.
// Such records are mostly entries of key-value collections, whose next write has to read them.
func (s *shard) admitsInsert(k hashedKey, op kv.Operation) bool {
	if op.Kind != kv.OpSet || recordSize(k.key, op.Value) > maxInsertedBytes || s.full() || s.absentFingerprints[k.hash%absentSlots] != uint16(k.hash>>16) {
		return false
	}
	_, taken := s.index[k.hash]
	return !taken
}

func (s *shard) full() bool { return s.bytes()+2*s.segmentBytes > s.budget }

// add appends a record whose hash is not in the index, unless it is too large.
func (s *shard) add(k hashedKey, value []byte, found bool, minVersion Version) {
	size := recordSize(k.key, value)
	if size > s.segmentBytes/minSegmentRecords {
		return
	}
	if n := len(s.segments); n == 0 || len(s.segments[n-1])+size > s.segmentBytes {
		s.addSegment()
	}
	last := len(s.segments) - 1
	offset := len(s.segments[last])
	s.segments[last] = s.segments[last][:offset+size]
	r := record(s.segments[last][offset:])
	r.set(size, k, value, minVersion)
	if !found {
		r[absentAt] = 1
	}
	s.index[k.hash] = position{s.first + uint32(last), uint32(offset)}
}

// addSegment appends an empty segment. It first evicts the oldest ones until two segments fit: the second allows for the new index entries.
func (s *shard) addSegment() {
	var segment []byte
	for len(s.segments) > 0 && s.full() {
		segment, s.segments[0] = s.segments[0], nil
		s.segments = s.segments[1:]
		s.first++
		for r := record(segment); len(r) > 0; r = r[r.size():] {
			if r.store() != 0 {
				s.remove(r)
			}
		}
	}
	if segment == nil {
		segment = make([]byte, s.segmentBytes)
	}
	s.segments = append(s.segments, segment[:0])
}

func (s *shard) remove(r record) {
	delete(s.index, r.hash())
	r.erase()
}

// removeRange removes a store's keys in [lower, upper). A nil upper is past the last key.
func (s *shard) removeRange(store uint64, lower, upper []byte, write Version) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastRangeDelete = max(s.lastRangeDelete, write)
	for _, segment := range s.segments {
		for r := record(segment); len(r) > 0; r = r[r.size():] {
			if r.store() == store && bytes.Compare(r.key(), lower) >= 0 && (upper == nil || bytes.Compare(r.key(), upper) < 0) {
				s.remove(r)
			}
		}
	}
	if len(s.index) == 0 {
		s.index, s.segments = map[uint64]position{}, nil
	}
}
