package circuit

import (
	"slices"

	"github.com/selvedge-db/selvedge/fabric/state"
)

// A join reads this many matching rows at a time, so its memory does not grow with their number.
const (
	pageRows  = 256
	pageBytes = 1 << 20
)

// The sides of a join.
const (
	left  = 0
	right = 1
)

// join is an inner equi-join with a source. The first values of a row are its join keys. Each change is stored before the next
// one probes the other side, so two rows that change together are joined exactly once.
//
//	prefix | side | join keys | row ID -> the other values
type join struct {
	prefix byte
	source int // the right side
	keys   int
	widths [2]int // how many other values each side has
}

func (j *join) connect(c *Circuit, next receiver) receiver {
	c.inputs[j.source] = func(r row, weight int64) { j.change(c, right, r, weight, next) }
	return func(r row, weight int64) { j.change(c, left, r, weight, next) }
}

func (j *join) change(c *Circuit, side byte, r row, weight int64, next receiver) {
	space := slices.Clip(appendKeys([]byte{j.prefix, side}, r.values[:j.keys]))
	if r.values = r.values[j.keys:]; weight > 0 {
		c.cells.Put(append(space, r.id...), encodeValues(r.values))
	} else {
		c.cells.Delete(append(space, r.id...))
	}
	other := right - side
	space[1] = other
	for from := space; from != nil && c.yield() == nil; {
		var partners []row
		partners, from = j.page(c, space, from, j.widths[other])
		for _, partner := range partners {
			var pair [2]row
			pair[side], pair[other] = r, partner
			next(row{id: pair[left].id + pair[right].id, values: slices.Concat(pair[left].values, pair[right].values)}, weight)
		}
	}
}

// page reads rows of a key space, and returns the key of the next one, or nil.
func (j *join) page(c *Circuit, space, from []byte, width int) (rows []row, next []byte) {
	size := 0
	c.cells.Scan(from, state.PrefixEnd(space), func(key, cell []byte) bool {
		if len(rows) == pageRows || size > pageBytes {
			next = slices.Clone(key)
			return false
		}
		size += len(key) + len(cell)
		rows = append(rows, row{id: string(key[len(space):]), values: c.decodeValues(cell, width)})
		return true
	})
	return rows, next
}
