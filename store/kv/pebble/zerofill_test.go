package pebble_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// zeroFillCommits is enough small commits to make the store fill its WAL with zeros ahead of the writes.
const zeroFillCommits = 420

// withBusyLog opens a store whose second WAL file has many small commits.
func withBusyLog(t *testing.T, o pebble.Options) *pebble.DB {
	t.Helper()
	o.MemtableBytes = 1 << 20
	db := withTableAndLog(t, o)
	putSmallBatches(t, db, 40, zeroFillCommits)
	return db
}

func endsWithZeros(t *testing.T, f disk.FS) bool {
	t.Helper()
	log, err := disk.ReadFile(f, newestFile(t, f, "*.log"), 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	return bytes.HasSuffix(log, make([]byte, 100))
}

// expectCommits opens a store, checks that its first commits are present, and returns the file tails that recovery discarded.
func expectCommits(t *testing.T, o pebble.Options, commits int) (discarded []pebble.Tail) {
	t.Helper()
	db := open(t, "store", o)
	defer db.Close()
	// One scan, because under the race detector Pebble records a stack trace for each read of an sstable.
	it, err := db.Scan(key(0), key(commits))
	if err != nil {
		t.Fatal(err)
	}
	defer it.Close()
	for i := range commits {
		if !it.Next() || !bytes.Equal(it.Key(), key(i)) || !bytes.Equal(it.Value(), brief(i)[900:]) {
			t.Fatalf("commit %d is lost: %v", i, it.Err())
		}
	}
	return db.Discarded()
}

func TestZeroFilledLogReopensWithoutLoss(t *testing.T) {
	t.Parallel()
	forPlainAndEncrypted(t, func(t *testing.T, options func(disk.FS) pebble.Options) {
		f := vfs.NewCrashableMem()
		db := withBusyLog(t, options(f))
		if filled, plain := endsWithZeros(t, f), options(f).Keys == nil; filled != plain {
			t.Errorf("the log ends with zeros: %v, want %v", filled, plain)
		}
		crashed, crashedAgain := f.CrashClone(vfs.CrashCloneCfg{}), f.CrashClone(vfs.CrashCloneCfg{})
		if err := errors.Join(db.Checkpoint("backup"), db.Close()); err != nil {
			t.Fatal(err)
		}
		for name, o := range map[string]pebble.Options{
			"a crash": options(crashed), "a crash, with keys": locked(crashedAgain), "a backup": options(cloneOf(t, f, "backup")), "a stop": options(f),
		} {
			if discarded := expectCommits(t, o, zeroFillCommits); len(discarded) > 0 {
				t.Errorf("after %s, opening discards %v", name, discarded)
			}
		}
	})
}

func TestZeroFilledLogSurvivesTornWrites(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it repeats one run for many points of failure")
	f := vfs.NewCrashableMem()
	db := withBusyLog(t, small(f))
	defer db.Close()
	for i := range 30 {
		b := db.NewBatch()
		b.Set(key(zeroFillCommits+i), bytes.Repeat(brief(i), 9)) // only full blocks are written without a sync
		if err := db.ApplyUnsynced(b); err != nil {
			t.Fatal(err)
		}
		expectCommits(t, small(f.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rand.New(rand.NewPCG(1, uint64(i)))})), zeroFillCommits)
	}
}

func TestZerosOverSyncedRecordsAreDamage(t *testing.T) {
	t.Parallel()
	f := disk.Memory()
	db := withBusyLog(t, small(f))
	defer db.Close()
	crashed := cloneOf(t, f, "store")
	editNewestFile(t, crashed, "*.log", func(log []byte) []byte { clear(log[40<<10 : 44<<10]); return log })
	if _, err := pebble.Open("store", small(crashed)); !errors.Is(err, pebble.ErrLogDamaged) {
		t.Errorf("opening gives %v", err)
	}
}

func TestFirstLogIsNotZeroFilled(t *testing.T) {
	t.Parallel()
	f := disk.Memory()
	db := open(t, "store", pebble.Options{FS: f})
	defer db.Close()
	if putSmallBatches(t, db, 0, zeroFillCommits); endsWithZeros(t, f) {
		t.Error("a log with short headers ends with zeros")
	}
}

// appendOnlyFS is a disk on which appends succeed, but WriteAt, and so zero-filling, fails with ENOSPC.
type appendOnlyFS struct{ disk.FS }

type appendOnlyFile struct{ disk.File }

func (f appendOnlyFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.Create(name, c)
	return appendOnlyFile{file}, err
}

func (appendOnlyFile) WriteAt([]byte, int64) (int, error) { return 0, syscall.ENOSPC }

func TestCommitsSucceedWhenZeroFillRunsOutOfSpace(t *testing.T) {
	t.Parallel()
	f := disk.Memory()
	if err := withBusyLog(t, small(appendOnlyFS{f})).Close(); err != nil {
		t.Fatal(err)
	}
	expectCommits(t, small(f), zeroFillCommits)
}

func TestZeroFilledLogsRotateAndAreReused(t *testing.T) {
	t.Parallel()
	f := vfs.NewCrashableMem()
	db := withBusyLog(t, small(f))
	defer db.Close()
	const step = 1500
	for done := zeroFillCommits + step; done < 12*step; done += step {
		putSmallBatches(t, db, done-step, done)
		expectCommits(t, small(f.CrashClone(vfs.CrashCloneCfg{})), done)
	}
}
