package vectors

import (
	"encoding/binary"
	"math"

	"github.com/selvedge-db/selvedge/fabric/vectors/kernel"
)

const (
	// lowDimension is the greatest dimension at which neighbours are always assumed to be too close for int8.
	lowDimension = 8
	// maxRoundingError is the share of a vector's distance from its centroid that int8 may lose.
	maxRoundingError = 0.05
)

// member is a vector of a cluster.
type member struct {
	code
	key     []byte
	scale   float32   // of the int8 elements; 0 if they are float32
	stored  []byte    // the elements. They do not depend on the centroid, so moves add no error.
	exact   []float32 // instead of stored, for a vector that this round adds
	located int       // the cluster that its locator names
	deleted bool
}

// vector returns the elements, perhaps in scratch.
func (m *member) vector(scratch []float32) []float32 {
	if m.exact != nil {
		return m.exact
	}
	return decodeVector(scratch, m.stored, m.scale)
}

// quantize chooses the stored form of a new member, whose code is set.
func (m *member) quantize(dimension int) {
	var largest uint32
	for _, f := range m.exact {
		largest = max(largest, math.Float32bits(f)<<1)
	}
	scale := math.Float32frombits(largest>>1) / math.MaxInt8
	if dimension <= lowDimension || scale < negligible || scale*sqrt(float32(len(m.exact))/12) > maxRoundingError*sqrt(m.square) {
		m.stored = appendFloats(make([]byte, 0, 4*len(m.exact)), m.exact...)
	} else {
		m.scale, m.stored = scale, make([]byte, len(m.exact))
		kernel.Quantize(m.stored, m.exact, 1/scale, math.MaxInt8)
	}
	m.exact = nil
}

func vectorBytes(width int, scale float32) int {
	if scale == 0 {
		return 4 * width
	}
	return width
}

func decodeVector(dst []float32, stored []byte, scale float32) []float32 {
	if scale != 0 {
		kernel.Expand(dst, stored[:len(dst)], scale)
		return dst
	}
	for i := range dst {
		dst[i] = floatAt(stored, i)
	}
	return dst
}

func floatAt(b []byte, i int) float32 {
	return math.Float32frombits(binary.LittleEndian.Uint32(b[4*i:]))
}

func appendFloats(dst []byte, floats ...float32) []byte {
	for _, f := range floats {
		dst = binary.LittleEndian.AppendUint32(dst, math.Float32bits(f))
	}
	return dst
}

// appendCode adds the member to a block of codes.
func (m *member) appendCode(dst []byte) []byte {
	dst = append(appendFloats(dst, m.scale, m.square, m.factor), m.signs...)
	return append(binary.AppendUvarint(dst, uint64(len(m.key))), m.key...)
}

// decodeCodes appends the members of a block of codes, without their vectors, and returns the checksum of those.
func decodeCodes(dst []member, content []byte, width int) (members []member, checksum uint64, err error) {
	if len(content) < checksumBytes {
		return nil, 0, corrupt(kindCodes)
	}
	const floatBytes = 3 * 4
	fixed := floatBytes + width/8
	for rest := content[checksumBytes:]; len(rest) > 0; {
		length, n := binary.Uvarint(rest[min(fixed, len(rest)):])
		if n <= 0 || length > uint64(len(rest)-fixed-n) {
			return nil, 0, corrupt(kindCodes)
		}
		end := fixed + n + int(length)
		c := code{signs: rest[floatBytes:fixed], square: floatAt(rest, 1), factor: floatAt(rest, 2)}
		dst, rest = append(dst, member{code: c, key: rest[fixed+n : end], scale: floatAt(rest, 0)}), rest[end:]
	}
	return dst, binary.LittleEndian.Uint64(content), nil
}

// attachVectors gives the members of a block their vectors.
func attachVectors(members []member, content []byte, width int) error {
	for i := range members {
		size := vectorBytes(width, members[i].scale)
		if size > len(content) {
			return corrupt(kindVectors)
		}
		members[i].stored, content = content[:size], content[size:]
	}
	return nil
}
