package encrypted

import (
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/internal/invariant"
)

// fileCipher encrypts and decrypts the content of one file. nil means plain text.
type fileCipher struct{ block cipher.Block }

func newFileCipher(key []byte) *fileCipher { return &fileCipher{newBlock(key)} }

func fileKeyAEAD(secret, salt []byte) cipher.AEAD {
	aead, err := cipher.NewGCM(newBlock(derive(secret, salt, "selvedge key of a file", keyBytes)))
	invariant.Check(err == nil, "%v", err) // it fails only for other ciphers
	return aead
}

// stream returns the key stream from an offset of the content.
func (c *fileCipher) stream(offset int64) cipher.Stream {
	var counter, skipped [16]byte
	binary.BigEndian.PutUint64(counter[8:], uint64(offset)/16)
	s := cipher.NewCTR(c.block, counter[:])
	if n := offset % 16; n > 0 {
		s.XORKeyStream(skipped[:n], skipped[:n])
	}
	return s
}

// readAt reads from a file and decrypts in place.
func (c *fileCipher) readAt(f io.ReaderAt, p []byte, off int64) (int, error) {
	if c == nil {
		return f.ReadAt(p, off)
	}
	if off < 0 {
		return 0, errors.New("negative offset")
	}
	n, err := f.ReadAt(p, off+headerBytes)
	if n > 0 {
		c.stream(off).XORKeyStream(p[:n], p[:n])
	}
	return n, err
}

// contentOffset is where the content begins.
func (c *fileCipher) contentOffset() int64 {
	if c == nil {
		return 0
	}
	return headerBytes
}

// sizedInfo reports the size of the content, without the header.
type sizedInfo struct {
	vfs.FileInfo
	size int64
}

func (i sizedInfo) Size() int64 { return i.size }

func (c *fileCipher) info(i vfs.FileInfo, err error) (vfs.FileInfo, error) {
	if err != nil || c == nil {
		return i, err
	}
	return sizedInfo{i, max(i.Size()-headerBytes, 0)}, nil
}

// writer is a new file, which is written sequentially. Its header holds the file's own key, sealed (encrypted and
// authenticated) with the data key of the file's group, such as the tables of one fabric. A file without content gets no
// header.
type writer struct {
	vfs.File
	fs            *FS
	name          string // the final name
	currentName   string // differs from name during a Rewrite
	key           []byte
	contentCipher *fileCipher
	stream        cipher.Stream
	size          int64
	hasHeader     bool // a header was written
	sealed        bool // the header is final
	writeErr      error
}

func newWriter(fs *FS, f vfs.File, name string) *writer {
	w := &writer{File: f, fs: fs, name: name, key: random(keyBytes)}
	w.contentCipher = newFileCipher(w.key)
	w.stream = w.contentCipher.stream(0)
	return w
}

// Write implements vfs.File, which allows it to change p.
func (w *writer) Write(p []byte) (int, error) {
	if w.writeErr != nil {
		return 0, fmt.Errorf("after a failed write: %w", w.writeErr)
	}
	if len(p) == 0 {
		return 0, nil
	}
	if w.size == 0 {
		if w.writeErr = w.writeHeader(); w.writeErr != nil {
			return 0, w.writeErr
		}
	}
	w.stream.XORKeyStream(p, p)
	n, err := w.File.Write(p)
	if w.size += int64(n); err == nil && n < len(p) {
		err = io.ErrShortWrite
	}
	w.writeErr = err
	return n, err
}

// writeHeader writes the header, or reserves its space until the file's group is known.
func (w *writer) writeHeader() error {
	var h header
	if w.fs.groupOf == nil || !w.fs.hasGroup(w.name) {
		w.fs.ring.sealing.RLock()
		defer w.fs.ring.sealing.RUnlock()
		var err error
		if h, err = w.fs.ring.sealFileKey(w.key, ""); err != nil {
			return err
		}
		w.sealed = true
	}
	_, err := w.File.Write(h[:])
	return err
}

// writeDeferredHeader writes the header for which writeHeader only reserved space. If the file is synced before it is complete,
// its group is still unknown, so the next sync tries again.
func (w *writer) writeDeferredHeader() error {
	if w.sealed || w.size == 0 {
		return nil
	}
	group, err := w.fs.groupOf(w.content(), w.size)
	complete := err == nil
	if !complete && w.hasHeader {
		return nil
	}
	w.fs.ring.sealing.RLock()
	defer w.fs.ring.sealing.RUnlock()
	h, err := w.fs.ring.sealFileKey(w.key, group)
	if err != nil {
		return err
	}
	_, err = w.File.WriteAt(h[:], 0)
	w.hasHeader, w.sealed = err == nil, err == nil && complete
	return err
}

// content returns a reader of the plain text written so far.
func (w *writer) content() io.ReaderAt { return decryptingReader{w.File, w.contentCipher} }

type decryptingReader struct {
	f io.ReaderAt
	c *fileCipher
}

func (d decryptingReader) ReadAt(p []byte, off int64) (int, error) { return d.c.readAt(d.f, p, off) }

// WriteAt implements vfs.File. It always fails, because it would reuse a part of the key stream.
func (w *writer) WriteAt([]byte, int64) (int, error) {
	return 0, fmt.Errorf("write at an offset of %s: %w", w.name, vfs.ErrUnsupported)
}

// Read implements vfs.File. It always fails: the store never reads a file sequentially while writing it.
func (w *writer) Read([]byte) (int, error) {
	return 0, fmt.Errorf("read of %s while it is written: %w", w.name, vfs.ErrUnsupported)
}

// ReadAt implements vfs.File.
func (w *writer) ReadAt(p []byte, off int64) (int, error) {
	return w.contentCipher.readAt(w.File, p, off)
}

// Sync implements vfs.File.
func (w *writer) Sync() error {
	if err := w.writeDeferredHeader(); err != nil {
		return err
	}
	return w.File.Sync()
}

// SyncData implements vfs.File.
func (w *writer) SyncData() error {
	if err := w.writeDeferredHeader(); err != nil {
		return err
	}
	return w.File.SyncData()
}

// SyncTo implements vfs.File. It does not guarantee durability, so the header may be written later.
func (w *writer) SyncTo(length int64) (bool, error) { return w.File.SyncTo(length + headerBytes) }

// Preallocate implements vfs.File.
func (w *writer) Preallocate(offset, length int64) error {
	return w.File.Preallocate(offset+headerBytes, length)
}

// Close implements vfs.File. It writes a deferred header, without which the file would be read as plain text.
func (w *writer) Close() error {
	defer w.fs.untrackWriter(w)
	if w.writeErr != nil {
		return w.File.Close()
	}
	return errors.Join(w.writeDeferredHeader(), w.File.Close())
}

// Stat implements vfs.File.
func (w *writer) Stat() (vfs.FileInfo, error) { return w.contentCipher.info(w.File.Stat()) }

// reader is a file that is open for reading, encrypted or not. Rewrite can replace the underlying file.
type reader struct {
	fs            *FS
	name          string
	mu            sync.RWMutex
	underlying    vfs.File
	contentCipher *fileCipher
	closed        bool
	offset        int64 // of Read
}

func (r *reader) ReadAt(p []byte, off int64) (int, error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.contentCipher.readAt(r.underlying, p, off)
}

func (r *reader) Read(p []byte) (int, error) {
	n, err := r.ReadAt(p, r.offset)
	if r.offset += int64(n); n > 0 && err == io.EOF {
		err = nil
	}
	return n, err
}

func (r *reader) Prefetch(offset, length int64) error {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.underlying.Prefetch(offset+r.contentCipher.contentOffset(), length)
}

func (r *reader) Stat() (vfs.FileInfo, error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.contentCipher.info(r.underlying.Stat())
}

// swap replaces the underlying file and closes the old one.
func (r *reader) swap(underlying vfs.File, c *fileCipher) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return underlying.Close()
	}
	old := r.underlying
	r.underlying, r.contentCipher = underlying, c
	return old.Close()
}

func (r *reader) Close() error {
	r.fs.untrackReader(r)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	return r.underlying.Close()
}

func (r *reader) unsupported(what string) error {
	return fmt.Errorf("%s %s, which was opened for reading: %w", what, r.name, vfs.ErrUnsupported)
}

func (r *reader) Write([]byte) (int, error)          { return 0, r.unsupported("write to") }
func (r *reader) WriteAt([]byte, int64) (int, error) { return 0, r.unsupported("write to") }
func (r *reader) Preallocate(_, _ int64) error       { return r.unsupported("make room in") }
func (r *reader) Sync() error                        { return nil }
func (r *reader) SyncData() error                    { return nil }
func (r *reader) SyncTo(int64) (bool, error)         { return false, nil }

// Fd implements vfs.File. There is no stable descriptor, because the underlying file may be replaced.
func (r *reader) Fd() uintptr { return vfs.InvalidFd }
