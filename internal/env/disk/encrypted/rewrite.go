package encrypted

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/internal/env/disk"
)

// Each encrypted file's header names, by number, the data key that protects it; 0 stands for a plain-text file. The key ring (f.ring)
// holds the data keys of one folder. After a key rotation, existing files still depend on old keys. To retire those, the caller lists
// the files with Stale, re-encrypts each with Rewrite, and then calls DropUnusedKeys.

// rewriteSuffix marks the temporary file of a Rewrite.
const rewriteSuffix = ".rewritten"

// StaleFile is a file whose encryption does not match the current keys.
type StaleFile struct {
	Name string // with its folder
	Size int64
}

// Stale lists the files of the folder that include accepts and that must be rewritten. It removes the temporary files of an
// interrupted Rewrite.
func (f *FS) Stale(include func(name string) bool) ([]StaleFile, error) {
	var out []StaleFile
	err := eachFile(f.FS, f.ring.dir, func(name string, keyNumber uint32, size int64) error {
		if strings.HasSuffix(name, rewriteSuffix) {
			return f.Remove(name)
		}
		// A file that is being written may have no header yet and so appear to be plain text, but it will get a current
		// key.
		if size > 0 && include(f.PathBase(name)) && !f.ring.isCurrent(keyNumber) && !f.hasWriter(name) {
			out = append(out, StaleFile{name, size})
		}
		return nil
	})
	return out, err
}

// eachFile visits the files of a folder, with the number of their data key.
func eachFile(underlying disk.FS, dir string, visit func(name string, keyNumber uint32, size int64) error) error {
	names, err := underlying.List(dir)
	if err != nil {
		return err
	}
	for _, base := range names {
		name := underlying.PathJoin(dir, base)
		info, err := underlying.Stat(name)
		var keyNumber uint32
		if err == nil && !info.IsDir() && info.Size() >= headerBytes {
			keyNumber, err = keyNumberOf(underlying, name)
		}
		if errors.Is(err, fs.ErrNotExist) || err == nil && info.IsDir() {
			continue
		}
		if err == nil {
			err = visit(name, keyNumber, info.Size())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Rewrite replaces a file with a copy that is encrypted as the current keys require. The file must have no writer. Open
// readers continue with the copy. A file that is removed during the rewrite stays removed.
func (f *FS) Rewrite(ctx context.Context, name string) error {
	err := f.copyTo(ctx, name, name+rewriteSuffix)
	var readers []*reader
	if err == nil {
		readers, err = f.replaceFile(name)
	}
	if err != nil {
		_ = f.Remove(name + rewriteSuffix) // it may not exist
	}
	for i := 0; err == nil && i < len(readers); i++ {
		err = f.reopen(readers[i], name)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("re-encrypting %s: %w", name, err)
	}
	return disk.SyncDir(f.FS, f.PathDir(name))
}

func (f *FS) copyTo(ctx context.Context, name, to string) error {
	in, err := f.Open(name, vfs.SequentialReadsOption)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	out, err := f.create(to, name, "selvedge-encryption")
	if err != nil {
		return err
	}
	if _, err = io.CopyBuffer(struct{ io.Writer }{out}, contextReader{ctx, in}, make([]byte, 256<<10)); err == nil {
		err = out.Sync()
	}
	return errors.Join(err, out.Close())
}

// contextReader fails reads once its context is done.
type contextReader struct {
	ctx context.Context
	in  io.Reader
}

func (d contextReader) Read(p []byte) (int, error) {
	if err := d.ctx.Err(); err != nil {
		return 0, err
	}
	return d.in.Read(p)
}

// replaceFile renames the copy over the original, and returns the original's open readers.
func (f *FS) replaceFile(name string) ([]*reader, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, err := f.FS.Stat(name); err != nil {
		return nil, err // removed during the rewrite
	}
	if err := f.FS.Rename(name+rewriteSuffix, name); err != nil {
		return nil, err
	}
	var readers []*reader
	for r := range f.mu.reading[name] {
		readers = append(readers, r)
	}
	return readers, nil
}

// reopen switches a reader to the file that now has its name. The space of the old file is freed when its last reader
// has switched.
func (f *FS) reopen(r *reader, name string) error {
	underlying, err := f.FS.Open(name)
	if err != nil {
		return err
	}
	c, err := f.cipherOf(underlying)
	if err != nil {
		return errors.Join(err, underlying.Close())
	}
	return r.swap(underlying, c)
}

// IsAllPlaintext reports whether all files in dir are plain text. dir is the ring's folder or a copy of it.
func (f *FS) IsAllPlaintext(dir string) (bool, error) {
	plain := true
	err := eachFile(f.FS, dir, func(_ string, keyNumber uint32, _ int64) error {
		plain = plain && keyNumber == 0
		return nil
	})
	return plain, err
}

// DropUnusedKeys deletes from the key ring the data keys that no file of the folder needs: rotated keys, and those of removed
// groups. A group is a set of files that share a key, such as the SSTables of one fabric.
func (f *FS) DropUnusedKeys() error {
	needed, err := f.keysInUse()
	if err != nil || !f.ring.markUnusedAsOld(needed) {
		return err
	}
	// A new file may have chosen a key without having written it to its header yet. Wait for such files, and scan again.
	f.ring.waitForHeaders()
	if needed, err = f.keysInUse(); err != nil {
		return err
	}
	if err := disk.SyncDir(f.FS, f.ring.dir); err != nil { // a crash must not bring back a file whose key is dropped
		return err
	}
	return f.ring.dropOldKeys(needed)
}

// keysInUse returns the numbers of the data keys that files use.
func (f *FS) keysInUse() (map[uint32]bool, error) {
	out := map[uint32]bool{}
	return out, eachFile(f.FS, f.ring.dir, func(_ string, keyNumber uint32, _ int64) error {
		out[keyNumber] = true
		return nil
	})
}
