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
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/kvtest"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

const marker = "the-marker-that-nobody-may-read"

// putMarked writes one large batch for each i in [from, to), with the marker in its key and value.
func putMarked(t *testing.T, db kv.DB, from, to int) {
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

// expectMarkedKeys checks that db holds exactly want keys, all written by putMarked.
func expectMarkedKeys(t *testing.T, db kv.DB, want int) {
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

// plaintextFiles lists the files in dir that contain the marker unencrypted.
func plaintextFiles(t *testing.T, f disk.FS, dir string) (out []string) {
	t.Helper()
	names, err := f.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		data, err := disk.ReadFile(f, f.PathJoin(dir, name), 64<<20)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // the store may delete obsolete files meanwhile
			t.Fatal(err)
		}
		if bytes.Contains(data, []byte(marker)) {
			out = append(out, name)
		}
	}
	return out
}

// awaitRewrite waits until the background rewrite of files after a change of encryption keys has finished.
func awaitRewrite(t *testing.T, db *pebble.DB) {
	t.Helper()
	select {
	case <-db.Rewritten():
	case <-time.After(time.Minute):
		t.Fatal("files are still being rewritten")
	}
	if _, left := db.Encryption(); left != 0 {
		t.Errorf("%d bytes remain to be rewritten", left)
	}
}

func mustClose(t *testing.T, db kv.DB) {
	t.Helper()
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestEncryptRotateAndDecrypt encrypts a plaintext store, rotates its key, and decrypts it again. In each list of keys, the
// first one encrypts, and "none" stands for plaintext. The store's format version is 5 without encryption and 6 with it.
func TestEncryptRotateAndDecrypt(t *testing.T) {
	t.Parallel()
	f, other := disk.Memory(), encrypted.NewKey()
	db := open(t, "store", small(f))
	putMarked(t, db, 0, 20)
	mustClose(t, db)
	if len(plaintextFiles(t, f, "store")) == 0 {
		t.Fatal("the marker is not found even in a plaintext store, so the test proves nothing")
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
		putMarked(t, db, 20+i, 21+i)
		awaitRewrite(t, db)
		if got := plaintextFiles(t, f, "store"); step.format == "6" && len(got) > 0 {
			t.Errorf("step %d: the marker is in %v", i, got)
		}
		expectMarkedKeys(t, db, 21+i)
		if err := db.Checkpoint("copy" + step.format + fmt.Sprint(i)); err != nil {
			t.Fatal(err)
		}
		mustClose(t, db)
		if format() != step.format {
			t.Errorf("step %d: format %s", i, format())
		}
	}
	for _, dir := range []string{"store", "copy53"} { // a checkpoint of the decrypted store needs no key either
		db = open(t, dir, small(f))
		expectMarkedKeys(t, db, 24)
		mustClose(t, db)
	}
}

func TestOpenUpgradesOlderFormatVersions(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		options   pebble.Options
		was, want string
	}{{small(disk.Memory()), "3\n", "5\n"}, {locked(disk.Memory()), "4\n", "6\n"}} {
		db, name := open(t, "store", c.options), "store/"+pebble.FormatFile
		putMarked(t, db, 0, 2)
		mustClose(t, db)
		if err := disk.WriteAtomic(c.options.FS, name, []byte(c.was)); err != nil {
			t.Fatal(err)
		}
		db = open(t, "store", c.options)
		expectMarkedKeys(t, db, 2)
		mustClose(t, db)
		if text, err := disk.ReadFile(c.options.FS, name, 10); err != nil || string(text) != c.want {
			t.Errorf("format %q became %q, %v", c.was, text, err)
		}
	}
}

func TestWrongKey(t *testing.T) {
	t.Parallel()
	f := disk.Memory()
	db := open(t, "store", locked(f)) // locked returns options that encrypt with testKey
	putMarked(t, db, 0, 2)
	if err := db.Checkpoint("copy"); err != nil {
		t.Fatal(err)
	}
	mustClose(t, db)
	for _, dir := range []string{"store", "copy"} {
		for name, o := range map[string]pebble.Options{"no key": small(f), "another key": keyed(f, encrypted.NewKey())} {
			if _, err := pebble.Open(dir, o); !errors.Is(err, kv.ErrKey) {
				t.Errorf("%s with %s: %v", dir, name, err)
			}
		}
		db := open(t, dir, locked(f))
		expectMarkedKeys(t, db, 2)
		mustClose(t, db)
		if got := plaintextFiles(t, f, dir); len(got) > 0 {
			t.Errorf("%s: the marker is in %v", dir, got)
		}
	}
}

// TestCrashWhileOpening fails the disk at each operation in turn while a plaintext store with WAL files is opened, with and
// without a first encryption key. After unsynced data is dropped, the store must reopen with all its keys.
func TestCrashWhileOpening(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it repeats one run for many points of failure")
	for name, options := range map[string]func(disk.FS) pebble.Options{"plain": small, "encrypted": locked} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source := disk.Memory()
			db := open(t, "store", small(source))
			putMarked(t, db, 0, 10)
			mustClose(t, db)
			k := int64(0)
			for crashDuringOpen(t, source, k, options) {
				k++
			}
			if k < 30 {
				t.Errorf("%d operations failed: too few for a meaningful test", k)
			}
		})
	}
}

// crashDuringOpen opens a copy of source on a disk that fails from operation k on, crashes it, and checks recovery. It reports
// whether the fault was reached.
func crashDuringOpen(t *testing.T, source disk.FS, k int64, options func(disk.FS) pebble.Options) (hit bool) {
	t.Helper()
	crashable := vfs.NewCrashableMem()
	if ok, err := vfs.Clone(source, crashable, "store", "store", vfs.CloneSync); err != nil || !ok {
		t.Fatalf("clone: %v %v", ok, err)
	}
	if err := disk.SyncDir(crashable, "/"); err != nil {
		t.Fatal(err)
	}
	faults := disk.NewFault(crashable)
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
	crashed := crashable.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: int(k%2) * 50, RNG: rand.New(rand.NewPCG(uint64(k), 1))})
	again := open(t, "store", options(crashed))
	expectMarkedKeys(t, again, 10)
	awaitRewrite(t, again)
	mustClose(t, again)
	if got := plaintextFiles(t, crashed, "store"); o.Keys != nil && len(got) > 0 {
		t.Errorf("fault %d: the marker is in %v", k, got)
	}
	return faults.Failed() > 0
}

// TestCrashWhileRotating fails the disk at successive operations during a key rotation, and then drops unsynced data. If Open
// had succeeded, the new key alone must reopen the store; otherwise both keys must. No data may be lost.
func TestCrashWhileRotating(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it repeats one run for many points of failure")
	source, other := disk.Memory(), encrypted.NewKey()
	db := open(t, "store", locked(source))
	putMarked(t, db, 0, 10)
	mustClose(t, db)
	opened := 0
	for k, hit := int64(0), true; hit; k += 2 {
		crashable := vfs.NewCrashableMem()
		if ok, err := vfs.Clone(source, crashable, "store", "store", vfs.CloneSync); err != nil || !ok {
			t.Fatalf("clone: %v %v", ok, err)
		}
		if err := disk.SyncDir(crashable, "/"); err != nil {
			t.Fatal(err)
		}
		faults := disk.NewFault(crashable)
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
		crashed := crashable.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: int(k/2%2) * 50, RNG: rand.New(rand.NewPCG(uint64(k), 1))})
		again, err := pebble.Open("store", keyed(crashed, keys))
		if err != nil {
			t.Fatalf("fault %d, opened %d times: %v", k, opened, err)
		}
		expectMarkedKeys(t, again, 10)
		awaitRewrite(t, again)
		mustClose(t, again)
		hit = faults.Failed() > 0
	}
	if opened < 5 {
		t.Errorf("opened %d times: too few for a meaningful test", opened)
	}
}

// TestForget checks crypto-shredding. Forget removes a group (a key range with its own data key) and drops that key from the
// key ring, so that earlier copies of the group's tables become unreadable.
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
		mustClose(t, db)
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
	unreadable, readable := 0, 0
	for name, text := range copies {
		if err := disk.WriteAtomic(f, "store/copy-"+name, text); err != nil {
			t.Fatal(err)
		}
		if file, err := encrypted.New(f, ring).Open("store/copy-" + name); errors.Is(err, encrypted.ErrKey) {
			unreadable++
		} else if err != nil || file.Close() != nil {
			t.Errorf("%s: %v", name, err)
		} else {
			readable++
		}
	}
	if unreadable == 0 || readable == 0 {
		t.Errorf("%d tables cannot be read and %d can, want some of each", unreadable, readable)
	}
}
