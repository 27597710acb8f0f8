package spill

import (
	"encoding/binary"
	"maps"
	"math/bits"
)

// Hash hashes a key. Collisions only cost time.
func Hash(key []byte) uint32 {
	mix := func(h uint64) uint64 {
		high, low := bits.Mul64(h, 0x9E3779B97F4A7C15)
		return high ^ low
	}
	h := uint64(len(key))
	for ; len(key) > 8; key = key[8:] {
		h = mix(h ^ binary.BigEndian.Uint64(key))
	}
	return uint32(mix(mix(h^Head(key))) >> 32)
}

// Filter is a Bloom filter with one bit for each hash. It fits into a processor cache where a map of the keys does not.
type Filter []uint64

// NewFilter returns an empty filter for so many keys.
func NewFilter(keys int) Filter { return make(Filter, keys/4+1) }

func (f Filter) word(hash uint32) *uint64 { return &f[uint64(hash)*uint64(len(f))>>32] }

// Add adds the hash of a key.
func (f Filter) Add(hash uint32) { *f.word(hash) |= 1 << (hash % 64) }

// MayHave is true for all hashes that were added, and for few others.
func (f Filter) MayHave(hash uint32) bool { return *f.word(hash)&(1<<(hash%64)) != 0 }

// Repeats decides when to combine the records of a Sorter that have equal keys, so that its files grow with the number of keys and not
// with that of rows. It estimates the number of keys by adaptive sampling. The zero value is ready.
type Repeats struct {
	sample   map[uint32]struct{} // the hashes that end in level zero bits
	level    int
	combined int64 // the bytes that the last combination has left
}

const (
	maxSample = 128
	// repeatFactor bounds the files to so many times their combined size. A lower one would rewrite them more often.
	repeatFactor = 3
	// minCombineShares is the size below which files are not worth rewriting, in units of Budget.Share.
	minCombineShares = 8
)

// Add notes the hash of a key that was added to a sorter, and reports whether to combine its records now.
func (r *Repeats) Add(s *Sorter, hash uint32) bool {
	if bits.TrailingZeros32(hash) >= r.level {
		if r.sample == nil {
			r.sample = map[uint32]struct{}{}
		}
		if r.sample[hash] = struct{}{}; len(r.sample) > maxSample {
			r.level++
			maps.DeleteFunc(r.sample, func(h uint32, _ struct{}) bool { return bits.TrailingZeros32(h) < r.level })
		}
	}
	return s.records > repeatFactor*int64(len(r.sample))<<r.level && s.bytes > repeatFactor*r.combined &&
		s.bytes/minCombineShares > s.budget.Share()
}

// Combined notes the sorter that has the combined records.
func (r *Repeats) Combined(s *Sorter) { r.combined = s.bytes }
