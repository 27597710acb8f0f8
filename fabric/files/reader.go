package files

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/blob"
)

// Reader reads a file. Chunks never change, so each is read from a snapshot of its own, and a slow client holds
// none. A read fails with NotFound if the file was reclaimed since Open. It is not safe for concurrent use.
type Reader struct {
	ctx      context.Context
	fabric   *fabric.Fabric
	blob     storedBlob
	position int64
	chunk    []byte // empty if none is loaded
	index    int64  // of chunk
}

// Open returns a reader of a file, or NotFound unless d describes a whole blob of the owner.
func Open(ctx context.Context, f *fabric.Fabric, o Owner, d Descriptor) (*Reader, error) {
	v := f.View()
	defer func() { _ = v.Close() }()
	b, err := loadWhole(v, o, d)
	if err != nil {
		return nil, err
	}
	return &Reader{ctx: ctx, fabric: f, blob: b}, nil
}

// ReadAll returns the bytes of a file as a view or transaction has it.
func ReadAll(v *fabric.View, o Owner, d Descriptor) ([]byte, error) {
	b, err := loadWhole(v, o, d)
	if err != nil {
		return nil, err
	}
	data := make([]byte, 0, d.Size)
	for i := int64(0); i < d.Chunks() && err == nil; i++ {
		data, err = b.appendChunk(data, v, i)
	}
	return data, err
}

// ReadChunk returns one chunk of a file.
func ReadChunk(v *fabric.View, o Owner, d Descriptor, index int64) ([]byte, error) {
	b, err := loadWhole(v, o, d)
	if err != nil || index >= d.Chunks() {
		return nil, err
	}
	return b.appendChunk(nil, v, index)
}

// appendChunk decodes a chunk straight from the store. After an error it returns nil.
func (b *storedBlob) appendChunk(dst []byte, v *fabric.View, index int64) (out []byte, err error) {
	if c, ok := v.Collection(b.chunks); ok {
		raw := v.Ground()
		_, err = raw.Unnoted.View(raw.Keys.Document(nil, c.Number, blob.ChunkKey(b.key, index)), func(record []byte) (err error) {
			if !codec.RecordHidden(record) {
				out, err = blob.AppendChunk(dst, codec.RecordText(record))
			}
			return err
		})
	}
	if err != nil {
		return nil, fmt.Errorf("reading chunk %d of %s: %w", index, b.File.ID, err)
	}
	if len(out)-len(dst) != b.File.ChunkSize(index) {
		return nil, failure(fabric.NotFound, "the file was removed or replaced while it was read")
	}
	return out, nil
}

// peek returns the bytes from the position to the end of its chunk.
func (r *Reader) peek() (_ []byte, err error) {
	if r.position >= r.blob.File.Size {
		return nil, io.EOF
	}
	if index := r.position / ChunkBytes; len(r.chunk) == 0 || index != r.index {
		if r.chunk, err = r.load(r.chunk, index); err != nil {
			return nil, err
		}
		r.index = index
	}
	return r.chunk[r.position%ChunkBytes:], nil
}

// load reads a chunk into a buffer. Several goroutines may call it.
func (r *Reader) load(buffer []byte, index int64) ([]byte, error) {
	if err := r.ctx.Err(); err != nil {
		return nil, err
	}
	v := r.fabric.View()
	defer func() { _ = v.Close() }()
	return r.blob.appendChunk(buffer[:0], v, index)
}

// Read implements io.Reader.
func (r *Reader) Read(p []byte) (int, error) {
	rest, err := r.peek()
	n := copy(p, rest)
	r.position += int64(n)
	return n, err
}

// readAhead is how many chunks WriteTo has in progress. Loading one takes longer than sending it.
const readAhead = 3

// loader loads one chunk after another. A new goroutine for each would spend a tenth of the time on growing its stack.
type loader struct {
	indexes chan int64
	done    chan error
	data    []byte
}

func (l *loader) run(r *Reader) {
	for index := range l.indexes {
		var err error
		l.data, err = r.load(l.data, index)
		l.done <- err
	}
}

// WriteTo implements io.WriterTo.
func (r *Reader) WriteTo(w io.Writer) (total int64, err error) {
	var loaders [readAhead]loader
	var running sync.WaitGroup
	defer func() {
		for i := range loaders {
			if loaders[i].indexes != nil {
				close(loaders[i].indexes)
			}
		}
		running.Wait() // the fabric may close when the request has ended
	}()
	for next := r.position / ChunkBytes; r.position < r.blob.File.Size && err == nil; {
		current := r.position / ChunkBytes
		for ; next < min(current+readAhead, r.blob.File.Chunks()); next++ {
			l := &loaders[next%readAhead]
			if l.indexes == nil {
				l.indexes, l.done = make(chan int64, 1), make(chan error, 1)
				running.Go(func() { l.run(r) })
			}
			l.indexes <- next
		}
		l, n := &loaders[current%readAhead], 0
		if err = <-l.done; err == nil {
			n, err = w.Write(l.data[r.position%ChunkBytes:])
		}
		r.position, total = r.position+int64(n), total+int64(n)
	}
	return total, err
}

// Seek implements io.Seeker.
func (r *Reader) Seek(offset int64, whence int) (int64, error) {
	switch whence {
	case io.SeekCurrent:
		offset += r.position
	case io.SeekEnd:
		offset += r.blob.File.Size
	}
	if offset < 0 {
		return r.position, errors.New("the position is before the start of the file")
	}
	r.position = offset
	return offset, nil
}

// Close releases the buffer.
func (r *Reader) Close() error {
	r.chunk = nil
	return nil
}
