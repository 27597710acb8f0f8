package pebble_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// newFaultyDisk returns a disk with a closed store whose three batches are only in the WAL. Between calls of begin and end,
// each disk operation fails with the error that inject returns, if any.
func newFaultyDisk(t *testing.T, inject func(disk.Op) error) (f *disk.Fault, begin, end func()) {
	t.Helper()
	f = disk.NewFault(disk.Memory())
	var on atomic.Bool
	f.Plan(func(_ int64, op disk.Op) error {
		if !on.Load() {
			return nil
		}
		return inject(op)
	})
	db := open(t, "store", small(f))
	for i := range 3 {
		if err := put(db, i); err != nil {
			t.Fatal(err)
		}
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	return f, func() { on.Store(true) }, func() { on.Store(false) }
}

func needsSpace(op disk.Op) bool {
	return op.Kind == "write" || op.Kind == "create" || op.Kind == "preallocate"
}

// TestOpenOnFullDisk checks that a store opens read-only on a full disk, and accepts writes when it is reopened with free space.
func TestOpenOnFullDisk(t *testing.T) {
	t.Parallel()
	for name, fails := range map[string]func(disk.Op) error{
		"nothing fits": func(op disk.Op) error {
			if needsSpace(op) {
				return syscall.ENOSPC
			}
			return nil
		},
		// The disk fills up during Open, and Pebble keeps retrying with new sstables.
		"tables do not fit": func(op disk.Op) error {
			if needsSpace(op) && strings.HasSuffix(op.Path, ".sst") {
				return syscall.EDQUOT
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, begin, end := newFaultyDisk(t, fails)
			o := small(f)
			o.OnFatal = func(err error) { t.Errorf("OnFatal was called: %v", err) }
			begin()
			for range 2 {
				db := open(t, "store", o)
				if err := db.ReadOnly(); !errors.Is(err, kv.ErrFull) || errors.Is(err, kv.ErrSync) {
					t.Fatalf("the store is read-only because of %v", err)
				}
				if err := put(db, 3); !errors.Is(err, kv.ErrFull) || errors.Is(err, kv.ErrSync) {
					t.Errorf("a batch on a full disk: %v", err)
				}
				if err := db.Checkpoint("copy"); !errors.Is(err, kv.ErrFull) {
					t.Errorf("a checkpoint of a read-only store: %v", err)
				}
				prefix(t, db, 3, 3) // exactly the three batches must be readable
				if err := db.Close(); err != nil {
					t.Fatal(err)
				}
			}
			expectNoTables(t, f)
			end()
			db := open(t, "store", o)
			if err := errors.Join(db.ReadOnly(), db.CheckFreeSpace(), put(db, 3)); err != nil {
				t.Fatalf("after space was freed: %v", err)
			}
			prefix(t, db, 4, 4)
			if err := db.Close(); err != nil {
				t.Error(err)
			}
		})
	}
}

// Open flushes the WAL to several sstables. If only the first one fits on the disk, it must be removed again.
func TestOpenRemovesPartialFlushOnFullDisk(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it repeats one run for many points of failure")
	f := disk.NewFault(disk.Memory())
	o := small(f)
	o.MemtableBytes = 64 << 20
	db := open(t, "store", o)
	const batches = 160 // 64 KiB each; a table holds up to 8 MiB
	for i := range batches {
		if err := put(db, i); err != nil {
			t.Fatal(err)
		}
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	tables := 0
	f.Plan(func(_ int64, op disk.Op) error {
		if op.Kind == "create" && strings.HasSuffix(op.Path, ".sst") {
			tables++
		}
		if tables > 1 && needsSpace(op) {
			return syscall.ENOSPC
		}
		return nil
	})
	db = open(t, "store", o)
	if err := db.ReadOnly(); !errors.Is(err, kv.ErrFull) || tables < 2 {
		t.Fatalf("%d tables were made, and the store is read-only because of %v", tables, err)
	}
	prefix(t, db, batches, batches)
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	expectNoTables(t, f)
	f.Plan(nil)
	db = open(t, "store", o)
	prefix(t, db, batches, batches)
	if err := errors.Join(db.ReadOnly(), db.Close()); err != nil {
		t.Error(err)
	}
}

// expectNoTables checks that neither an sstable nor the file that probes for free space was left on a full disk.
func expectNoTables(t *testing.T, f disk.FS) {
	t.Helper()
	names, err := f.List("store")
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range names {
		if strings.HasSuffix(n, ".sst") || n == "SELVEDGE-ROOM" {
			t.Errorf("%s is left on the full disk", n)
		}
	}
}

// TestOpenOnBrokenDisk checks that Open fails if an sstable cannot be written for a reason other than lack of space.
func TestOpenOnBrokenDisk(t *testing.T) {
	t.Parallel()
	f, begin, end := newFaultyDisk(t, func(op disk.Op) error {
		if op.Kind == "sync" && strings.HasSuffix(op.Path, ".sst") {
			return syscall.EIO
		}
		return nil
	})
	begin()
	if _, err := pebble.Open("store", small(f)); !errors.Is(err, syscall.EIO) || errors.Is(err, kv.ErrSync) {
		t.Errorf("opening where tables cannot be synced: %v", err)
	}
	end()
	db := open(t, "store", small(f))
	prefix(t, db, 3, 3)
	if err := db.Close(); err != nil {
		t.Error(err)
	}
}

// TestCreateFailsCleanlyOnFullDisk checks that creating a store on a full disk fails, and leaves no partial store that blocks a retry.
func TestCreateFailsCleanlyOnFullDisk(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"create", "write"} {
		f := disk.NewFault(disk.Memory())
		f.Plan(func(_ int64, op disk.Op) error {
			if op.Kind == kind {
				return syscall.ENOSPC
			}
			return nil
		})
		if _, err := pebble.Open("store", small(f)); !errors.Is(err, kv.ErrFull) {
			t.Errorf("a new store where %s fails: %v", kind, err)
		}
		f.Plan(nil)
		if err := open(t, "store", small(f)).Close(); err != nil {
			t.Error(err)
		}
	}
}

// nearlyFullFS is a disk with 5 MiB free, or none while the file SELVEDGE-ROOM exists.
type nearlyFullFS struct{ disk.FS }

func (f nearlyFullFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	usage := vfs.DiskUsage{AvailBytes: 5 << 20}
	if _, err := f.Stat("store/SELVEDGE-ROOM"); err == nil {
		usage.AvailBytes = 0
	}
	return usage, nil
}

// SELVEDGE-ROOM is a temporary file that probes for free space. One that a killed process left behind must not make the disk count as full.
func TestOpenRemovesLeftoverSpaceProbe(t *testing.T) {
	t.Parallel()
	f := nearlyFullFS{disk.Memory()}
	if err := open(t, "store", small(f)).Close(); err != nil {
		t.Fatal(err)
	}
	left, err := f.Create("store/SELVEDGE-ROOM", vfs.WriteCategoryUnspecified)
	if err == nil {
		err = left.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	db := open(t, "store", small(f))
	if err := errors.Join(db.ReadOnly(), db.Close()); err != nil {
		t.Error(err)
	}
}

// TestPreallocationIsAHint checks that writes succeed even if there is no space to preallocate the WAL.
func TestPreallocationIsAHint(t *testing.T) {
	t.Parallel()
	f := disk.NewFault(disk.Real())
	f.Plan(func(_ int64, op disk.Op) error {
		if op.Kind == "preallocate" && strings.HasSuffix(op.Path, ".log") {
			return syscall.ENOSPC
		}
		return nil
	})
	db := open(t, t.TempDir(), small(f))
	if err := errors.Join(put(db, 0), db.Close()); err != nil {
		t.Error(err)
	}
	if f.Failed() == 0 {
		t.Error("no log was preallocated")
	}
}

// lockErrorFS is a disk whose Lock always fails with err.
type lockErrorFS struct {
	disk.FS
	err error
}

func (l lockErrorFS) Lock(string) (io.Closer, error) { return nil, l.err }

// TestLockErrors checks that Open distinguishes a lock that is already held from other failures of the lock file.
func TestLockErrors(t *testing.T) {
	t.Parallel()
	openError := func(err error) error { return &os.PathError{Op: "open", Path: "store/LOCK", Err: err} }
	for name, c := range map[string]struct {
		err      error
		held     bool
		wantText string
	}{
		"another process":       {syscall.EAGAIN, true, ""},
		"another process, old":  {syscall.EACCES, true, ""},
		"this process":          {errors.New("lock held by current process"), true, ""},
		"no permission":         {openError(syscall.EACCES), false, "make the user that runs the location its owner"},
		"read-only":             {openError(syscall.EROFS), false, "mount it writable"},
		"no room":               {openError(syscall.ENOSPC), false, "free room"},
		"no quota":              {openError(syscall.EDQUOT), false, "raise the quota"},
		"no folder":             {openError(syscall.ENOENT), false, "make the folder"},
		"network without locks": {syscall.ENOLCK, false, "turn locks on"},
		"no locks at all":       {syscall.EOPNOTSUPP, false, "turn locks on"},
		"broken":                {openError(syscall.EIO), false, "store/LOCK: input/output error"},
	} {
		_, err := pebble.Open("store", small(lockErrorFS{disk.Memory(), c.err}))
		if errors.Is(err, kv.ErrLocked) != c.held || !errors.Is(err, c.err) || !strings.Contains(err.Error(), c.wantText) {
			t.Errorf("%s: %v", name, err)
		}
		if errors.Is(err, kv.ErrFull) != disk.IsFull(c.err) {
			t.Errorf("%s is misclassified with respect to ErrFull: %v", name, err)
		}
	}
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{file, filepath.Join(file, "below")} {
		if _, err := pebble.Open(dir, small(nil)); errors.Is(err, kv.ErrLocked) || !errors.Is(err, syscall.ENOTDIR) || !strings.Contains(err.Error(), "name a folder") {
			t.Errorf("a store in a file: %v", err)
		}
	}
}
