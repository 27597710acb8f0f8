package parquetfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"slices"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/rle"
	"github.com/parquet-go/parquet-go/format"
)

var errShortPage = corruptionError{errors.New("a page has fewer values than it declares")}

func encodingError(encoding format.Encoding) error {
	return fmt.Errorf("the encoding %s (%d) can't be read here; write the file again with the default encodings", encoding, encoding)
}

// values holds the values of a page as the encoding PLAIN writes them, except that a boolean takes a byte.
type values struct {
	data    []byte
	count   int
	width   int      // bytes per value, if offsets is nil
	offsets []uint32 // count+1 offsets into data, for values of variable length
	prefix  uint32   // bytes of the length prefix before each value
}

func (v *values) at(i int) []byte {
	if v.offsets != nil {
		return v.data[v.offsets[i]+v.prefix : v.offsets[i+1]]
	}
	return v.data[i*v.width : (i+1)*v.width]
}

func (c *column) decodeLevels(data []byte, maxLevel byte, count int) ([]byte, error) {
	if maxLevel == 0 {
		return nil, nil
	}
	levels, err := c.decodeRLEBytes(data, bits.Len8(maxLevel), count)
	if err == nil && count > 0 && slices.Max(levels) > maxLevel {
		err = corruptionf("a value is nested more deeply than its column")
	}
	return levels, err
}

// decodeRLEBytes decodes runs of values of up to 8 bits.
func (c *column) decodeRLEBytes(data []byte, bitWidth, count int) ([]byte, error) {
	data, total, err := checkRuns(data, bitWidth, count)
	if err == nil {
		err = c.reserve(total)
	}
	if err != nil {
		return nil, err
	}
	out, err := (&rle.Encoding{BitWidth: bitWidth}).DecodeLevels(make([]byte, total), data)
	if err != nil {
		return nil, corruptionError{err}
	}
	return out[:count], nil
}

func (c *column) decodeIndexes(data []byte, count int) ([]int32, error) {
	if len(data) == 0 || data[0] > 32 {
		return nil, errShortPage
	}
	if data[0] == 0 { // the dictionary has one value, and some writers leave the runs out
		if err := c.reserve(4 * int64(count)); err != nil {
			return nil, err
		}
		return make([]int32, count), nil
	}
	runs, total, err := checkRuns(data[1:], int(data[0]), count)
	if err == nil {
		err = c.reserve(4 * total)
	}
	if err != nil {
		return nil, err
	}
	indexes, err := (&rle.Encoding{BitWidth: int(data[0])}).DecodeInt32(make([]int32, total), runs)
	if err != nil {
		return nil, corruptionError{err}
	}
	return indexes[:count], nil
}

// checkRuns returns the runs of the encoding RLE that hold the first count values, and how many values they expand to.
func checkRuns(data []byte, bitWidth, count int) (runs []byte, total int64, err error) {
	at := int64(0)
	for total < int64(count) {
		header, n := binary.Uvarint(data[min(at, int64(len(data))):])
		if n <= 0 || header>>1 == 0 || header>>1 > math.MaxInt32 {
			return nil, 0, errShortPage
		}
		at += int64(n)
		length, size, needed := int64(header>>1), int64(bitWidth+7)/8, int64(bitWidth+7)/8
		if header&1 == 1 { // a bit-packed run, whose header counts groups of 8 values
			length, size = length*8, length*int64(bitWidth)
			needed = (min(length, int64(count)-total)*int64(bitWidth) + 7) / 8
		}
		if needed > int64(len(data))-at || size-needed > 1<<16 {
			return nil, 0, errShortPage
		}
		at, total = at+size, total+length
	}
	if missing := at - int64(len(data)); missing > 0 { // some writers do not pad the last run
		data = append(slices.Clip(data), make([]byte, missing)...)
	}
	return data[:at], total, nil
}

func (c *column) decodeValues(encoding format.Encoding, data []byte, count int) (values, error) {
	out := values{count: count, width: c.width}
	var err error
	switch {
	case encoding == format.Plain:
		return c.decodePlain(data, count)
	case encoding == format.RLE && c.physical == format.Boolean:
		if data, _, err = cutLengthPrefixed(data); err == nil {
			out.data, err = c.decodeRLEBytes(data, 1, count)
		}
	case encoding == format.ByteStreamSplit && c.width > 0:
		if int64(len(data)) != int64(count)*int64(c.width) {
			return out, errShortPage
		}
		if out.data, err = parquet.ByteStreamSplit.DecodeFixedLenByteArray(nil, data, c.width); err != nil {
			err = corruptionError{err}
		}
	case encoding == format.DeltaBinaryPacked && (c.physical == format.Int32 || c.physical == format.Int64):
		var numbers []int64
		if numbers, _, err = c.decodeDeltas(data, count); err == nil {
			// The values are little-endian, so the first half of a 64-bit number is
			// the 32-bit number.
			out.width = 8
			out.data, err = binary.Append(nil, binary.LittleEndian, numbers)
		}
	case (encoding == format.DeltaLengthByteArray || encoding == format.DeltaByteArray) && (c.physical == format.ByteArray || c.physical == format.FixedLenByteArray):
		return c.decodeDeltaBytes(data, count, encoding == format.DeltaByteArray)
	default:
		err = encodingError(encoding)
	}
	return out, err
}

func (c *column) decodePlain(data []byte, count int) (values, error) {
	out := values{data: data, count: count, width: c.width}
	switch {
	case c.physical == format.Boolean:
		if count > 8*len(data) {
			return out, errShortPage
		}
		if err := c.reserve(int64(count)); err != nil {
			return out, err
		}
		out.data = make([]byte, count)
		for i := range count {
			out.data[i] = data[i/8] >> (i % 8) & 1
		}
	case c.physical == format.ByteArray:
		if count > len(data)/4 {
			return out, errShortPage
		}
		if err := c.reserve(4 * int64(count)); err != nil {
			return out, err
		}
		out.offsets, out.prefix = make([]uint32, count+1), 4
		for i := range count {
			_, rest, err := cutLengthPrefixed(data[out.offsets[i]:])
			if err != nil {
				return out, err
			}
			out.offsets[i+1] = uint32(len(data) - len(rest))
		}
	case count > len(data)/c.width:
		return out, errShortPage
	}
	return out, nil
}

// decodeDeltas decodes DELTA_BINARY_PACKED, and returns the bytes that follow
// it.
func (c *column) decodeDeltas(data []byte, count int) (numbers []int64, rest []byte, err error) {
	rest, ok := skipDeltas(data, uint64(count))
	if !ok {
		return nil, nil, errShortPage
	}
	if err := c.reserve(8 * int64(count)); err != nil {
		return nil, nil, err
	}
	if numbers, err = parquet.DeltaBinaryPacked.DecodeInt64(nil, data); err != nil {
		return nil, nil, corruptionError{err}
	}
	return numbers, rest, nil
}

// skipDeltas skips count values. It checks the bit widths, because the decoder
// uses them to read memory without bounds checks.
func skipDeltas(data []byte, count uint64) (rest []byte, ok bool) {
	var header [4]uint64 // values in a block, miniblocks in a block, values in all, the first value
	for i := range header {
		number, n := binary.Uvarint(data)
		if n <= 0 {
			return nil, false
		}
		header[i], data = number, data[n:]
	}
	if header[0] == 0 || header[0] > 1<<16 || header[1] == 0 || header[1] > header[0] || header[2] != count {
		return nil, false
	}
	miniblocks, perMiniblock := int(header[1]), int(header[0]/header[1])
	for left := int(count) - 1; left > 0; {
		_, n := binary.Uvarint(data)
		if n <= 0 || len(data)-n < miniblocks {
			return nil, false
		}
		widths := data[n : n+miniblocks]
		data = data[n+miniblocks:]
		for i := 0; i < miniblocks && left > 0; i, left = i+1, left-perMiniblock {
			width := int(widths[i])
			if width > 64 || len(data) < (min(left, perMiniblock)*width+7)/8 {
				return nil, false
			}
			data = data[min(perMiniblock*width/8, len(data)):]
		}
	}
	return data, true
}

// decodeDeltaBytes decodes values whose lengths come first. With prefixes, each value begins with a part of the one before.
func (c *column) decodeDeltaBytes(data []byte, count int, hasPrefixes bool) (out values, err error) {
	var prefixes, lengths []int64
	if hasPrefixes {
		if prefixes, data, err = c.decodeDeltas(data, count); err != nil {
			return out, err
		}
	}
	if lengths, data, err = c.decodeDeltas(data, count); err != nil {
		return out, err
	}
	if !hasPrefixes {
		prefixes = make([]int64, count)
	}
	var total, stored, previous int64
	for i := range count {
		prefixes[i], lengths[i] = int64(int32(prefixes[i])), int64(int32(lengths[i]))
		if stored += lengths[i]; prefixes[i] < 0 || lengths[i] < 0 || prefixes[i] > previous || stored > int64(len(data)) {
			return out, errShortPage
		}
		if previous = prefixes[i] + lengths[i]; c.width > 0 && previous != int64(c.width) {
			return out, errShortPage
		}
		total += previous
	}
	if err := c.reserve(total); err != nil {
		return out, err
	}
	out = values{count: count, data: make([]byte, 0, total), offsets: make([]uint32, count+1)}
	for i := range count {
		before := out.data[out.offsets[max(i-1, 0)]:]
		out.data = append(append(out.data, before[:prefixes[i]]...), data[:lengths[i]]...)
		out.offsets[i+1], data = uint32(len(out.data)), data[lengths[i]:]
	}
	return out, nil
}
