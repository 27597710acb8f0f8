package pebble_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/internal/env/disk"
)

// keepTablesFS is a disk that ignores the removal of sstables, and calls beforeOpen once before the next one is opened.
type keepTablesFS struct {
	disk.FS
	beforeOpen atomic.Pointer[func()]
}

func (f *keepTablesFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	if strings.HasSuffix(name, ".sst") {
		if call := f.beforeOpen.Swap(nil); call != nil {
			(*call)()
		}
	}
	return f.FS.Open(name, options...)
}

func (f *keepTablesFS) Remove(name string) error {
	if strings.HasSuffix(name, ".sst") {
		return nil
	}
	return f.FS.Remove(name)
}

// TestScrubIgnoresForgottenTables destroys the encryption key of an sstable after Scrub has listed it. That must not be reported as damage.
func TestScrubIgnoresForgottenTables(t *testing.T) {
	t.Parallel()
	f := &keepTablesFS{FS: disk.Memory()}
	db := open(t, "store", locked(f))
	defer mustClose(t, db)
	b := db.NewBatch()
	b.Set([]byte("a1"), []byte("kept"))
	b.Set([]byte("b1"), []byte("forgotten"))
	p, err := db.Apply(b)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(p.Wait(), db.Compact([]byte("a"), []byte("c"))); err != nil {
		t.Fatal(err)
	}
	forgotten := make(chan error, 1)
	forget := func() { forgotten <- db.Forget([]byte("b"), []byte("c")) }
	f.beforeOpen.Store(&forget)
	if err := errors.Join(db.Scrub(t.Context()), <-forgotten); err != nil || len(db.Damaged()) > 0 {
		t.Errorf("damaged %v: %v", db.Damaged(), err)
	}
}
