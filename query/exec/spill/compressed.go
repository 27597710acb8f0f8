package spill

import (
	"io"
	"slices"
	"sort"

	"github.com/klauspost/compress/s2"
)

// compressedBlockBytes is small against the usual buffer of a reader, which decodes the blocks at both of its ends twice.
const compressedBlockBytes = 16 << 10

// storage is a file to which writes append.
type storage interface {
	io.WriteCloser
	io.ReaderAt
	Size() int64
}

// compressed stores its bytes in compressed blocks. A sort writes whole documents, which would take the disk's bandwidth from commits.
// It belongs to one goroutine at a time.
type compressed struct {
	storage
	bounds        []blockBound // the start of each block, and the end of the last
	stored, block []byte       // buffers
}

// blockBound is an offset before and after compression.
type blockBound struct{ plain, stored int64 }

func newCompressed(s storage) *compressed { return &compressed{storage: s, bounds: []blockBound{{}}} }

// Size returns the bytes before compression.
func (c *compressed) Size() int64 { return c.bounds[len(c.bounds)-1].plain }

// Write implements io.Writer. After an error the file can only be closed.
func (c *compressed) Write(p []byte) (int, error) {
	c.stored = c.stored[:0]
	for plain := range slices.Chunk(p, compressedBlockBytes) {
		//lint:ignore SA1019 The mesh and backups need S2, and one codec for blocks is enough.
		c.block = s2.Encode(c.block[:cap(c.block)], plain)
		c.stored = append(c.stored, c.block...)
		c.bounds = append(c.bounds, blockBound{c.Size() + int64(len(plain)), c.storage.Size() + int64(len(c.stored))})
	}
	if _, err := c.storage.Write(c.stored); err != nil {
		return 0, err
	}
	return len(p), nil
}

// ReadAt implements io.ReaderAt, except for concurrent calls.
func (c *compressed) ReadAt(p []byte, offset int64) (n int, err error) {
	for end := sort.Search(len(c.bounds), func(i int) bool { return c.bounds[i].plain > offset }); n < len(p); end++ {
		if end == len(c.bounds) {
			return n, io.EOF
		}
		if err := c.load(c.bounds[end-1], c.bounds[end]); err != nil {
			return n, err
		}
		n += copy(p[n:], c.block[offset+int64(n)-c.bounds[end-1].plain:])
	}
	return n, nil
}

// load decodes one block into c.block.
func (c *compressed) load(from, to blockBound) (err error) {
	size := int(to.stored - from.stored)
	c.stored = slices.Grow(c.stored[:0], size)[:size]
	if _, err := c.storage.ReadAt(c.stored, from.stored); err != nil {
		return err
	}
	if plain, err := s2.DecodedLen(c.stored); err != nil || int64(plain) != to.plain-from.plain {
		return errDamaged
	}
	if c.block, err = s2.Decode(c.block[:cap(c.block)], c.stored); err != nil {
		return errDamaged
	}
	return nil
}
