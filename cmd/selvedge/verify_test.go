package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

func TestVerifyNamesTheDamagedFile(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	runWith(t, "", nil, "verify", folder).want(t, exitFailed, "is neither a backup nor a data folder")
	db, err := pebble.Open(folder, pebble.Options{})
	if err != nil {
		t.Fatal(err)
	}
	runWith(t, "", nil, "verify", folder).want(t, exitFailed, "a location runs on")
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	runWith(t, "", nil, "verify", folder).wantOut(t, "no damage in "+folder+" (tables: 0, "+binarySize(0)+")\n")
	if err := os.Truncate(filepath.Join(folder, "000002.log"), 5); err != nil {
		t.Fatal(err)
	}
	got := runWith(t, "", nil, "verify", folder)
	if got.want(t, exitFailed, "is damaged"); !strings.HasPrefix(got.out, "damaged: 000002.log: ") {
		t.Errorf("verify prints %q", got.out)
	}
}
