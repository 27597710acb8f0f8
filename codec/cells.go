package codec

import "math"

// A Cells change is the log record of writes to a state table, the ordered key-value store in which a stream processor keeps
// its state. A cell is one key with its value. The data is a header, followed by cells up to its end:
//
//	head: length, table | uvarint: size of the table | uvarint: ranges | for each: length, from | optional to
//	cell: byte: length of the prefix shared with the previous key | length, rest of the key | optional value
//
// An optional byte string has its length plus one, or 0 if it is absent.

// CellsHead is the part of a Cells change that precedes its cells.
type CellsHead struct {
	Table  []byte      // the table's id, which only package fabric decodes
	Bytes  int64       // the size of the table after the change
	Ranges []CellRange // deleted before the cells are applied
}

// CellRange is the key range [From, To). A nil To means no upper bound.
type CellRange struct{ From, To []byte }

// AppendCellsHead begins the data of a Cells change.
func AppendCellsHead(dst []byte, h CellsHead) []byte {
	dst = AppendUvarint(AppendUvarint(AppendBytes(dst, h.Table), uint64(h.Bytes)), uint64(len(h.Ranges)))
	for _, r := range h.Ranges {
		dst = appendOptional(AppendBytes(dst, r.From), r.To)
	}
	return dst
}

// AppendCell appends a cell after the one with the key previous. A nil value deletes the cell.
func AppendCell(dst, previous, key, value []byte) []byte {
	shared := 0
	for limit := min(len(previous), len(key), math.MaxUint8); shared < limit && previous[shared] == key[shared]; {
		shared++
	}
	return appendOptional(AppendBytes(append(dst, byte(shared)), key[shared:]), value)
}

func appendOptional(dst, b []byte) []byte {
	if b == nil {
		return append(dst, 0)
	}
	return append(AppendUvarint(dst, uint64(len(b))+1), b...)
}

func (r *Reader) optionalBytes() []byte {
	n := r.Uvarint()
	if n == 0 {
		return nil
	}
	return r.Fixed(int(min(n-1, math.MaxInt32)))
}

// CellsChange is the validated data of a Cells change. Its byte slices alias that data.
type CellsChange struct {
	CellsHead
	Count int // the number of cells
	cells []byte
}

// DecodeCells validates all of a Cells change, so that applying it cannot fail half-way.
func DecodeCells(data []byte) (CellsChange, error) {
	r := NewReader("cells", data)
	c := CellsChange{CellsHead: CellsHead{Table: r.Bytes(), Bytes: int64(r.Uvarint())}}
	if c.Bytes < 0 {
		r.Fail("the size of the table is negative")
	}
	for range r.Count(2) {
		c.Ranges = append(c.Ranges, CellRange{r.Bytes(), r.optionalBytes()})
	}
	c.cells = data[r.off:]
	for keyLength := 0; r.Len() > 0; c.Count++ {
		shared := int(r.Byte())
		if shared > keyLength {
			r.Fail("a key shares more bytes than the previous one has")
		}
		keyLength = shared + len(r.Bytes())
		r.optionalBytes()
	}
	if r.err != nil {
		return CellsChange{}, r.err
	}
	return c, nil
}

// Each calls visit for each cell, with prefix prepended to its key. The key is valid only during the call. A nil value is a deletion.
func (c *CellsChange) Each(prefix []byte, visit func(key, value []byte)) {
	key := append([]byte{}, prefix...)
	for r := NewReader("cells", c.cells); r.Len() > 0; {
		key = key[:len(prefix)+int(r.Byte())]
		key = append(key, r.Bytes()...)
		visit(key, r.optionalBytes())
	}
}
