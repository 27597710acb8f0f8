package aggregate

import (
	"encoding/binary"
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// Cells is the ordered key-value table in which a Multiset is stored. A cell is one entry.
type Cells interface {
	Get(key []byte) (value []byte, found bool)
	Put(key, value []byte)
	Delete(key []byte)
	Scan(from, to []byte, visit func(key, value []byte) bool)
	ScanReverse(from, to []byte, visit func(key, value []byte) bool)
}

// Multiset lets an aggregate such as MIN or a distinct count be maintained while rows come and go: when the minimum is removed, the
// next value must be known. It keeps values in the order of value.Compare, each with its weight (number of occurrences). Adding a
// negative weight retracts occurrences. Each distinct value is one cell:
//
//	Prefix | 0 | value.AppendKey -> weight, as a varint | JSON
//
// The caller stores the number of distinct values, or the current minimum or maximum, with its group.
type Multiset struct {
	Cells  Cells
	Prefix []byte
}

func (m Multiset) start() []byte            { return append(slices.Clip(m.Prefix), 0) }
func (m Multiset) end() []byte              { return append(slices.Clip(m.Prefix), 1) }
func (m Multiset) key(v value.Value) []byte { return value.AppendKey(m.start(), v) }

func splitCell(cell []byte) (weight int64, text []byte) {
	weight, size := binary.Varint(cell)
	return weight, cell[max(size, 0):]
}

// Add changes the weight of a value, and returns by how much that changes the number of distinct values: -1, 0 or 1.
func (m Multiset) Add(v value.Value, weight int64) (distinct int64) {
	key := m.key(v)
	cell, found := m.Cells.Get(key)
	before, text := splitCell(cell)
	switch {
	case weight == 0:
	case !found:
		m.Cells.Put(key, value.AppendJSON(binary.AppendVarint(nil, weight), v))
		return 1
	case before+weight == 0:
		m.Cells.Delete(key)
		return -1
	default:
		m.Cells.Put(key, append(binary.AppendVarint(nil, before+weight), text...))
	}
	return 0
}

// Each visits the distinct values in ascending order until visit returns false. The caller may keep the values.
func (m Multiset) Each(visit func(v value.Value, weight int64) bool) {
	m.Cells.Scan(m.start(), m.end(), func(_, cell []byte) bool {
		weight, text := splitCell(cell)
		return visit(value.Lazy(string(text)), weight)
	})
}

// AddExtreme is Add for the kind Min or Max and a value that is not null. It takes the current extreme (null if empty) and returns the new one.
// It scans only when the extreme is retracted, starting at that key, so it does not pass the tombstones of earlier extremes.
func (m Multiset) AddExtreme(kind Kind, extreme, v value.Value, weight int64) value.Value {
	distinct, order := m.Add(v, weight), value.Compare(v, extreme)
	if distinct > 0 && (extreme.IsNull() || (order < 0) == (kind == Min)) {
		return v.Clone()
	}
	if distinct >= 0 || order != 0 {
		return extreme
	}
	next := value.Null()
	take := func(_, cell []byte) bool {
		_, text := splitCell(cell)
		next = value.Lazy(string(text))
		return false
	}
	if kind == Min {
		m.Cells.Scan(m.key(v), m.end(), take)
	} else {
		m.Cells.ScanReverse(m.start(), m.key(v), take)
	}
	return next
}
