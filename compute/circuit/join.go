package circuit

import (
	"slices"

	"github.com/selvedge-db/selvedge/fabric/state"
)

// A join reads this many matching rows at a time, so its memory does not grow with their number.
const (
	maxPageRows  = 256
	maxPageBytes = 1 << 20
)

// The sides of a join.
const (
	left  = 0
	right = 1
)

// join keeps an inner equi-join up to date as its inputs change. It stores the rows of both sides, so a changed row needs only a
// lookup of its matches. The first values of a row are its join keys. Each change, an insertion (weight 1) or a retraction (weight -1),
// is stored before the next one probes the other side, so two rows that change together are joined exactly once.
// The state is in Circuit.cells, the key-value table that the operators of a query share:
//
//	prefix | side | join keys | row ID -> the other values
type join struct {
	prefix  byte
	source  int // the index of the right side in Plan.sources
	numKeys int
	widths  [2]int // how many other values each side has
}

// connect returns the left input, for the preceding operator, and registers the right one for a collection's changes. Output goes to next.
func (j *join) connect(c *Circuit, next receiver) receiver {
	c.inputs[j.source] = func(r row, weight int64) { j.apply(c, right, r, weight, next) }
	return func(r row, weight int64) { j.apply(c, left, r, weight, next) }
}

func (j *join) apply(c *Circuit, side byte, r row, weight int64, next receiver) {
	keyPrefix := slices.Clip(appendKeys([]byte{j.prefix, side}, r.values[:j.numKeys]))
	if r.values = r.values[j.numKeys:]; weight > 0 {
		c.cells.Put(append(keyPrefix, r.id...), encodeValues(r.values))
	} else {
		c.cells.Delete(append(keyPrefix, r.id...))
	}
	other := right - side
	keyPrefix[1] = other
	for from := keyPrefix; from != nil && c.yield() == nil; {
		var matches []row
		matches, from = j.readPage(c, keyPrefix, from, j.widths[other])
		for _, match := range matches {
			var pair [2]row
			pair[side], pair[other] = r, match
			next(row{id: pair[left].id + pair[right].id, values: slices.Concat(pair[left].values, pair[right].values)}, weight)
		}
	}
}

// readPage reads a page of the rows under keyPrefix, starting at from. next is the key to continue at, or nil at the end.
func (j *join) readPage(c *Circuit, keyPrefix, from []byte, width int) (rows []row, next []byte) {
	size := 0
	c.cells.Scan(from, state.PrefixEnd(keyPrefix), func(key, cell []byte) bool {
		if len(rows) == maxPageRows || size > maxPageBytes {
			next = slices.Clone(key)
			return false
		}
		size += len(key) + len(cell)
		rows = append(rows, row{id: string(key[len(keyPrefix):]), values: c.decodeValues(cell, width)})
		return true
	})
	return rows, next
}
