package circuit

import (
	"encoding/binary"

	"github.com/selvedge-db/selvedge/value"
)

// In the stored state, numbers are varints, strings are length-prefixed, and a list of values is a JSON array.

func appendText[T string | []byte](cell []byte, text T) []byte {
	return append(binary.AppendVarint(cell, int64(len(text))), text...)
}

func encodeValues(values []value.Value) []byte { return value.AppendJSON(nil, value.OwnItems(values)) }

// decodeValues decodes a list of exactly width values. They share no memory with text.
func (c *Circuit) decodeValues(text []byte, width int) []value.Value {
	values := value.Lazy(string(text)).Items()
	if len(values) != width {
		c.stop(ErrDamaged)
		return make([]value.Value, width)
	}
	return values
}

// decoder reads a cell, one value of the circuit's key-value state, and stops the circuit if it is corrupt.
type decoder struct {
	circuit *Circuit
	rest    []byte
}

func (d *decoder) markDamaged() {
	d.rest = nil
	d.circuit.stop(ErrDamaged)
}

func (d *decoder) readVarint() int64 {
	n, size := binary.Varint(d.rest)
	if size <= 0 {
		d.markDamaged()
		return 0
	}
	d.rest = d.rest[size:]
	return n
}

func (d *decoder) readBytes() (text []byte) {
	n := d.readVarint()
	if n < 0 || n > int64(len(d.rest)) {
		d.markDamaged()
		return nil
	}
	text, d.rest = d.rest[:n], d.rest[n:]
	return text
}
