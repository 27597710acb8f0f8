package encrypted_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/env/disk/encrypted"
)

const dir = "data"

func keysOf(t *testing.T, text string) *encrypted.Keys {
	t.Helper()
	k, err := encrypted.ParseKeys(text)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// createFS creates an encrypted folder with a new key ring. The ring holds the files' data keys, wrapped by the given master keys.
func createFS(t *testing.T, raw disk.FS, keys string) *encrypted.FS {
	t.Helper()
	if err := raw.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	ring := encrypted.NewRing(raw, dir, keysOf(t, keys))
	if err := ring.Save(); err != nil {
		t.Fatal(err)
	}
	return encrypted.New(raw, ring)
}

// reopenFS opens a folder that already has a key ring.
func reopenFS(t *testing.T, raw disk.FS, keys string) *encrypted.FS {
	t.Helper()
	ring, saved, err := encrypted.LoadRing(raw, dir, keysOf(t, keys))
	if err == nil && !saved {
		err = ring.Save()
	}
	if err != nil {
		t.Fatal(err)
	}
	return encrypted.New(raw, ring)
}

func write(t *testing.T, f disk.FS, name string, pieces ...[]byte) {
	t.Helper()
	file, err := f.Create(name, "test")
	for _, p := range pieces {
		if err == nil {
			_, err = file.Write(bytes.Clone(p))
		}
	}
	if err == nil {
		err = file.Sync()
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := file.Close(); err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, f disk.FS, name string) []byte {
	t.Helper()
	data, err := disk.ReadFile(f, name, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// TestFilesReadAsWritten writes pieces of random sizes and reads at random offsets.
func TestFilesReadAsWritten(t *testing.T) {
	t.Parallel()
	raw := disk.Memory()
	f := createFS(t, raw, encrypted.NewKey())
	r := rand.New(rand.NewPCG(1, 2))
	for round := range 20 {
		var want []byte
		var pieces [][]byte
		for range r.IntN(10) {
			p := make([]byte, r.IntN(100<<(round%8)))
			for i := range p {
				p[i] = byte(r.Uint32())
			}
			pieces, want = append(pieces, p), append(want, p...)
		}
		write(t, f, dir+"/x", pieces...)
		if got := read(t, f, dir+"/x"); !bytes.Equal(got, want) {
			t.Fatalf("round %d: %d bytes are not the %d that were written", round, len(got), len(want))
		}
		if info, err := f.Stat(dir + "/x"); err != nil || info.Size() != int64(len(want)) {
			t.Errorf("size of %d bytes: %v %v", len(want), info, err)
		}
		if len(want) > 16 && bytes.Contains(read(t, raw, dir+"/x"), want[:16]) {
			t.Error("the disk has plain text")
		}
		file, err := f.Open(dir + "/x")
		if err != nil {
			t.Fatal(err)
		}
		for range 20 {
			p, off := make([]byte, r.IntN(200)), r.IntN(len(want)+10)
			n, err := file.ReadAt(p, int64(off))
			rest := want[min(off, len(want)):]
			if !bytes.Equal(p[:n], rest[:min(len(p), len(rest))]) || (n < len(p)) != (err == io.EOF) {
				t.Errorf("%d bytes at %d of %d: %d, %v", len(p), off, len(want), n, err)
			}
		}
		if err := file.Close(); err != nil {
			t.Error(err)
		}
	}
}

// TestNoKeyStreamTwice checks that no key stream is reused. Rewriting a file with the same plaintext never repeats a ciphertext
// block, and writes in place are refused.
func TestNoKeyStreamTwice(t *testing.T) {
	t.Parallel()
	raw := disk.Memory()
	f := createFS(t, raw, encrypted.NewKey())
	text, seen := bytes.Repeat([]byte("the same text. "), 20), map[string]bool{}
	for i := range 50 {
		if i%2 == 1 {
			file, err := f.ReuseForWrite(dir+"/x", dir+"/x", "test")
			if err != nil {
				t.Fatal(err)
			}
			if _, err := file.Write(bytes.Clone(text)); err != nil {
				t.Fatal(err)
			}
			if err := file.Close(); err != nil {
				t.Fatal(err)
			}
		} else {
			write(t, f, dir+"/x", text)
		}
		data := read(t, raw, dir+"/x")
		for at := len(data) - len(text); at+16 <= len(data); at += 16 {
			if seen[string(data[at:at+16])] {
				t.Fatal("a block is on disk twice")
			}
			seen[string(data[at:at+16])] = true
		}
	}
	if _, err := f.OpenReadWrite(dir+"/x", "test"); !errors.Is(err, vfs.ErrUnsupported) {
		t.Errorf("opening a file to write into it: %v", err)
	}
	file, err := f.Create(dir+"/y", "test")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := file.WriteAt([]byte("x"), 0); !errors.Is(err, vfs.ErrUnsupported) {
		t.Errorf("writing at an offset: %v", err)
	}
}

// After a failed write, all later writes to the file fail: the bytes may be on disk, so their part of the key stream is used up.
func TestWriteErrorIsSticky(t *testing.T) {
	t.Parallel()
	faults := disk.NewFault(disk.Memory())
	f := createFS(t, faults, encrypted.NewKey())
	file, err := f.Create(dir+"/x", "test")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := file.Write([]byte("one")); err != nil {
		t.Fatal(err)
	}
	failure := errors.New("no")
	faults.FailOnce(faults.Count(), failure)
	for range 2 {
		if _, err := file.Write([]byte("two")); !errors.Is(err, failure) {
			t.Errorf("a write after a failed one: %v", err)
		}
	}
}

// TestRotation rotates the master key. Old files stay readable without the old key, and their data keys are dropped once the files are rewritten.
func TestRotation(t *testing.T) {
	t.Parallel()
	raw, first, second := disk.Memory(), encrypted.NewKey(), encrypted.NewKey()
	write(t, createFS(t, raw, first), dir+"/old.sst", []byte("an old text"))
	if _, _, err := encrypted.LoadRing(raw, dir, keysOf(t, second)); !errors.Is(err, encrypted.ErrKey) {
		t.Errorf("another key: %v", err)
	}
	reopenFS(t, raw, second+"\n"+first)
	f := reopenFS(t, raw, second) // the old key is not needed any more
	write(t, f, dir+"/new.sst", []byte("a new text"))
	reading, err := f.Open(dir + "/old.sst")
	if err != nil {
		t.Fatal(err)
	}
	defer reading.Close()
	stale, err := f.Stale(func(name string) bool { return name != encrypted.RingFile })
	if err != nil || len(stale) != 1 || stale[0].Name != dir+"/old.sst" {
		t.Fatalf("to be rewritten: %v %v", stale, err)
	}
	keys := bytes.Count(read(t, raw, dir+"/"+encrypted.RingFile), []byte("sealed"))
	before := read(t, raw, dir+"/old.sst")
	if err := f.Rewrite(context.Background(), stale[0].Name); err != nil {
		t.Fatal(err)
	}
	if err := f.DropUnusedKeys(); err != nil {
		t.Fatal(err)
	}
	if now := bytes.Count(read(t, raw, dir+"/"+encrypted.RingFile), []byte("sealed")); keys != 2 || now != 1 {
		t.Errorf("%d data keys, and %d without the old ones", keys, now)
	}
	if text, err := io.ReadAll(reading); err != nil || string(text) != "an old text" {
		t.Errorf("a reader that was opened before the rewrite: %q %v", text, err)
	}
	if got := read(t, f, dir+"/old.sst"); string(got) != "an old text" {
		t.Errorf("after rewriting: %q", got)
	}
	write(t, raw, dir+"/stolen.sst", before)
	if _, err := f.Open(dir + "/stolen.sst"); !errors.Is(err, encrypted.ErrKey) {
		t.Errorf("a file whose data key is gone: %v", err)
	}
}

// Rewrite must not recreate a file that was removed.
func TestRewriteSkipsRemovedFile(t *testing.T) {
	t.Parallel()
	raw := disk.Memory()
	f := createFS(t, raw, encrypted.NewKey())
	write(t, raw, dir+"/x.sst", []byte("plain"))
	if err := f.Remove(dir + "/x.sst"); err != nil {
		t.Fatal(err)
	}
	if err := f.Rewrite(context.Background(), dir+"/x.sst"); err != nil {
		t.Error(err)
	}
	if names, err := raw.List(dir); err != nil || strings.Join(names, " ") != encrypted.RingFile {
		t.Errorf("there are %v, %v", names, err)
	}
}

// A table has no encryption header until it is complete. It must not be mistaken for a plaintext file and rewritten.
func TestUnfinishedFileIsNotRewritten(t *testing.T) {
	t.Parallel()
	f := createFS(t, disk.Memory(), encrypted.NewKey())
	all := func(string) bool { return true }
	f.SetGrouping(all, func(io.ReaderAt, int64) (string, error) { return "a", nil })
	file, err := f.Create(dir+"/x", "test")
	if err != nil {
		t.Fatal(err)
	}
	text := bytes.Repeat([]byte("half of it "), 20)
	for range 2 {
		if _, err := file.Write(bytes.Clone(text)); err != nil {
			t.Fatal(err)
		}
		stale, err := f.Stale(func(name string) bool { return name == "x" })
		if err != nil || len(stale) > 0 {
			t.Errorf("to be rewritten while it is written: %v %v", stale, err)
		}
		for _, s := range stale {
			if err := f.Rewrite(t.Context(), s.Name); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := errors.Join(file.Sync(), file.Close()); err != nil {
		t.Fatal(err)
	}
	if got := read(t, f, dir+"/x"); !bytes.Equal(got, append(bytes.Clone(text), text...)) {
		t.Errorf("%d bytes of %d are left, and begin with %.20q", len(got), 2*len(text), got)
	}
}

// A group is a set of files that share data keys, which Forget destroys. A file that is added to a forgotten group stays
// readable when another group is forgotten.
func TestForgottenGroupGetsANewKey(t *testing.T) {
	t.Parallel()
	raw := disk.Memory()
	if err := raw.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	ring := encrypted.NewRing(raw, dir, keysOf(t, encrypted.NewKey()))
	f := encrypted.New(raw, ring)
	f.SetGrouping(func(string) bool { return true }, func(content io.ReaderAt, _ int64) (string, error) {
		first := make([]byte, 1)
		_, err := content.ReadAt(first, 0)
		return string(first), err
	})
	write(t, f, dir+"/1", []byte("a1"))
	write(t, f, dir+"/2", []byte("b2"))
	if err := ring.Forget("a"); err != nil {
		t.Fatal(err)
	}
	write(t, f, dir+"/3", []byte("a3"))
	if err := ring.Forget("b"); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"1", "2"} {
		if _, err := f.Open(dir + "/" + name); !errors.Is(err, encrypted.ErrKey) {
			t.Errorf("file %s of a group that was forgotten: %v", name, err)
		}
	}
	if got := string(read(t, f, dir+"/3")); got != "a3" || strings.Join(ring.Groups(), " ") != "a" {
		t.Errorf("a later file has %q, and these groups have keys: %v", got, ring.Groups())
	}
}

func TestParseKeys(t *testing.T) {
	t.Parallel()
	a, b := encrypted.NewKey(), encrypted.NewKey()
	for text, want := range map[string]int{a: 1, a + "\n" + b + "\n": 2, a + "," + b: 2, "# now\n" + a + "\n\n# before\n" + b: 2, "none\n" + a: 1} {
		if k, err := encrypted.ParseKeys(text); err != nil || len(k.Names()) != want || k.Plain() != strings.HasPrefix(text, "none") {
			t.Errorf("%q: %v %v", text, k, err)
		}
	}
	for _, text := range []string{"", "none", "# " + a, a[:40], a + " none", "password", a + "x"} {
		_, err := encrypted.ParseKeys(text)
		if err == nil || strings.Contains(err.Error(), a[:10]) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// TestDamagedHeader flips a bit in each byte of a file's header. A read must either fail or treat the file as unencrypted.
func TestDamagedHeader(t *testing.T) {
	t.Parallel()
	raw := disk.Memory()
	f := createFS(t, raw, encrypted.NewKey())
	write(t, f, dir+"/x", []byte("text"))
	whole := read(t, raw, dir+"/x")
	for i := range len(whole) - len("text") {
		damaged := bytes.Clone(whole)
		damaged[i] ^= 1
		write(t, raw, dir+"/x", damaged)
		data, err := disk.ReadFile(f, dir+"/x", 1000)
		if err == nil && !bytes.Equal(data, damaged) {
			t.Errorf("byte %d: %q", i, data)
		}
	}
}

func TestCloseWritesDeferredHeader(t *testing.T) {
	t.Parallel()
	f := createFS(t, disk.Memory(), encrypted.NewKey())
	f.SetGrouping(func(string) bool { return true }, func(io.ReaderAt, int64) (string, error) { return "a", nil })
	file, err := f.Create(dir+"/x", "test")
	if err != nil {
		t.Fatal(err)
	}
	_, err = file.Write([]byte("not synced"))
	if err = errors.Join(err, file.Close()); err != nil {
		t.Fatal(err)
	}
	if got := string(read(t, f, dir+"/x")); got != "not synced" {
		t.Errorf("the file has %.20q", got)
	}
}

// failingStat is a file system whose Stat always fails.
type failingStat struct{ disk.FS }

func (failingStat) Stat(string) (vfs.FileInfo, error) { return nil, io.ErrNoProgress }

func TestOpenReadWriteKeepsFileIfStatFails(t *testing.T) {
	t.Parallel()
	f := createFS(t, failingStat{disk.Memory()}, encrypted.NewKey())
	write(t, f, dir+"/x", []byte("kept"))
	_, err := f.OpenReadWrite(dir+"/x", "test")
	if got := string(read(t, f, dir+"/x")); got != "kept" || !errors.Is(err, io.ErrNoProgress) {
		t.Errorf("the file has %q after error %v", got, err)
	}
}
