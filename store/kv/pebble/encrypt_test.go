package pebble_test

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/env/disk/encrypted"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/kvtest"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

const marker = "the-marker-that-nobody-may-read"

// mark writes batches with the marker in keys and values, more than a memtable holds.
func mark(t *testing.T, db kv.DB, from, to int) {
	t.Helper()
	for i := from; i < to; i++ {
		b := db.NewBatch()
		b.Set(fmt.Appendf(nil, "%s%04d", marker, i), append([]byte(marker), bulk...))
		p, err := db.Apply(b)
		if err == nil {
			err = p.Wait()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func marked(t *testing.T, db kv.DB, want int) {
	t.Helper()
	it, err := db.Scan(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for it.Next() {
		if !bytes.HasPrefix(it.Value(), []byte(marker+"0123")) {
			t.Fatalf("%s has %.40q", it.Key(), it.Value())
		}
		n++
	}
	if err := it.Close(); err != nil || n != want {
		t.Errorf("%d of %d keys are there, %v", n, want, err)
	}
}

// legible lists the files of a folder with the marker in plain text.
func legible(t *testing.T, f disk.FS, dir string) (out []string) {
	t.Helper()
	names, err := f.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		data, err := disk.ReadFile(f, f.PathJoin(dir, name), 64<<20)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // the store removes what it does not need any more
			t.Fatal(err)
		}
		if bytes.Contains(data, []byte(marker)) {
			out = append(out, name)
		}
	}
	return out
}

// settled waits until nothing is left to be rewritten.
func settled(t *testing.T, db *pebble.DB) {
	t.Helper()
	select {
	case <-db.Rewritten():
	case <-time.After(time.Minute):
		t.Fatal("files are still being rewritten")
	}
	if _, left := db.Encryption(); left != 0 {
		t.Errorf("%d bytes are left", left)
	}
}

func shut(t *testing.T, db kv.DB) {
	t.Helper()
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestFirstKeyAndBack takes a store from plain text to a key, to another key, and back to plain text.
func TestFirstKeyAndBack(t *testing.T) {
	t.Parallel()
	f, other := disk.Memory(), encrypted.NewKey()
	db := open(t, "store", small(f))
	mark(t, db, 0, 20)
	shut(t, db)
	if len(legible(t, f, "store")) == 0 {
		t.Fatal("the marker is not in a plain store: the test sees nothing")
	}
	format := func() string {
		text, err := disk.ReadFile(f, "store/"+pebble.FormatFile, 10)
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(string(text))
	}
	for i, step := range []struct{ keys, format string }{{testKey, "6"}, {other + "\n" + testKey, "6"}, {other, "6"}, {"none\n" + other, "5"}} {
		db = open(t, "store", keyed(f, step.keys))
		mark(t, db, 20+i, 21+i)
		settled(t, db)
		if got := legible(t, f, "store"); step.format == "6" && len(got) > 0 {
			t.Errorf("step %d: the marker is in %v", i, got)
		}
		marked(t, db, 21+i)
		if err := db.Checkpoint("copy" + step.format + fmt.Sprint(i)); err != nil {
			t.Fatal(err)
		}
		shut(t, db)
		if format() != step.format {
			t.Errorf("step %d: format %s", i, format())
		}
	}
	for _, dir := range []string{"store", "copy53"} { // a copy in plain text wants no key either
		db = open(t, dir, small(f))
		marked(t, db, 24)
		shut(t, db)
	}
}

func TestEarlierFormatsAreRaised(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		options   pebble.Options
		was, want string
	}{{small(disk.Memory()), "3\n", "5\n"}, {locked(disk.Memory()), "4\n", "6\n"}} {
		db, name := open(t, "store", c.options), "store/"+pebble.FormatFile
		mark(t, db, 0, 2)
		shut(t, db)
		if err := disk.WriteAtomic(c.options.FS, name, []byte(c.was)); err != nil {
			t.Fatal(err)
		}
		db = open(t, "store", c.options)
		marked(t, db, 2)
		shut(t, db)
		if text, err := disk.ReadFile(c.options.FS, name, 10); err != nil || string(text) != c.want {
			t.Errorf("format %q became %q, %v", c.was, text, err)
		}
	}
}

func TestWrongKey(t *testing.T) {
	t.Parallel()
	f := disk.Memory()
	db := open(t, "store", locked(f))
	mark(t, db, 0, 2)
	if err := db.Checkpoint("copy"); err != nil {
		t.Fatal(err)
	}
	shut(t, db)
	for _, dir := range []string{"store", "copy"} {
		for name, o := range map[string]pebble.Options{"no key": small(f), "another key": keyed(f, encrypted.NewKey())} {
			if _, err := pebble.Open(dir, o); !errors.Is(err, kv.ErrKey) {
				t.Errorf("%s with %s: %v", dir, name, err)
			}
		}
		db := open(t, dir, locked(f))
		marked(t, db, 2)
		shut(t, db)
		if got := legible(t, f, dir); len(got) > 0 {
			t.Errorf("%s: the marker is in %v", dir, got)
		}
	}
}

// TestCrashWhileOpening fails the disk from each of its operations on while a plain store with logs is opened, with its first key
// as well, and then loses what was not synced: the store opens and has everything.
func TestCrashWhileOpening(t *testing.T) {
	t.Parallel()
	for name, options := range map[string]func(disk.FS) pebble.Options{"plain": small, "encrypted": locked} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source := disk.Memory()
			db := open(t, "store", small(source))
			mark(t, db, 0, 10)
			shut(t, db)
			k := int64(0)
			for openRun(t, source, k, options) {
				k++
			}
			if k < 30 {
				t.Errorf("%d operations failed: the test saw too little", k)
			}
		})
	}
}

func openRun(t *testing.T, source disk.FS, k int64, options func(disk.FS) pebble.Options) (hit bool) {
	t.Helper()
	below := vfs.NewCrashableMem()
	if ok, err := vfs.Clone(source, below, "store", "store", vfs.CloneSync); err != nil || !ok {
		t.Fatalf("clone: %v %v", ok, err)
	}
	if err := disk.SyncDir(below, "/"); err != nil {
		t.Fatal(err)
	}
	faults := disk.NewFault(below)
	faults.FailFrom(k, syscall.EIO)
	o, warned := options(faults), make(chan struct{}, 100)
	o.OnWarning = func(error) { warned <- struct{}{} }
	if db, err := pebble.Open("store", o); err == nil {
		select {
		case <-db.Rewritten():
		case <-warned:
		}
		_ = db.Close() // on a disk that may be broken
	}
	crashed := below.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: int(k%2) * 50, RNG: rand.New(rand.NewPCG(uint64(k), 1))})
	again := open(t, "store", options(crashed))
	marked(t, again, 10)
	settled(t, again)
	shut(t, again)
	if got := legible(t, crashed, "store"); o.Keys != nil && len(got) > 0 {
		t.Errorf("fault %d: the marker is in %v", k, got)
	}
	return faults.Failed() > 0
}

// TestCrashWhileRotating fails the disk from each of its operations on while a store gets another key, and then loses what was not
// synced. When it had opened, the new key alone opens it, else both do; and everything is there.
func TestCrashWhileRotating(t *testing.T) {
	t.Parallel()
	source, other := disk.Memory(), encrypted.NewKey()
	db := open(t, "store", locked(source))
	mark(t, db, 0, 10)
	shut(t, db)
	opened := 0
	for k, hit := int64(0), true; hit; k += 2 {
		below := vfs.NewCrashableMem()
		if ok, err := vfs.Clone(source, below, "store", "store", vfs.CloneSync); err != nil || !ok {
			t.Fatalf("clone: %v %v", ok, err)
		}
		if err := disk.SyncDir(below, "/"); err != nil {
			t.Fatal(err)
		}
		faults := disk.NewFault(below)
		faults.FailFrom(k, syscall.EIO)
		o, warned, keys := keyed(faults, other+"\n"+testKey), make(chan struct{}, 100), other+"\n"+testKey
		o.OnWarning = func(error) { warned <- struct{}{} }
		if db, err := pebble.Open("store", o); err == nil {
			select {
			case <-db.Rewritten():
			case <-warned:
			}
			_ = db.Close() // on a disk that may be broken
			keys = other
			opened++
		}
		crashed := below.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: int(k/2%2) * 50, RNG: rand.New(rand.NewPCG(uint64(k), 1))})
		again, err := pebble.Open("store", keyed(crashed, keys))
		if err != nil {
			t.Fatalf("fault %d, opened %d times: %v", k, opened, err)
		}
		marked(t, again, 10)
		settled(t, again)
		shut(t, again)
		hit = faults.Failed() > 0
	}
	if opened < 5 {
		t.Errorf("opened %d times: the test saw too little", opened)
	}
}

// TestForget removes a group from the store and its data key from the ring: a copy of its tables that was made before says nothing.
func TestForget(t *testing.T) {
	t.Parallel()
	f := disk.Memory()
	db := open(t, "store", locked(f))
	fill := func(group string) {
		for i := range 8 {
			b := db.NewBatch()
			b.Set(fmt.Appendf(nil, "%s%04d", group, i), bulk)
			if _, err := db.Apply(b); err != nil {
				t.Fatal(err)
			}
		}
	}
	fill("a")
	fill("b")
	if err := db.Compact([]byte("a"), []byte("c")); err != nil {
		t.Fatal(err)
	}
	names, err := f.List("store")
	if err != nil {
		t.Fatal(err)
	}
	copies := map[string][]byte{}
	for _, name := range names {
		if !strings.HasSuffix(name, ".sst") {
			continue
		}
		text, err := disk.ReadFile(f, "store/"+name, 64<<20)
		if err == nil {
			copies[name] = text
		} else if !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
	}
	b := db.NewBatch()
	b.DeleteRange([]byte("a"), []byte("b"))
	if _, err := db.Apply(b); err != nil {
		t.Fatal(err)
	}
	if err := db.Forget([]byte("a"), []byte("b")); err != nil {
		t.Fatal(err)
	}
	for again := range 2 {
		if n := len(strings.Fields(kvtest.Dump(t, db, nil, nil))); n != 8 {
			t.Errorf("%d keys are left of 8", n)
		}
		shut(t, db)
		if again == 0 {
			db = open(t, "store", locked(f))
		}
	}
	keys, err := encrypted.ParseKeys(testKey)
	if err != nil {
		t.Fatal(err)
	}
	ring, _, err := encrypted.LoadRing(f, "store", keys)
	if err != nil {
		t.Fatal(err)
	}
	closed, legible := 0, 0
	for name, text := range copies {
		if err := disk.WriteAtomic(f, "store/copy-"+name, text); err != nil {
			t.Fatal(err)
		}
		if file, err := encrypted.New(f, ring).Open("store/copy-" + name); errors.Is(err, encrypted.ErrKey) {
			closed++
		} else if err != nil || file.Close() != nil {
			t.Errorf("%s: %v", name, err)
		} else {
			legible++
		}
	}
	if closed == 0 || legible == 0 {
		t.Errorf("%d tables cannot be read and %d can, want some of each", closed, legible)
	}
}
