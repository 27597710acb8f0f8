package pebble_test

import (
	"errors"
	"io/fs"
	"path"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// forPlainAndEncrypted runs a test with the options of a plaintext store, and with those of an encrypted one.
func forPlainAndEncrypted(t *testing.T, test func(t *testing.T, options func(disk.FS) pebble.Options)) {
	t.Helper()
	for name, options := range map[string]func(disk.FS) pebble.Options{"plain": small, "encrypted": locked} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, options)
		})
	}
}

// putSmallBatches writes key(i) with a short value for each i in [from, to), each in its own synced batch.
func putSmallBatches(t *testing.T, db kv.DB, from, to int) {
	t.Helper()
	for i := from; i < to; i++ {
		b := db.NewBatch()
		b.Set(key(i), brief(i)[900:])
		p, err := db.Apply(b)
		if err == nil {
			err = p.Wait()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// withTableAndLog opens a store with 20 batches in an sstable and 20 in the WAL.
func withTableAndLog(t *testing.T, o pebble.Options) *pebble.DB {
	t.Helper()
	db := open(t, "store", o)
	putSmallBatches(t, db, 0, 20)
	if err := db.Compact(key(0), key(20)); err != nil {
		t.Fatal(err)
	}
	putSmallBatches(t, db, 20, 40)
	return db
}

// cloneOf copies dir of source to the folder "store" of a new in-memory disk.
func cloneOf(t *testing.T, source disk.FS, dir string) disk.FS {
	t.Helper()
	f := disk.Memory()
	if ok, err := vfs.Clone(source, f, dir, "store"); err != nil || !ok {
		t.Fatalf("clone: %v %v", ok, err)
	}
	return f
}

// newestFile returns the path of the last file of the store that matches a pattern.
func newestFile(t *testing.T, f disk.FS, pattern string) string {
	t.Helper()
	names, err := f.List("store")
	names = slices.DeleteFunc(names, func(name string) bool { matches, _ := path.Match(pattern, name); return !matches })
	if err != nil || len(names) == 0 {
		t.Fatalf("no file %s: %v", pattern, err)
	}
	return "store/" + slices.Max(names)
}

// editNewestFile replaces the content of the newest file that matches a pattern.
func editNewestFile(t *testing.T, f disk.FS, pattern string, change func([]byte) []byte) {
	t.Helper()
	name := newestFile(t, f, pattern)
	data, err := disk.ReadFile(f, name, 64<<20)
	if err == nil {
		err = disk.WriteAtomic(f, name, change(data))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// flipAt inverts a byte. A negative offset counts from the end.
func flipAt(offset int) func([]byte) []byte {
	return func(data []byte) []byte {
		data[(offset+len(data))%len(data)] ^= 0xff
		return data
	}
}

func wantCorruptOnOpen(t *testing.T, what string, o pebble.Options) {
	t.Helper()
	db, err := pebble.Open("store", o)
	if err == nil {
		mustClose(t, db)
	}
	if !errors.Is(err, kv.ErrCorrupt) {
		t.Errorf("%s: opening gives %v, want corruption", what, err)
	}
}

func TestDamageAfterCleanStopIsRefused(t *testing.T) {
	t.Parallel()
	forPlainAndEncrypted(t, func(t *testing.T, options func(disk.FS) pebble.Options) {
		source := disk.Memory()
		db := withTableAndLog(t, options(source))
		if err := db.Checkpoint("copy"); err != nil {
			t.Fatal(err)
		}
		mustClose(t, db)
		changes := map[string]func([]byte) []byte{"first byte": flipAt(0), "first record": flipAt(106), "last record": flipAt(-14), "last byte": flipAt(-1),
			"half": func(b []byte) []byte { return b[:len(b)/2] }, "emptied": func([]byte) []byte { return nil }}
		for _, dir := range []string{"store", "copy"} {
			for _, pattern := range []string{"*.log", "MANIFEST-*"} {
				for name, change := range changes {
					f := cloneOf(t, source, dir)
					editNewestFile(t, f, pattern, change)
					wantCorruptOnOpen(t, dir+" "+pattern+" "+name, options(f))
				}
			}
			for _, pattern := range []string{"*.log", "marker.manifest.*"} {
				f := cloneOf(t, source, dir)
				if err := f.Remove(newestFile(t, f, pattern)); err != nil {
					t.Fatal(err)
				}
				wantCorruptOnOpen(t, dir+" without "+pattern, options(f))
			}
			db := open(t, dir, options(source))
			prefix(t, db, 40, 40) // all 40 batches must be present
			mustClose(t, db)
		}
	})
}

func TestDamageOfSyncedRecordsIsRefusedAfterCrash(t *testing.T) {
	t.Parallel()
	forPlainAndEncrypted(t, func(t *testing.T, options func(disk.FS) pebble.Options) {
		source := disk.Memory()
		db := withTableAndLog(t, options(source))
		defer mustClose(t, db)
		for pattern, offset := range map[string]int{"*.log": 110, "MANIFEST-*": 10} {
			f := crashCopy(t, source)
			editNewestFile(t, f, pattern, flipAt(offset))
			wantCorruptOnOpen(t, pattern, options(f))
		}
	})
}

// The last manifest record says that a WAL file was flushed to an sstable. If that record is damaged and the WAL file is
// already deleted, the writes are lost, so Open must fail.
func TestDamagedFlushRecordIsRefusedAfterCrash(t *testing.T) {
	t.Parallel()
	forPlainAndEncrypted(t, func(t *testing.T, options func(disk.FS) pebble.Options) {
		source := disk.Memory()
		db := open(t, "store", options(source))
		putSmallBatches(t, db, 0, 20)
		mustClose(t, db)
		flushed := newestFile(t, source, "*.log")
		db = open(t, "store", options(source))
		defer mustClose(t, db)
		f := crashCopy(t, source)
		if err := f.Remove(flushed); err != nil && !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
		editNewestFile(t, f, "MANIFEST-*", flipAt(-5))
		wantCorruptOnOpen(t, "the last record", options(f))
	})
}

// crashCopy simulates a crash by copying the files of an open, idle store. The store may delete obsolete files meanwhile.
func crashCopy(t *testing.T, source disk.FS) disk.FS {
	t.Helper()
	f := disk.Memory()
	names, err := source.List("store")
	if err = errors.Join(err, f.MkdirAll("store", 0o700)); err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if err := vfs.CopyAcrossFS(source, "store/"+name, f, "store/"+name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
	}
	return f
}
