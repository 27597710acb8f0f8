package state

import (
	"bytes"
	"strings"

	"github.com/RaduBerinde/btreemap"
)

// A Table is an ordered map of key-value pairs, called cells, such as the state of a stream processing job. Its open transaction, called a
// step, buffers changed (dirty) cells and range deletions in memory. A scan overlays these on the stored cells, so that the step reads its
// own writes.

// maxScannedBytes limits the scanned cells that a step caches. A cached cell can be changed or deleted without another read.
const maxScannedBytes = StepBytes

// Scan visits the cells in [from, to) in key order until visit returns false. A nil to is no bound. The slices are valid during the visit.
// visit may read, scan and write the table; cells that it adds may or may not be visited.
func (t *Table) Scan(from, to []byte, visit func(key, value []byte) bool) {
	(&scan{table: t, visit: visit}).run(from, to)
}

// ScanReverse is Scan in descending order.
func (t *Table) ScanReverse(from, to []byte, visit func(key, value []byte) bool) {
	(&scan{table: t, visit: visit, reverse: true}).run(from, to)
}

// deleteScanned is Delete for the cell that a scan is visiting. It needs no read, even beyond maxScannedBytes.
func (t *Table) deleteScanned(key, value []byte) {
	e := t.entry(key)
	if e == nil {
		e = t.add(key, t.arena.copy(value))
	}
	t.set(e, nil)
}

// scan merges the stored cells of a range with the dirty ones.
type scan struct {
	table    *Table
	visit    func(key, value []byte) bool
	reverse  bool
	lower    btreemap.LowerBound[string] // the bounds of the dirty cells after next
	upper    btreemap.UpperBound[string]
	next     *entry // the next dirty cell; nil for none
	key      []byte // a buffer for its key
	stopped  bool   // visit has returned false
	skipping *Range // the deleted range at which the reader has stopped
}

func bounds(from, to []byte) (btreemap.LowerBound[string], btreemap.UpperBound[string]) {
	if to == nil {
		return btreemap.GE(string(from)), btreemap.Max[string]()
	}
	return btreemap.GE(string(from)), btreemap.LT(string(to))
}

func (s *scan) run(from, to []byte) {
	from, to = bytes.Clone(from), bytes.Clone(to) // visit may reuse the caller's buffers
	s.table.sortDirty()
	s.lower, s.upper = bounds(from, to)
	s.advance()
	for below(from, to) {
		s.skipping = nil
		s.table.fail(s.table.reader.Scan(from, to, s.reverse, s.visitStored))
		if s.skipping == nil || !s.reverse && s.skipping.To == nil {
			break
		}
		if s.reverse {
			to = s.skipping.From
		} else {
			from = s.skipping.To
		}
	}
	for s.next != nil && !s.stopped {
		s.visitNext()
	}
}

// sortedOf hides the generic type, as treeOf does.
func sortedOf(s *step) *btreemap.BTreeMap[string, *entry] {
	return s.sorted.(*btreemap.BTreeMap[string, *entry])
}

func (s *step) sortDirty() {
	if s.sorted == nil {
		s.sorted = btreemap.New[string, *entry](treeDegree, strings.Compare)
	}
	for _, e := range s.unsorted {
		if e.queued = false; e.dirty {
			sortedOf(s).ReplaceOrInsert(e.key, e)
		}
	}
	s.unsorted = s.unsorted[:0]
}

// advance finds the next dirty cell. It searches from the root each time, because visit may have changed the tree.
func (s *scan) advance() {
	s.next = nil
	found := func(_ string, e *entry) bool { s.next = e; return false }
	if s.reverse {
		if sortedOf(&s.table.step).DescendFunc(s.upper, s.lower, found); s.next != nil {
			s.upper = btreemap.LT(s.next.key)
		}
	} else if sortedOf(&s.table.step).AscendFunc(s.lower, s.upper, found); s.next != nil {
		s.lower = btreemap.GT(s.next.key)
	}
}

func (s *scan) visitNext() {
	if s.next.value != nil {
		s.key = append(s.key[:0], s.next.key...)
		s.stopped = !s.visit(s.key, s.next.value)
	}
	if !s.stopped {
		s.advance()
	}
}

// visitStored visits the dirty cells that precede a stored cell, and then the stored cell with the step's changes applied.
func (s *scan) visitStored(key, value []byte) bool {
	for s.next != nil {
		same := s.next.key == string(key)
		if !same && (s.next.key < string(key)) == s.reverse {
			break
		}
		if s.visitNext(); same || s.stopped {
			return !s.stopped
		}
	}
	t := s.table
	if s.skipping = t.deletedRange(key); s.skipping != nil {
		return false
	}
	if e := t.entries[string(key)]; e != nil {
		if value = e.value; value == nil {
			return true
		}
	} else if t.scannedBytes < maxScannedBytes {
		t.scannedBytes += t.add(key, t.arena.copy(value)).size()
	}
	s.stopped = !s.visit(key, value)
	return !s.stopped
}
