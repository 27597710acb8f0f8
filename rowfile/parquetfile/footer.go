package parquetfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"runtime"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

const (
	maxFooterBytes = 64 << 20
	// maxListElements bounds the total length of a footer's lists, since a
	// one-byte element can take a hundred bytes in memory.
	maxListElements = 2 << 20
	// maxStackFrames is far above what real metadata needs, and far below a stack overflow.
	maxStackFrames = 2000
)

var errEncrypted = errors.New("the Parquet file is encrypted; write it again without encryption")

// footer has the fields of format.FileMetaData that reading needs. The statistics would take several times the memory.
type footer struct {
	Schema     []format.SchemaElement `thrift:"2,required"`
	Rows       int64                  `thrift:"3,required"`
	Groups     []rowGroup             `thrift:"4,required"`
	Metadata   []keyValue             `thrift:"5,optional"`
	Encryption thrift.Null[struct{}]  `thrift:"8,optional"`
}

type keyValue struct {
	Key   string `thrift:"1,required"`
	Value string `thrift:"2,optional"`
}

type rowGroup struct {
	Chunks []columnChunk `thrift:"1,required"`
	Rows   int64         `thrift:"3,required"`
}

type columnChunk struct {
	File  string    `thrift:"1,optional"`
	Pages pageRange `thrift:"3,optional"`
}

// pageRange is the part of Parquet's ColumnMetaData that locates the pages of a column chunk. Data and Dictionary are file offsets.
type pageRange struct {
	Type       format.Type             `thrift:"1,required"`
	Codec      format.CompressionCodec `thrift:"4,required"`
	Values     int64                   `thrift:"5,required"`
	Size       int64                   `thrift:"7,required"`
	Data       int64                   `thrift:"9,required"`
	Dictionary int64                   `thrift:"11,optional"`
}

// corruptionError means that a file contradicts the format or itself.
type corruptionError struct{ cause error }

func (e corruptionError) Error() string {
	return fmt.Sprintf("the Parquet file is damaged: %v; copy or write it again", e.cause)
}

func corruptionf(format string, args ...any) error {
	return corruptionError{fmt.Errorf(format, args...)}
}

// footerMemory estimates the most memory that a footer of the given length takes once it is decoded.
func footerMemory(length int64) int64 { return length + 100*min(length, maxListElements) }

// footerLength returns the length of the metadata. The last 8 bytes of a file hold it and a magic number. The file also starts
// with that number, so it has at least 12 bytes.
func footerLength(at io.ReaderAt, size int64) (int64, error) {
	tail, err := readRange(at, max(size-8, 0), min(size, 8))
	switch {
	case err != nil:
		return 0, err
	case size >= 12 && string(tail[4:]) == "PARE":
		return 0, errEncrypted
	case size < 12 || string(tail[4:]) != "PAR1":
		return 0, corruptionf("its end is missing")
	}
	length := int64(binary.LittleEndian.Uint32(tail))
	if length > size-12 {
		return 0, corruptionf("it declares %d bytes of metadata, more than it has", length)
	}
	if length > maxFooterBytes {
		return 0, fmt.Errorf("the Parquet file has %d bytes of metadata, and the limit is %d; write it with larger row groups, or split it", length, maxFooterBytes)
	}
	return length, nil
}

func readFooter(at io.ReaderAt, size, length int64) (*footer, error) {
	text, err := readRange(at, size-8-length, length)
	if err != nil {
		return nil, err
	}
	f := &footer{}
	if _, err := decodeThrift(text, f); err != nil {
		return nil, corruptionf("its metadata can't be read: %v", err)
	}
	if f.Encryption.Valid {
		return nil, errEncrypted
	}
	return f, nil
}

// checkRows compares the footer's total with the row groups. Some writers leave it too low. One that is too high means missing rows.
func (f *footer) checkRows(warn func(string)) error {
	var rows int64
	for _, group := range f.Groups {
		if group.Rows < 0 || group.Rows > math.MaxInt64-rows {
			return corruptionf("a row group declares %d rows", group.Rows)
		}
		rows += group.Rows
	}
	if rows < f.Rows {
		return corruptionf("it declares %d rows, but its row groups have %d", f.Rows, rows)
	}
	if rows > f.Rows {
		warn(fmt.Sprintf("the Parquet file declares %d rows, but its row groups have %d; all of them are read", f.Rows, rows))
	}
	return nil
}

func readRange(at io.ReaderAt, offset, length int64) ([]byte, error) {
	data := make([]byte, length)
	n, err := at.ReadAt(data, offset)
	switch {
	case n == len(data):
		return data, nil
	case errors.Is(err, io.EOF):
		return nil, errors.New("the Parquet file became shorter while it was read; import it again when it is complete")
	}
	return nil, err
}

// decodeThrift decodes the structure at the beginning of text and returns its length.
func decodeThrift(text []byte, dst any) (int, error) {
	in := bytes.NewReader(text)
	guard := &thriftGuard{thriftReader: new(thrift.CompactProtocol).NewReader(in), in: in, remainingElements: min(len(text), maxListElements)}
	err := thrift.NewDecoder(guard).Decode(dst)
	return len(text) - in.Len(), err
}

type thriftReader = thrift.Reader

// thriftGuard refuses lists and texts whose declared size the decoder would
// allocate unchecked, and nesting that would overflow its stack.
type thriftGuard struct {
	thriftReader
	in                *bytes.Reader
	remainingElements int // budget for the elements of all further lists
	calls             int
}

func (g *thriftGuard) check(elements int32, err error) error {
	if err != nil {
		return err
	}
	if g.remainingElements -= int(elements); elements < 0 || g.remainingElements < 0 {
		return fmt.Errorf("a list declares %d elements, which is too many", elements)
	}
	// The decoder does not say when it leaves a list, so only the stack shows how deep it is.
	var frame [1]uintptr
	if g.calls++; g.calls%1024 == 0 && runtime.Callers(maxStackFrames, frame[:]) > 0 {
		return errors.New("it is nested too deeply")
	}
	return nil
}

func (g *thriftGuard) ReadBytes() ([]byte, error) {
	length, err := g.ReadLength()
	if err != nil || length > g.in.Len() {
		return nil, io.ErrUnexpectedEOF
	}
	text := make([]byte, length)
	_, err = io.ReadFull(g.in, text)
	return text, err
}

func (g *thriftGuard) ReadString() (string, error) {
	text, err := g.ReadBytes()
	return string(text), err
}

func (g *thriftGuard) ReadField() (thrift.Field, error) {
	field, err := g.thriftReader.ReadField()
	return field, g.check(0, err)
}

func (g *thriftGuard) ReadList() (thrift.List, error) {
	list, err := g.thriftReader.ReadList()
	return list, g.check(list.Size, err)
}

func (g *thriftGuard) ReadSet() (thrift.Set, error) {
	set, err := g.thriftReader.ReadSet()
	return set, g.check(set.Size, err)
}

func (g *thriftGuard) ReadMap() (thrift.Map, error) {
	m, err := g.thriftReader.ReadMap()
	return m, g.check(m.Size, err)
}
