package spill

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"
)

func TestFilesOfASortAreCompressed(t *testing.T) {
	t.Parallel()
	f, err := newSpace(t).create(Sort)
	if err != nil {
		t.Fatal(err)
	}
	random := rand.New(rand.NewPCG(3, 4))
	var want []byte
	for range 40 {
		from := len(want)
		for range random.IntN(1 << random.IntN(13)) {
			want = fmt.Appendf(want, `{"city":"Frankfurt am Main","visits":%d}`, random.IntN(1000))
		}
		if _, err := f.Write(want[from:]); err != nil || f.Size() != int64(len(want)) {
			t.Fatalf("the size is %d, want %d: %v", f.Size(), len(want), err)
		}
	}
	for range 300 {
		at, got := random.IntN(len(want)), make([]byte, random.IntN(1<<random.IntN(18)))
		n, err := f.ReadAt(got, int64(at))
		if !bytes.Equal(got[:n], want[at:min(at+len(got), len(want))]) || errors.Is(err, io.EOF) != (n < len(got)) {
			t.Fatalf("%d of %d bytes at %d differ: %v", n, len(got), at, err)
		}
	}
	c := f.storage.(*compressed)
	if c.storage.Size() > f.Size()/2 {
		t.Errorf("%d bytes take %d on disk", f.Size(), c.storage.Size())
	}
	c.bounds[1].stored--
	if _, err := f.ReadAt(make([]byte, 1), 0); !errors.Is(err, errDamaged) {
		t.Errorf("a block without its last byte: %v", err)
	}
}
