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

// newBackup returns a disk whose folder "store" is a backup of withTableAndLog.
func newBackup(t *testing.T, options func(disk.FS) pebble.Options) disk.FS {
	t.Helper()
	source := disk.Memory()
	db := withTableAndLog(t, options(source))
	defer shut(t, db)
	if err := db.Backup(t.Context(), "copy"); err != nil {
		t.Fatal(err)
	}
	return cloneOf(t, source, "copy")
}

// removeNewest removes the last file that matches a pattern, and returns its name.
func removeNewest(t *testing.T, f disk.FS, pattern string) string {
	t.Helper()
	name := newest(t, f, pattern)
	if err := f.Remove(name); err != nil {
		t.Fatal(err)
	}
	return path.Base(name)
}

func TestBackupNeedsItsCleanFile(t *testing.T) {
	t.Parallel()
	forBothKinds(t, func(t *testing.T, options func(disk.FS) pebble.Options) {
		source := newBackup(t, options)
		for name, change := range map[string]func([]byte) []byte{
			"whole":   func(b []byte) []byte { return b },
			"half":    func(b []byte) []byte { return b[:len(b)/2] },
			"emptied": func([]byte) []byte { return nil },
		} {
			f := cloneOf(t, source, "store")
			removeNewest(t, f, pebble.CleanFile)
			edit(t, f, "*.log", change)
			if r := verify(t, options(f)); !errors.Is(r.Err(), pebble.ErrLogDamaged) || r.Damage[0].File != pebble.CleanFile {
				t.Errorf("%s log: verified %+v", name, r)
			}
			wantRefusal(t, name+" log", options(f))
			if name != "half" {
				continue
			}
			if _, err := pebble.DiscardDamagedLog("store", options(f)); err != nil {
				t.Fatal(err)
			}
			db := open(t, "store", options(f))
			prefix(t, db, 20, 39)
			shut(t, db)
		}
		db := open(t, "store", options(source))
		defer shut(t, db)
		if r := verify(t, options(crashCopy(t, source))); r.Err() != nil {
			t.Errorf("a store that began as a backup needs no %s after a crash: %v", pebble.CleanFile, r.Err())
		}
	})
}

func TestTornTailOfABackup(t *testing.T) {
	t.Parallel()
	f := newBackup(t, small)
	edit(t, f, "*.log", func(b []byte) []byte { return append(b, b[:40]...) })
	if r := verify(t, small(f)); !errors.Is(r.Err(), pebble.ErrLogDamaged) {
		t.Errorf("verified %+v", r)
	}

	// Earlier versions left the log as they had copied it during a write, and read the format file with Atoi.
	removeNewest(t, f, pebble.CleanFile)
	edit(t, f, pebble.FormatFile, func(b []byte) []byte {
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
	shut(t, db)
}

func TestMissingFileIsNamed(t *testing.T) {
	t.Parallel()
	source := newBackup(t, small)
	for _, pattern := range []string{"*.sst", "*.log", "MANIFEST-*", "marker.format-version.*", "marker.manifest.*"} {
		f := cloneOf(t, source, "store")
		name := removeNewest(t, f, pattern)
		names := func(err error) bool {
			var damage pebble.Damage
			return errors.As(err, &damage) && strings.HasPrefix(name, damage.File) && strings.HasSuffix(damage.Error(), "is missing")
		}
		if r := verify(t, small(f)); !names(r.Err()) {
			t.Errorf("without %s: verified %+v", name, r)
		}
		db, err := pebble.Open("store", small(f))
		if err == nil {
			shut(t, db)
		}
		if !names(err) {
			t.Errorf("without %s: opening gives %v", name, err)
		}
	}
}

func TestReadErrorNamesTheDamagedTable(t *testing.T) {
	t.Parallel()
	f := newBackup(t, small)
	name := path.Base(newest(t, f, "*.sst"))
	edit(t, f, name, flipAt(110))
	db := open(t, "store", small(f))
	defer shut(t, db)
	if _, _, err := db.Get(key(1)); !errors.Is(err, kv.ErrCorrupt) || !strings.Contains(err.Error(), name) || strings.Contains(err.Error(), "\n") {
		t.Errorf("reading gives %q", err)
	}
}

// heldFlush is a disk on which the first table waits before it is created.
type heldFlush struct {
	disk.FS
	once           sync.Once
	began, release chan struct{}
}

func (f *heldFlush) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasSuffix(name, ".sst") {
		f.once.Do(func() { close(f.began); <-f.release })
	}
	return f.FS.Create(name, c)
}

// A backup that is made during a flush has the writes of that flush only in an earlier log.
func TestBackupNeedsItsEarlierLogs(t *testing.T) {
	t.Parallel()
	source := &heldFlush{FS: disk.Memory(), began: make(chan struct{}), release: make(chan struct{})}
	db := open(t, "store", small(source))
	defer shut(t, db)
	putBrief(t, db, 0, 20)
	flushed := make(chan error)
	go func() { flushed <- db.Compact(key(0), key(20)) }()
	<-source.began
	putBrief(t, db, 20, 40)
	err := db.Backup(t.Context(), "copy")
	close(source.release)
	if err := errors.Join(err, <-flushed); err != nil {
		t.Fatal(err)
	}
	const earlier = "000002.log"
	missing, short := cloneOf(t, source, "copy"), cloneOf(t, source, "copy")
	removeNewest(t, missing, earlier)
	edit(t, short, earlier, func([]byte) []byte { return nil })
	for name, f := range map[string]disk.FS{"missing": missing, "emptied": short} {
		if r := verify(t, small(f)); len(r.Damage) != 1 || r.Damage[0].File != earlier {
			t.Errorf("%s: verified %+v", name, r)
		}
		wantRefusal(t, name, small(f))
	}
	restored := open(t, "copy", small(source))
	prefix(t, restored, 40, 40)
	shut(t, restored)
}

func TestStoreDiesWhenItsFolderIsRemoved(t *testing.T) {
	t.Parallel()
	for _, flushes := range []int{0, 3} { // after some flushes the store reuses its logs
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
		_ = write() // it goes to the open log, and then asks for the next one
		if err := write(); !errors.Is(err, kv.ErrSync) || !errors.Is(err, os.ErrNotExist) {
			t.Errorf("after %d flushes: got %v, want a dead store", flushes, err)
		}
		_ = db.Close()
	}
}
