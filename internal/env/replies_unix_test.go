//go:build unix

package env

import (
	"bytes"
	"errors"
	"io"
	"os"
	"testing"
	"time"
)

// TestReplies checks the reader of a pipe: a timeout while it is empty, more data than its buffer holds, and EOF.
func TestReplies(t *testing.T) {
	t.Parallel()
	from, to, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	r, err := RepliesOf(from)
	if err != nil {
		t.Fatal(err)
	}
	r.Timeout = time.Millisecond
	if _, err := r.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a silent pipe: %v", err)
	}
	r.Timeout = 0
	want := bytes.Repeat([]byte("0123456789"), 100_000)
	written := make(chan error, 1)
	go func() {
		_, err := to.Write(want)
		written <- errors.Join(err, to.Close())
	}()
	if got, err := io.ReadAll(r); errors.Join(err, <-written, r.Close()) != nil || !bytes.Equal(got, want) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
	if _, err := r.Read(make([]byte, 1)); err == nil {
		t.Error("a read after Close succeeded")
	}
}
