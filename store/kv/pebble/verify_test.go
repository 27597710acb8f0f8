package pebble_test

import (
	"errors"
	"io/fs"
	"path"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

func verify(t *testing.T, o pebble.Options) pebble.Report {
	t.Helper()
	r, err := pebble.Verify(t.Context(), "store", o, nil)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestTornRecordIsDiscardedAndReported(t *testing.T) {
	t.Parallel()
	forPlainAndEncrypted(t, func(t *testing.T, options func(disk.FS) pebble.Options) {
		source := disk.Memory()
		running := withTableAndLog(t, options(source))
		defer mustClose(t, running)
		for _, c := range []struct {
			pattern string
			change  func([]byte) []byte
			batches int
		}{
			{"*.log", func(b []byte) []byte { return b[:len(b)-5] }, 39},
			{"*.log", flipAt(-5), 39},
			{"MANIFEST-*", func(b []byte) []byte { return append(b, 1, 2, 3) }, 40},
		} {
			f := crashCopy(t, source)
			name := path.Base(newestFile(t, f, c.pattern))
			editNewestFile(t, f, c.pattern, c.change)
			r := verify(t, options(f))
			db := open(t, "store", options(f))
			prefix(t, db, c.batches, c.batches) // exactly the first c.batches batches must be present
			if got := db.Discarded(); len(got) != 1 || got[0].File != name || got[0].Records != 0 || !slices.Equal(got, r.Tails) || r.Clean || r.Err() != nil {
				t.Errorf("%s: discarded %v, verified %+v", name, got, r)
			}
			mustClose(t, db)
		}
	})
}

// WAL files are recycled, so stale records follow the current ones. They must not be reported as a discarded tail.
func TestIntactStoreDiscardsNothing(t *testing.T) {
	t.Parallel()
	forPlainAndEncrypted(t, func(t *testing.T, options func(disk.FS) pebble.Options) {
		source := disk.Memory()
		running := open(t, "store", options(source))
		defer mustClose(t, running)
		for round := range 6 {
			count := 300 - 50*round
			putSmallBatches(t, running, 0, count)
			for i, f := range []disk.FS{crashCopy(t, source), source} {
				dir := "store"
				if i == 1 {
					dir = string(key(round))
					if err := running.Backup(t.Context(), dir); err != nil {
						t.Fatal(err)
					}
				}
				db := open(t, dir, options(f))
				if prefix(t, db, 300, 300); len(db.Discarded()) > 0 {
					t.Errorf("round %d, %s: discarded %v", round, dir, db.Discarded())
				}
				mustClose(t, db)
			}
			if err := running.Compact(key(0), key(300)); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// CleanFile records file lengths at a clean shutdown. A stale one must not make the store look damaged.
func TestCleanFileOfAnEarlierStopIsIgnored(t *testing.T) {
	t.Parallel()
	f := disk.Memory()
	mustClose(t, withTableAndLog(t, small(f)))
	earlier, err := disk.ReadFile(f, "store/"+pebble.CleanFile, 1<<10)
	if err != nil {
		t.Fatal(err)
	}
	mustClose(t, open(t, "store", small(f)))
	editNewestFile(t, f, pebble.CleanFile, func([]byte) []byte { return earlier }) // as left by an older version, which does not update this file
	db := open(t, "store", small(f))
	prefix(t, db, 40, 40)
	mustClose(t, db)
}

func TestDiscardDamagedLogKeepsEarlierWrites(t *testing.T) {
	t.Parallel()
	forPlainAndEncrypted(t, func(t *testing.T, options func(disk.FS) pebble.Options) {
		f := disk.Memory()
		mustClose(t, withTableAndLog(t, options(f)))
		editNewestFile(t, f, "*.log", flipAt(-200)) // the second last batch
		if r := verify(t, options(f)); !errors.Is(r.Err(), pebble.ErrLogDamaged) {
			t.Fatalf("verified %+v", r)
		}
		if tail, err := pebble.DiscardDamagedLog("store", options(f)); err != nil || tail.Records != 1 {
			t.Fatalf("discarded %v, %v", tail, err)
		}
		db := open(t, "store", options(f))
		prefix(t, db, 38, 38)
		mustClose(t, db)
	})
}

func TestVerifyFindsDamageAnywhereInATable(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it repeats one run for many points of failure")
	forPlainAndEncrypted(t, func(t *testing.T, options func(disk.FS) pebble.Options) {
		f := disk.Memory()
		db := withTableAndLog(t, options(f))
		if _, err := pebble.Verify(t.Context(), "store", options(f), nil); !errors.Is(err, kv.ErrLocked) {
			t.Errorf("verifying an open store: %v", err)
		}
		mustClose(t, db)
		if r := verify(t, options(f)); r.Err() != nil || !r.Clean || r.Tables != 1 || len(r.Tails) > 0 {
			t.Fatalf("verified %+v", r)
		}
		name := newestFile(t, f, "*.sst")
		info, err := f.Stat(name)
		if err != nil {
			t.Fatal(err)
		}
		for offset := 0; offset < int(info.Size()); offset += 59 {
			editNewestFile(t, f, "*.sst", flipAt(offset))
			if r := verify(t, options(f)); len(r.Damage) != 1 || r.Damage[0].File != path.Base(name) {
				t.Errorf("byte %d of %d: verified %+v", offset, info.Size(), r)
			}
			editNewestFile(t, f, "*.sst", flipAt(offset))
		}
		if err := f.Remove(name); err != nil {
			t.Fatal(err)
		}
		if r := verify(t, options(f)); !errors.Is(r.Err(), fs.ErrNotExist) {
			t.Errorf("without the table: verified %+v", r)
		}
	})
}

func TestReadsAndScrubReportDamagedTables(t *testing.T) {
	t.Parallel()
	forPlainAndEncrypted(t, func(t *testing.T, options func(disk.FS) pebble.Options) {
		f := disk.Memory()
		mustClose(t, withTableAndLog(t, options(f)))
		name := path.Base(newestFile(t, f, "*.sst"))
		editNewestFile(t, f, name, flipAt(110))
		for how, find := range map[string]func(*pebble.DB) bool{
			"read":  func(db *pebble.DB) bool { _, _, err := db.Get(key(1)); return errors.Is(err, kv.ErrCorrupt) },
			"scrub": func(db *pebble.DB) bool { return db.Scrub(t.Context()) == nil },
		} {
			o, reported := options(f), make(chan pebble.Damage, 1)
			o.OnDamage = func(d pebble.Damage) { reported <- d }
			db := open(t, "store", o)
			if !find(db) || !slices.Equal(db.Damaged(), []string{name}) {
				t.Fatalf("%s: damaged files are %v, want %s", how, db.Damaged(), name)
			}
			if d := <-reported; d.File != name {
				t.Errorf("%s reports %v", how, d)
			}
			mustClose(t, db)
		}
	})
}

func TestBackupRefusesALogThatIsDamagedOnDisk(t *testing.T) {
	t.Parallel()
	f := disk.Memory()
	db := withTableAndLog(t, small(f))
	defer mustClose(t, db)
	log, err := f.OpenReadWrite(newestFile(t, f, "*.log"), "")
	if err == nil {
		_, err = log.WriteAt([]byte("oops"), 500)
		err = errors.Join(err, log.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := db.Backup(t.Context(), "copy"); !errors.Is(err, pebble.ErrLogDamaged) {
		t.Errorf("backup: %v", err)
	}
	if exists, _ := disk.Exists(f, "copy"); exists {
		t.Error("the damaged backup was left behind")
	}
}
