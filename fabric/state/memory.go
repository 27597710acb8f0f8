package state

import (
	"bytes"
	"strings"

	"github.com/RaduBerinde/btreemap"
)

// Memory holds the committed cells (key-value pairs) of a table that lives only in memory. The zero value is empty.
type Memory struct {
	cells *btreemap.BTreeMap[string, []byte]
	bytes int64
}

func (m *Memory) tree() *btreemap.BTreeMap[string, []byte] {
	if m.cells == nil {
		m.cells = btreemap.New[string, []byte](treeDegree, strings.Compare)
	}
	return m.cells
}

// Get implements Reader.
func (m *Memory) Get(key []byte) (value []byte, found bool, err error) {
	_, value, found = m.tree().Get(string(key))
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
		m.tree().DescendFunc(upper, lower, each)
	} else {
		m.tree().AscendFunc(lower, upper, each)
	}
	return nil
}

// Apply commits changes.
func (m *Memory) Apply(c Changes) {
	var deleted []string
	for _, r := range c.Ranges {
		for key := range m.tree().Ascend(bounds(r.From, r.To)) {
			deleted = append(deleted, key)
		}
	}
	for _, key := range deleted {
		m.tree().Delete(key)
	}
	for _, cell := range c.Cells {
		if cell.Value == nil {
			m.tree().Delete(string(cell.Key))
		} else {
			m.tree().ReplaceOrInsert(string(cell.Key), bytes.Clone(cell.Value))
		}
	}
	m.bytes = c.Bytes
}

// Len returns the number of cells.
func (m *Memory) Len() int { return m.tree().Len() }

// Bytes returns the last Changes.Bytes.
func (m *Memory) Bytes() int64 { return m.bytes }
