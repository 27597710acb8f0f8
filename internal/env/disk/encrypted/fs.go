package encrypted

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/internal/env/disk"
)

// FS encrypts the files that it creates, and reads both encrypted and plain files.
type FS struct {
	disk.FS
	ring *Ring
	// A group is a set of files that share a data key, such as the tables of one fabric. hasGroup reports whether a file belongs to
	// a group. groupOf finds the group, and fails while the file is incomplete. Both are nil if there are no groups.
	hasGroup func(name string) bool
	groupOf  func(content io.ReaderAt, size int64) (string, error)
	mu       struct {
		sync.Mutex
		reading map[string]map[*reader]bool
		writing map[string]*writer // by current name
	}
}

// New returns a view of a file system with the data keys of one folder.
func New(underlying disk.FS, ring *Ring) *FS {
	f := &FS{FS: underlying, ring: ring}
	f.mu.reading, f.mu.writing = map[string]map[*reader]bool{}, map[string]*writer{}
	return f
}

// SetGrouping assigns data keys by group of files. It must be called before the file system is used.
func (f *FS) SetGrouping(grouped func(name string) bool, groupOf func(content io.ReaderAt, size int64) (string, error)) {
	f.hasGroup, f.groupOf = grouped, groupOf
}

// Plaintext reports whether new files are written in plain text, which is how a folder is decrypted.
func (f *FS) Plaintext() bool { return f.ring.locationKeys.plain }

// Create implements vfs.FS.
func (f *FS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return f.create(name, name, c)
}

// create creates a file that will be renamed to final once it is complete.
func (f *FS) create(name, final string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f.trackRename(name, "")
	file, err := f.FS.Create(name, c)
	if err != nil || f.ring.locationKeys.plain {
		return file, err
	}
	w := newWriter(f, file, final)
	w.currentName = name
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.writing[name] = w
	return w, nil
}

// untrackWriter records that a file is no longer being written.
func (f *FS) untrackWriter(w *writer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.writing[w.currentName] == w {
		delete(f.mu.writing, w.currentName)
	}
}

func (f *FS) hasWriter(name string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.writing[name] != nil
}

// ReuseForWrite implements vfs.FS. It creates a new file, because new content needs a new key.
func (f *FS) ReuseForWrite(oldname, newname string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := f.Remove(oldname); err != nil {
		return nil, err
	}
	return f.Create(newname, c)
}

// OpenReadWrite implements vfs.FS. It supports only files that do not exist yet.
func (f *FS) OpenReadWrite(name string, c vfs.DiskWriteCategory, _ ...vfs.OpenOption) (vfs.File, error) {
	exists, err := disk.Exists(f.FS, name)
	if err != nil {
		return nil, err
	}
	if !exists {
		return f.Create(name, c)
	}
	return nil, fmt.Errorf("writing to %s, which exists: %w", name, vfs.ErrUnsupported)
}

// Open implements vfs.FS.
func (f *FS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.Open(name, o...)
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	if err == nil && info.IsDir() {
		return file, nil
	}
	var c *fileCipher
	if err == nil {
		c, err = f.cipherOf(file)
	}
	if err != nil {
		return nil, errors.Join(&fs.PathError{Op: "open", Path: name, Err: err}, file.Close())
	}
	r := &reader{fs: f, name: name, underlying: file, contentCipher: c}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.reading[name] == nil {
		f.mu.reading[name] = map[*reader]bool{}
	}
	f.mu.reading[name][r] = true
	return r, nil
}

func readHeader(file io.ReaderAt) (h header, encrypted bool, err error) {
	n, err := file.ReadAt(h[:], 0)
	if err != nil && err != io.EOF {
		return h, false, err
	}
	return h, isHeader(h[:n]), nil
}

func (f *FS) cipherOf(file io.ReaderAt) (*fileCipher, error) {
	h, encrypted, err := readHeader(file)
	if err != nil || !encrypted {
		return nil, err
	}
	key, err := f.ring.openFileKey(&h)
	if err != nil {
		return nil, err
	}
	return newFileCipher(key), nil
}

// Stat implements vfs.FS.
func (f *FS) Stat(name string) (vfs.FileInfo, error) {
	info, err := f.FS.Stat(name)
	if err != nil || info.IsDir() || info.Size() < headerBytes {
		return info, err
	}
	number, err := keyNumberOf(f.FS, name)
	if err != nil || number == 0 {
		return info, err
	}
	return sizedInfo{info, info.Size() - headerBytes}, nil
}

// IsEncrypted reports whether a file is encrypted. It needs no key.
func IsEncrypted(underlying disk.FS, name string) (bool, error) {
	number, err := keyNumberOf(underlying, name)
	return number != 0, err
}

// keyNumberOf returns the number of the data key of a file, 0 for plain text.
func keyNumberOf(underlying disk.FS, name string) (uint32, error) {
	file, err := underlying.Open(name)
	if err != nil {
		return 0, err
	}
	h, encrypted, err := readHeader(file)
	if err = errors.Join(err, file.Close()); err != nil || !encrypted {
		return 0, err
	}
	return h.number(), nil
}

// untrackReader records that a reader was closed.
func (f *FS) untrackReader(r *reader) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.mu.reading[r.name], r)
	if len(f.mu.reading[r.name]) == 0 {
		delete(f.mu.reading, r.name)
	}
}

// trackRename moves the open readers of a file to its new name, by which Rewrite finds them. to is empty if the file
// was removed.
func (f *FS) trackRename(from, to string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.trackRenameLocked(from, to)
}

func (f *FS) trackRenameLocked(from, to string) {
	delete(f.mu.reading, to)
	if readers := f.mu.reading[from]; to != "" && readers != nil {
		for r := range readers {
			r.name = to
		}
		f.mu.reading[to] = readers
	}
	delete(f.mu.reading, from)
}

// Remove implements vfs.FS.
func (f *FS) Remove(name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.trackRenameLocked(name, "")
	return f.FS.Remove(name)
}

// Rename implements vfs.FS.
func (f *FS) Rename(oldname, newname string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.FS.Rename(oldname, newname); err != nil {
		return err
	}
	f.trackRenameLocked(oldname, newname)
	return nil
}

// Unwrap implements vfs.FS.
func (f *FS) Unwrap() vfs.FS { return f.FS }
