package spool

import (
	"bytes"
	"io"
	"os"
	"testing"
	"testing/iotest"
)

func TestFileIsEncryptedAndRemoved(t *testing.T) {
	t.Parallel()
	dir, want := t.TempDir(), bytes.Repeat([]byte("secret!"), 20)
	f, err := New(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, part := range [][]byte{want[:5], want[5:37], want[37:]} {
		if _, err := f.Write(part); err != nil {
			t.Fatal(err)
		}
	}
	if err := iotest.TestReader(io.NewSectionReader(f, 0, f.Size()), want); err != nil {
		t.Error(err)
	}
	stored := make([]byte, len(want))
	if _, err := f.file.ReadAt(stored, 0); err != nil || bytes.Contains(stored, []byte("secret")) {
		t.Errorf("on disk: %q, %v", stored, err)
	}
	if err := f.Close(); err != nil {
		t.Error(err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
}

func TestLargeFileIsWrittenBackAndFreedInSteps(t *testing.T) {
	t.Parallel()
	f, err := New(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	part, got := bytes.Repeat([]byte("spilled"), 100_000), make([]byte, 700_000)
	for f.Size() < maxDirtyBytes+shrinkStepBytes {
		if _, err := f.Write(part); err != nil || f.size-f.writtenBack >= maxDirtyBytes {
			t.Fatalf("%d of %d bytes are written back: %v", f.writtenBack, f.size, err)
		}
	}
	if _, err := f.ReadAt(got, int64(len(part))); err != nil || !bytes.Equal(got, part) {
		t.Errorf("a part that was written back differs: %v", err)
	}
	f.shrink()
	if info, err := f.file.Stat(); err != nil || info.Size() > shrinkStepBytes {
		t.Errorf("closing would free more than a step: %v, %v", info, err)
	}
}
