package flow

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// A streaming query keeps its state, such as open windows, in an ordered key-value store: the state table. In its values, numbers
// are varints and strings are length-prefixed. In its keys, numbers have an order-preserving encoding, and JSON is terminated by
// a zero byte, which it never contains.

// appendOrdered appends a number to a key: its length, and its significant bytes.
func appendOrdered(key []byte, n uint64) []byte {
	size := byte(0)
	for n>>(8*size) != 0 {
		size++
	}
	for key = append(key, size); size > 0; size-- {
		key = append(key, byte(n>>(8*(size-1))))
	}
	return key
}

// appendKey appends the JSON form under which a query groups or joins a value. Version 2 of the pipeline language normalizes
// numbers. Version 1 keeps them as they were written, so 7.0 differs from 7.
func (q *query) appendKey(key []byte, v value.Value) []byte {
	written := value.AppendJSON(key, v)
	if !q.language2 || v.Kind() == value.KindString || !bytes.ContainsAny(written[len(key):], ".eE-") {
		return written
	}
	return value.AppendJSON(written[:len(key)], normalized(v))
}

// normalized rewrites the numbers in v so that equal ones have the same JSON text.
func normalized(v value.Value) value.Value {
	switch n, whole := v.Whole(); {
	case whole && n.Negative():
		return value.Int(int64(n.Bits()))
	case whole:
		return value.Uint(n.Bits())
	case v.Kind() == value.KindNumber:
		return value.Float(v.Float64())
	case v.Kind() == value.KindArray:
		items := slices.Clone(v.Items())
		for i := range items {
			items[i] = normalized(items[i])
		}
		return value.OwnItems(items)
	case v.Kind() == value.KindObject:
		members := slices.Clone(v.Members())
		for i := range members {
			members[i].Value = normalized(members[i].Value)
		}
		return value.Object(members...)
	}
	return v
}

// cutJSON splits a key after its first JSON text.
func cutJSON(key []byte) (text, rest []byte) {
	text, rest, _ = bytes.Cut(key, []byte{0})
	return text, rest
}

func appendText[T string | []byte](b []byte, text T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

func appendBool(b []byte, set bool) []byte {
	if set {
		return append(b, 1)
	}
	return append(b, 0)
}

func appendUints(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func appendTimes(b []byte, start, last int64) []byte {
	return binary.AppendVarint(binary.AppendVarint(b, start), last-start)
}

// appendMeta appends a row's event time and its hop count through pipelines (Depth).
func appendMeta(b []byte, m eventMeta) []byte { return append(binary.AppendVarint(b, m.Time), m.Depth) }

// appendValue appends a value as a JSON text, which is empty for null.
func appendValue(b []byte, v value.Value) []byte {
	start := len(b)
	if b = append(b, 0); v.IsNull() {
		return b
	}
	b = value.AppendJSON(b, v)
	var length [binary.MaxVarintLen64]byte
	n := binary.PutUvarint(length[:], uint64(len(b)-start-1))
	b[start] = length[0]
	return slices.Insert(b, start+1, length[1:n]...)
}

func appendRow(b []byte, row []value.Value) []byte {
	for _, v := range row {
		b = appendValue(b, v)
	}
	return b
}

// decoder reads a key or value of the state table, the Header stored beside it, or state in the older storage format. After a
// failure it returns zeros. Returned strings and values alias its buffer.
type decoder struct {
	remaining []byte
	failed    *bool
}

func newDecoder(b []byte) *decoder { return &decoder{b, new(bool)} }

func (d *decoder) fail() { *d.failed, d.remaining = true, nil }

func (d *decoder) skip(n int) {
	if n <= 0 {
		d.fail()
		return
	}
	d.remaining = d.remaining[n:]
}

func (d *decoder) uint() uint64 {
	v, n := binary.Uvarint(d.remaining)
	d.skip(n)
	return v
}

func (d *decoder) int() int64 {
	v, n := binary.Varint(d.remaining)
	d.skip(n)
	return v
}

func (d *decoder) byte() (b byte) {
	if len(d.remaining) == 0 {
		d.fail()
		return 0
	}
	b, d.remaining = d.remaining[0], d.remaining[1:]
	return b
}

func (d *decoder) bool() bool { return d.byte() == 1 }

// ordered is the inverse of appendOrdered.
func (d *decoder) ordered() (n uint64) {
	for range d.byte() {
		n = n<<8 | uint64(d.byte())
	}
	return n
}

// count reads the length of a list, whose elements have at least one byte each.
func (d *decoder) count() int {
	n := d.uint()
	if n > uint64(len(d.remaining)) {
		d.fail()
		return 0
	}
	return int(n)
}

func (d *decoder) text() (text []byte) {
	n := d.count()
	text, d.remaining = d.remaining[:n:n], d.remaining[n:]
	return text
}

func (d *decoder) times() (start, last int64) {
	start = d.int()
	return start, start + d.int()
}

func (d *decoder) meta() eventMeta { return eventMeta{Time: d.int(), Depth: d.byte()} }

func (d *decoder) value() value.Value { return value.Lazy(d.text()) }

func (d *decoder) row(into []value.Value) {
	for i := range into {
		into[i] = d.value()
	}
}
