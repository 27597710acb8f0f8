package pebble

import (
	"bytes"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"

	"github.com/selvedge-db/selvedge/store/kv/keyfilter"
)

const (
	// sampleBytes is the number of written bytes between two sampled keys.
	sampleBytes = 64 << 10
	// A space is busy if it fills at least minBusyBytes and 1/maxBusySpaces of a memtable. Lower limits would make too many small tables.
	minBusyBytes   = 3 << 20
	maxBusySpaces  = 24
	maxLargeSpaces = 8
)

// busySpaces tracks the hot key spaces (keys with a common prefix), which receive most of the writes, so that each gets its own sstables.
//
// Logs and generated keys grow at their ends. A table with the new keys of two such spaces spans all old keys of the second, so its
// compaction would rewrite them, and lookups of them would search it. A table of one space overlaps nothing.
type busySpaces struct {
	window int // the number of samples in a memtable

	mu      sync.Mutex
	samples []keyfilter.Space // the oldest first
	counts  map[keyfilter.Space]int
	// large has the spaces that were last busy, the oldest first. While another is busy they stay apart too, or the few writes around
	// them would have them rewritten after each few flushes.
	large []keyfilter.Space
}

func newBusySpaces(memtableBytes int64) *busySpaces {
	return &busySpaces{window: int(memtableBytes / sampleBytes), counts: map[keyfilter.Space]int{}}
}

// sample records the keys of a batch that lie at multiples of sampleBytes. written is the total size of all batches, including b.
func (s *busySpaces) sample(b *pebble.Batch, written int64) {
	next := ((written-int64(b.Len()))/sampleBytes + 1) * sampleBytes
	for rest := b.Reader(); next <= written; {
		_, key, _, ok, _ := rest.Next() // the library reports a malformed batch when it is applied
		if !ok {
			return
		}
		for ; next <= written-int64(len(rest)); next += sampleBytes {
			s.add(key)
		}
	}
}

func (s *busySpaces) add(key []byte) {
	var newest keyfilter.Space
	copy(newest[:], key)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.samples = append(s.samples, newest)
	s.counts[newest]++
	if len(s.samples) <= s.window {
		return
	}
	oldest := s.samples[0]
	s.samples = s.samples[1:]
	if s.counts[oldest] == s.minBusySamples() {
		s.large = append(slices.DeleteFunc(s.large, func(other keyfilter.Space) bool { return other == oldest }), oldest)
		s.large = s.large[max(len(s.large)-maxLargeSpaces, 0):]
	}
	if s.counts[oldest]--; s.counts[oldest] == 0 {
		delete(s.counts, oldest)
	}
}

func (s *busySpaces) minBusySamples() int {
	return max(minBusyBytes/sampleBytes, s.window/maxBusySpaces)
}

// boundary returns the first start or end of a busy or large space after key, or else limit. A nil limit is past the last key.
func (s *busySpaces) boundary(key, limit []byte) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	var apart []keyfilter.Space
	for name, count := range s.counts {
		if count >= s.minBusySamples() {
			apart = append(apart, name)
		}
	}
	if len(apart) == 0 {
		return limit
	}
	for _, name := range append(apart, s.large...) {
		for _, bound := range [...][]byte{name[:], name.End()} {
			if bytes.Compare(bound, key) > 0 && (limit == nil || bytes.Compare(bound, limit) < 0) {
				limit = bound
			}
		}
	}
	return limit
}

// upperCompression chooses the compression of a new table in the upper levels. Those are usually small and soon rewritten, so
// compressing them saves little room. But a table of a busy space may never be rewritten.
func (s *busySpaces) upperCompression() *sstable.CompressionProfile {
	if s.boundary(nil, nil) == nil {
		return sstable.NoCompression
	}
	return sstable.SnappyCompression
}

// spans makes Pebble end a table at each boundary of a busy space or of an encryption group. groups may be nil.
func (s *busySpaces) spans(groups Groups) pebble.SpanPolicyFunc {
	return func(start []byte) (policy pebble.SpanPolicy, end []byte, err error) {
		if groups != nil {
			_, end = groups(start)
		}
		return policy, s.boundary(start, end), nil
	}
}
