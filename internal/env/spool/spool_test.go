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
