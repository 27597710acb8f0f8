package circuit

import (
	"encoding/binary"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/state"
)

// topK keeps the result of LIMIT up to date as its input changes. When a row of a top ten is deleted, the eleventh must replace it
// without running the query again, so topK stores all input rows, under IDs that sort in result order.
//
// It outputs the rows with ranks in [offset, end), and remembers the last ID within each of these two bounds. An insertion (weight 1)
// or a retraction (weight -1) moves each bound by at most one row. LIMIT has all rows in one partition. DISTINCT is a LIMIT 1 on each
// partition of equal rows. The state is in Circuit.cells, the key-value table that the operators of a query share:
//
//	prefix | partition          -> number of rows | last ID within offset | last ID within end
//	prefix | partition | row ID -> values
type topK struct {
	prefix      byte
	offset, end int64
	width       int // the number of values in a row
	distinct    bool
}

// topKPartition is one partition of a topK during a change.
type topKPartition struct {
	circuit   *Circuit
	keyPrefix []byte // the prefix of the partition's stored entries
	size      int64  // the number of rows before the change
}

// connect returns the operator's input. Its output goes to next, the following operator.
func (t *topK) connect(c *Circuit, next receiver) receiver {
	return func(r row, weight int64) {
		if c.yield() == nil {
			t.apply(c, r, weight, next)
		}
	}
}

func (t *topK) apply(c *Circuit, r row, weight int64, next receiver) {
	p := topKPartition{circuit: c, keyPrefix: []byte{t.prefix}}
	if t.distinct {
		p.keyPrefix = appendKeys(p.keyPrefix, r.values)
	}
	var lastSkipped, lastTaken string
	if header, found := c.cells.Get(p.keyPrefix); found {
		d := decoder{c, header}
		p.size, lastSkipped, lastTaken = d.readVarint(), string(d.readBytes()), string(d.readBytes())
	}
	move := p.remove
	if weight > 0 {
		move = p.insert
		c.cells.Put(p.key(r.id), encodeValues(r.values))
	} else {
		c.cells.Delete(p.key(r.id))
	}
	entersOffset, leavesOffset := move(r.id, t.offset, &lastSkipped)
	entersEnd, leavesEnd := move(r.id, t.end, &lastTaken)
	if p.size+weight == 0 {
		c.cells.Delete(p.keyPrefix)
	} else {
		c.cells.Put(p.keyPrefix, appendText(appendText(binary.AppendVarint(nil, p.size+weight), lastSkipped), lastTaken))
	}
	// The output is the first end rows minus the first offset rows, so a row that enters or leaves both sets changes nothing.
	emit := func(id, cancelledBy string, weight int64) {
		switch id {
		case "", cancelledBy:
		case r.id:
			next(r, weight)
		default:
			cell, _ := c.cells.Get(p.key(id))
			next(row{id: id, values: c.decodeValues(cell, t.width)}, weight)
		}
	}
	emit(leavesEnd, leavesOffset, -1)
	emit(entersOffset, entersEnd, -1)
	emit(entersEnd, entersOffset, 1)
	emit(leavesOffset, leavesEnd, 1)
}

func (p *topKPartition) key(id string) []byte { return append(slices.Clip(p.keyPrefix), id...) }

// insert returns the IDs that enter and leave the first n rows when a row is added. It updates *last, the greatest ID among those rows.
func (p *topKPartition) insert(id string, n int64, last *string) (enters, leaves string) {
	switch {
	case p.size < n:
		enters, *last = id, max(*last, id)
	case id < *last:
		enters, leaves = id, *last
		*last = p.previousID(leaves)
	}
	return enters, leaves
}

// remove is like insert for a row that is retracted.
func (p *topKPartition) remove(id string, n int64, last *string) (enters, leaves string) {
	switch {
	case id > *last:
		return "", ""
	case p.size > n:
		*last = p.nextID(*last)
		return *last, id
	case p.size > 1 && id == *last:
		*last = p.previousID(id)
	}
	return "", id
}

func (p *topKPartition) previousID(id string) (found string) {
	p.circuit.cells.ScanReverse(p.keyPrefix, p.key(id), p.captureFirstID(&found))
	return found
}

func (p *topKPartition) nextID(id string) (found string) {
	p.circuit.cells.Scan(append(p.key(id), 0), state.PrefixEnd(p.keyPrefix), p.captureFirstID(&found))
	return found
}

func (p *topKPartition) captureFirstID(id *string) func(key, cell []byte) bool {
	return func(key, _ []byte) bool {
		*id = string(key[len(p.keyPrefix):])
		return false
	}
}
