package pebble_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// TestUnfinishedStore checks two folders whose manifest is missing. One is from a crash during creation, which left only the
// marker that names the first manifest, and must open. The other has data, and must be refused.
func TestUnfinishedStore(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{"SELVEDGE-FORMAT": "3\n", "marker.manifest.000001.MANIFEST-000001": ""} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	db := open(t, dir, small(nil))
	if err := put(db, 0); err != nil {
		t.Error(err)
	}
	if err := db.Close(); err != nil {
		t.Error(err)
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if strings.HasPrefix(f.Name(), "MANIFEST-") {
			if err := os.Remove(filepath.Join(dir, f.Name())); err != nil {
				t.Fatal(err)
			}
		}
	}
	if _, err := pebble.Open(dir, small(nil)); err == nil || errors.Is(err, kv.ErrFull) {
		t.Errorf("a store that has lost its manifest: %v", err)
	}
}
