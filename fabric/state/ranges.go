package state

import (
	"bytes"
	"slices"
	"sort"
)

// A Table buffers the writes of one transaction (a step) on top of its committed key-value pairs (cells). This file deletes key ranges: a
// small one key by key, and a large one with a single range tombstone.

// minRangeCells is the minimum number of cells for a range tombstone. Many small range tombstones slow down all reads of the store.
const minRangeCells = 128

// DeleteRange removes the cells in [from, to). A nil to is no bound. It reads the cells to keep the size of the table exact. A
// large range takes only one entry in the step's write set, Changes.
func (t *Table) DeleteRange(from, to []byte) {
	var firstKeys [][]byte
	t.Scan(from, to, func(key, _ []byte) bool {
		firstKeys = append(firstKeys, t.arena.copy(key))
		return len(firstKeys) < minRangeCells
	})
	if len(firstKeys) < minRangeCells {
		for _, key := range firstKeys {
			t.Delete(key)
		}
		return
	}
	scanned := t.scannedBytes
	t.scannedBytes = maxScannedBytes // keeps the scan from retaining the cells that it visits
	t.Scan(from, to, func(key, value []byte) bool {
		t.cache.remove(t.owner, key)
		if e := t.entries[string(key)]; e != nil {
			e.stored = false // the range tombstone covers the committed copy
			t.set(e, nil)
		} else {
			t.growth -= int64(len(key) + len(value))
		}
		return true
	})
	t.scannedBytes = scanned
	t.addRange(Range{t.arena.copy(from), bytes.Clone(to)})
}

// addRange records a range that the current step has deleted, and merges it with the ranges that it overlaps.
func (s *step) addRange(r Range) {
	s.dirtyBytes += len(r.From) + len(r.To) + 1
	first := s.firstRangeEndingAfter(r.From)
	end := first
	for ; end < len(s.ranges) && below(s.ranges[end].From, r.To); end++ {
		other := s.ranges[end]
		if below(other.From, r.From) {
			r.From = other.From
		}
		if r.To != nil && below(r.To, other.To) {
			r.To = other.To
		}
	}
	s.ranges = slices.Replace(s.ranges, first, end, r)
}

func (s *step) firstRangeEndingAfter(key []byte) int {
	return sort.Search(len(s.ranges), func(i int) bool { return below(key, s.ranges[i].To) })
}

// deletedRange returns the deleted range that covers a key, or nil.
func (s *step) deletedRange(key []byte) *Range {
	if i := s.firstRangeEndingAfter(key); i < len(s.ranges) && !below(key, s.ranges[i].From) {
		return &s.ranges[i]
	}
	return nil
}
