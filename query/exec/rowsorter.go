package exec

import (
	"encoding/binary"

	"github.com/selvedge-db/selvedge/query/exec/spill"
	"github.com/selvedge-db/selvedge/value"
)

// rowCodec encodes some slots of rows as payloads of package spill.
type rowCodec struct {
	t       *task
	slots   []int
	encoded []byte
	arena   arena
	// constants are arrays and objects that many rows share, such as those of a LET before their loop. Rows only refer to them.
	// They are indexed by slot, or nil.
	constants []value.Value
}

// isConstant marks a slot that repeats its constant.
const isConstant = spill.Unused

// encode returns the prefix followed by the row. The result is valid until the next call.
func (c *rowCodec) encode(prefix []byte, row []value.Value) ([]byte, error) {
	out, size := append(c.encoded[:0], prefix...), int64(0)
	for _, slot := range c.slots {
		if c.constants != nil && sameContainer(row[slot], c.constants[slot]) {
			out = append(out, isConstant)
			continue
		}
		if size += int64(row[slot].Memory()); size > c.t.env.MemoryLimit { // encoding expands what values share
			return nil, ErrMemory
		}
		out = spill.AppendValue(out, row[slot])
	}
	if cap(out) <= blockBytes {
		c.encoded = out
	}
	return out, nil
}

// decode sets the slots of a row to values that outlive the payload, and returns their size.
func (c *rowCodec) decode(payload []byte, row []value.Value) (bytes int) {
	payload = c.arena.text(payload)
	for _, slot := range c.slots {
		if payload[0] == isConstant {
			row[slot], payload = c.constants[slot], payload[1:]
			continue
		}
		row[slot], payload = spill.CutValue(payload)
		bytes += row[slot].Memory()
	}
	return bytes
}

// isBuilt reports whether a value is an array or object that consists of other values, and not of text.
func isBuilt(v value.Value) bool { return v.TextLen() == 0 && v.Len() > 0 }

// sameContainer reports whether two values are one array or object in memory.
func sameContainer(a, b value.Value) bool {
	if !isBuilt(a) || !isBuilt(b) || a.Kind() != b.Kind() || a.Len() != b.Len() {
		return false
	}
	if a.Kind() == value.KindArray {
		return &a.Items()[0] == &b.Items()[0]
	}
	return &a.Members()[0] == &b.Members()[0]
}

// rowSorter sorts rows by encoded keys, on disk if need be.
type rowSorter struct {
	*spill.Sorter
	rowCodec
}

func (t *task) newRowSorter(operator spill.Operator, slots []int) *rowSorter {
	return &rowSorter{t.space.NewSorter(operator, budget{t}), rowCodec{t: t, slots: slots}}
}

func (s *rowSorter) add(key, prefix []byte, row []value.Value) error {
	payload, err := s.encode(prefix, row)
	if err != nil {
		return err
	}
	return s.Add(key, payload)
}

// emit adds the next row to a block, with its other slots from seed. It closes the sorter at the end.
func (s *rowSorter) emit(out *builder, seed []value.Value) (bool, error) {
	_, payload, ok, err := s.Next()
	if !ok {
		s.Close()
		return false, err
	}
	out.bytes += s.decode(payload, out.add(seed))
	return true, nil
}

// nextBlock emits rows until the block is full.
func (s *rowSorter) nextBlock(out *builder, seed []value.Value) (_ *block, err error) {
	out.begin(len(seed))
	for ok := true; ok && !out.full(); {
		if ok, err = s.emit(out, seed); err != nil {
			return nil, err
		}
	}
	return out.done()
}

// position is the number of a row in its input, as a sort key. It restores the order of rows that were sorted by something else.
type position [8]byte

func positionOf(n int) (p position) {
	binary.BigEndian.PutUint64(p[:], uint64(n))
	return p
}

func cutPosition(payload []byte) (p, rest []byte) {
	return payload[:len(position{})], payload[len(position{}):]
}
