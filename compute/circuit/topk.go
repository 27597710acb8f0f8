package circuit

import (
	"encoding/binary"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/state"
)

// topK passes on the rows with ranks in [offset, end). It stores all rows in order, and the last ID within each of the two
// bounds. A change moves each bound by at most one row. DISTINCT is the first row of each partition of equal values.
//
//	prefix | partition          -> number of rows | last ID within offset | last ID within end
//	prefix | partition | row ID -> values
type topK struct {
	prefix      byte
	offset, end int64
	width       int // the number of values in a row
	distinct    bool
}

// ranking is one partition of a topK during a change.
type ranking struct {
	circuit *Circuit
	space   []byte // the key prefix of its cells
	size    int64  // before the change
}

func (t *topK) connect(c *Circuit, next receiver) receiver {
	return func(r row, weight int64) {
		if c.yield() == nil {
			t.change(c, r, weight, next)
		}
	}
}

func (t *topK) change(c *Circuit, r row, weight int64, next receiver) {
	p := ranking{circuit: c, space: []byte{t.prefix}}
	if t.distinct {
		p.space = appendKeys(p.space, r.values)
	}
	var lastSkipped, lastTaken string
	if header, found := c.cells.Get(p.space); found {
		d := decoder{c, header}
		p.size, lastSkipped, lastTaken = d.number(), string(d.text()), string(d.text())
	}
	move := p.remove
	if weight > 0 {
		move = p.insert
		c.cells.Put(p.key(r.id), encodeValues(r.values))
	} else {
		c.cells.Delete(p.key(r.id))
	}
	skipped, unskipped := move(r.id, t.offset, &lastSkipped)
	taken, untaken := move(r.id, t.end, &lastTaken)
	if p.size+weight == 0 {
		c.cells.Delete(p.space)
	} else {
		c.cells.Put(p.space, appendText(appendText(binary.AppendVarint(nil, p.size+weight), lastSkipped), lastTaken))
	}
	// The output is the first end rows (taken) minus the first offset rows (skipped), so a row that enters or leaves both changes nothing.
	pass := func(id, cancelledBy string, weight int64) {
		switch id {
		case "", cancelledBy:
		case r.id:
			next(r, weight)
		default:
			cell, _ := c.cells.Get(p.key(id))
			next(row{id: id, values: c.decodeValues(cell, t.width)}, weight)
		}
	}
	pass(untaken, unskipped, -1)
	pass(skipped, taken, -1)
	pass(taken, skipped, 1)
	pass(unskipped, untaken, 1)
}

func (p *ranking) key(id string) []byte { return append(slices.Clip(p.space), id...) }

// insert returns the IDs that enter and leave the first n rows when a row is added, and updates the last ID of those.
func (p *ranking) insert(id string, n int64, last *string) (enters, leaves string) {
	switch {
	case p.size < n:
		enters, *last = id, max(*last, id)
	case id < *last:
		enters, leaves = id, *last
		*last = p.before(leaves)
	}
	return enters, leaves
}

// remove is like insert for a row that is retracted.
func (p *ranking) remove(id string, n int64, last *string) (enters, leaves string) {
	switch {
	case id > *last:
		return "", ""
	case p.size > n:
		*last = p.after(*last)
		return *last, id
	case p.size > 1 && id == *last:
		*last = p.before(id)
	}
	return "", id
}

func (p *ranking) before(id string) (found string) {
	p.circuit.cells.ScanReverse(p.space, p.key(id), p.takeID(&found))
	return found
}

func (p *ranking) after(id string) (found string) {
	p.circuit.cells.Scan(append(p.key(id), 0), state.PrefixEnd(p.space), p.takeID(&found))
	return found
}

func (p *ranking) takeID(id *string) func(key, cell []byte) bool {
	return func(key, _ []byte) bool {
		*id = string(key[len(p.space):])
		return false
	}
}
