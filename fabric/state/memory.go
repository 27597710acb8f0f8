package state

import (
	"bytes"
	"strings"

	"github.com/RaduBerinde/btreemap"
)

// Memory holds the committed cells (key-value pairs) of a table that lives only in memory. The zero value is empty.
type Memory struct {
	cells any // see treeOf
	bytes int64
}

// treeOf is no method, and the field has no type, because every package that can reach a Memory would compile the generic tree again.
func treeOf(m *Memory) *btreemap.BTreeMap[string, []byte] {
	if m.cells == nil {
		m.cells = btreemap.New[string, []byte](treeDegree, strings.Compare)
	}
	return m.cells.(*btreemap.BTreeMap[string, []byte])
}

// Get implements Reader.
func (m *Memory) Get(key []byte) (value []byte, found bool, err error) {
	_, value, found = treeOf(m).Get(string(key))
	return value, found, nil
}

// Scan implements Reader.
func (m *Memory) Scan(from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	lower, upper := bounds(from, to)
	var buffer []byte
	each := func(key string, value []byte) bool {
		buffer = append(buffer[:0], key...)
		return visit(buffer, value)
	}
	if reverse {
		treeOf(m).DescendFunc(upper, lower, each)
	} else {
		treeOf(m).AscendFunc(lower, upper, each)
	}
	return nil
}

// Apply commits changes.
func (m *Memory) Apply(c Changes) {
	var deleted []string
	for _, r := range c.Ranges {
		for key := range treeOf(m).Ascend(bounds(r.From, r.To)) {
			deleted = append(deleted, key)
		}
	}
	for _, key := range deleted {
		treeOf(m).Delete(key)
	}
	for _, cell := range c.Cells {
		if cell.Value == nil {
			treeOf(m).Delete(string(cell.Key))
		} else {
			treeOf(m).ReplaceOrInsert(string(cell.Key), bytes.Clone(cell.Value))
		}
	}
	m.bytes = c.Bytes
}

// Len returns the number of cells.
func (m *Memory) Len() int { return treeOf(m).Len() }

// Bytes returns the last Changes.Bytes.
func (m *Memory) Bytes() int64 { return m.bytes }
