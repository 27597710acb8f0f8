package pebble_test

import (
	"errors"
	"os"
	"path"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// newBackup returns a disk whose folder "store" is a backup of the store that withTableAndLog creates.
func newBackup(t *testing.T, options func(disk.FS) pebble.Options) disk.FS {
	t.Helper()
	source := disk.Memory()
	db := withTableAndLog(t, options(source))
	defer mustClose(t, db)
	if err := db.Backup(t.Context(), "copy"); err != nil {
		t.Fatal(err)
	}
	return cloneOf(t, source, "copy")
}

// removeNewest removes the last file that matches a pattern, and returns its name.
func removeNewest(t *testing.T, f disk.FS, pattern string) string {
	t.Helper()
	name := newestFile(t, f, pattern)
	if err := f.Remove(name); err != nil {
		t.Fatal(err)
	}
	return path.Base(name)
}

// CleanFile records the lengths of the WAL and the manifest. A backup without it is refused, because a truncated WAL would go unnoticed.
func TestBackupNeedsItsCleanFile(t *testing.T) {
	t.Parallel()
	forPlainAndEncrypted(t, func(t *testing.T, options func(disk.FS) pebble.Options) {
		source := newBackup(t, options)
		for name, change := range map[string]func([]byte) []byte{
			"whole":   func(b []byte) []byte { return b },
			"half":    func(b []byte) []byte { return b[:len(b)/2] },
			"emptied": func([]byte) []byte { return nil },
		} {
			f := cloneOf(t, source, "store")
			removeNewest(t, f, pebble.CleanFile)
			editNewestFile(t, f, "*.log", change)
			if r := verify(t, options(f)); !errors.Is(r.Err(), pebble.ErrLogDamaged) || r.Damage[0].File != pebble.CleanFile {
				t.Errorf("%s log: verified %+v", name, r)
			}
			wantCorruptOnOpen(t, name+" log", options(f))
			if name != "half" {
				continue
			}
			if _, err := pebble.DiscardDamagedLog("store", options(f)); err != nil {
				t.Fatal(err)
			}
			db := open(t, "store", options(f))
			prefix(t, db, 20, 39) // the first 20 to 39 batches must have survived
			mustClose(t, db)
		}
		db := open(t, "store", options(source))
		defer mustClose(t, db)
		if r := verify(t, options(crashCopy(t, source))); r.Err() != nil {
			t.Errorf("a store that began as a backup needs no %s after a crash: %v", pebble.CleanFile, r.Err())
		}
	})
}

func TestTornTailOfABackup(t *testing.T) {
	t.Parallel()
	f := newBackup(t, small)
	editNewestFile(t, f, "*.log", func(b []byte) []byte { return append(b, b[:40]...) })
	if r := verify(t, small(f)); !errors.Is(r.Err(), pebble.ErrLogDamaged) {
		t.Errorf("verified %+v", r)
	}

	// Imitate a backup by an earlier version, which could copy the WAL in the middle of a write and left it so. Those versions
	// parse the format file with Atoi.
	removeNewest(t, f, pebble.CleanFile)
	editNewestFile(t, f, pebble.FormatFile, func(b []byte) []byte {
		version, err := strconv.Atoi(strings.TrimSuffix(string(b), "\n"))
		if err != nil || version != pebble.FormatVersion {
			t.Errorf("earlier versions cannot read the format %q", b)
		}
		return []byte(strconv.Itoa(version) + "\n")
	})
	if r := verify(t, small(f)); r.Err() != nil || len(r.Tails) != 1 {
		t.Errorf("a backup of an earlier version: verified %+v", r)
	}
	db := open(t, "store", small(f))
	prefix(t, db, 40, 40)
	mustClose(t, db)
}

func TestMissingFileIsNamed(t *testing.T) {
	t.Parallel()
	source := newBackup(t, small)
	for _, pattern := range []string{"*.sst", "*.log", "MANIFEST-*", "marker.format-version.*", "marker.manifest.*"} {
		f := cloneOf(t, source, "store")
		name := removeNewest(t, f, pattern)
		namesMissingFile := func(err error) bool {
			var damage pebble.Damage
			return errors.As(err, &damage) && strings.HasPrefix(name, damage.File) && strings.HasSuffix(damage.Error(), "is missing")
		}
		if r := verify(t, small(f)); !namesMissingFile(r.Err()) {
			t.Errorf("without %s: verified %+v", name, r)
		}
		db, err := pebble.Open("store", small(f))
		if err == nil {
			mustClose(t, db)
		}
		if !namesMissingFile(err) {
			t.Errorf("without %s: opening gives %v", name, err)
		}
	}
}

func TestReadErrorNamesTheDamagedTable(t *testing.T) {
	t.Parallel()
	f := newBackup(t, small)
	name := path.Base(newestFile(t, f, "*.sst"))
	editNewestFile(t, f, name, flipAt(110))
	db := open(t, "store", small(f))
	defer mustClose(t, db)
	if _, _, err := db.Get(key(1)); !errors.Is(err, kv.ErrCorrupt) || !strings.Contains(err.Error(), name) || strings.Contains(err.Error(), "\n") {
		t.Errorf("reading gives %q", err)
	}
}

// blockedFlushFS is a disk that blocks the creation of the first sstable until release is closed.
type blockedFlushFS struct {
	disk.FS
	once           sync.Once
	began, release chan struct{}
}

func (f *blockedFlushFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasSuffix(name, ".sst") {
		f.once.Do(func() { close(f.began); <-f.release })
	}
	return f.FS.Create(name, c)
}

// In a backup taken during a flush, the writes being flushed exist only in an older WAL file, so damage to that file must be detected.
func TestBackupNeedsItsEarlierLogs(t *testing.T) {
	t.Parallel()
	source := &blockedFlushFS{FS: disk.Memory(), began: make(chan struct{}), release: make(chan struct{})}
	db := open(t, "store", small(source))
	defer mustClose(t, db)
	putSmallBatches(t, db, 0, 20)
	flushed := make(chan error)
	go func() { flushed <- db.Compact(key(0), key(20)) }()
	<-source.began
	putSmallBatches(t, db, 20, 40)
	err := db.Backup(t.Context(), "copy")
	close(source.release)
	if err := errors.Join(err, <-flushed); err != nil {
		t.Fatal(err)
	}
	const earlier = "000002.log"
	missing, short := cloneOf(t, source, "copy"), cloneOf(t, source, "copy")
	removeNewest(t, missing, earlier)
	editNewestFile(t, short, earlier, func([]byte) []byte { return nil })
	for name, f := range map[string]disk.FS{"missing": missing, "emptied": short} {
		if r := verify(t, small(f)); len(r.Damage) != 1 || r.Damage[0].File != earlier {
			t.Errorf("%s: verified %+v", name, r)
		}
		wantCorruptOnOpen(t, name, small(f))
	}
	restored := open(t, "copy", small(source))
	prefix(t, restored, 40, 40)
	mustClose(t, restored)
}

func TestStoreDiesWhenItsFolderIsRemoved(t *testing.T) {
	t.Parallel()
	for _, flushes := range []int{0, 3} { // after a few flushes the store recycles its WAL files
		dir := t.TempDir()
		db, err := pebble.Open(dir, pebble.Options{})
		if err != nil {
			t.Fatal(err)
		}
		write := func() error {
			b := db.NewBatch()
			b.Set([]byte("key"), []byte("value"))
			pending, err := db.Apply(b)
			if err != nil {
				return err
			}
			return errors.Join(pending.Wait(), db.Compact([]byte("a"), []byte("z")))
		}
		for range flushes {
			if err := write(); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.Rename(dir, t.TempDir()+"/moved"); err != nil {
			t.Fatal(err)
		}
		_ = write() // goes to the open WAL file; the flush then needs a new one
		if err := write(); !errors.Is(err, kv.ErrSync) || !errors.Is(err, os.ErrNotExist) {
			t.Errorf("after %d flushes: got %v, want a dead store", flushes, err)
		}
		_ = db.Close()
	}
}
