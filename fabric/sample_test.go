package fabric_test

import (
	"archive/zip"
	"fmt"
	"os"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// TestSampleOfSeventyLocations opens a store with format version 2 of the membership table and of the head record, which holds
// the version vector. It is the first location's folder of `selvedge dev --locations 70` at commit fb07559b. Location N wrote
// visits/aN, the first three wrote visits/bN, and one was evicted.
func TestSampleOfSeventyLocations(t *testing.T) {
	t.Parallel()
	const locations, number = 70, 1
	db, keys := openSample(t, "testdata/seventy-locations.zip"), layout.NewKeys(number)
	for _, key := range []byte{layout.StateHead, layout.StateMembers} {
		if record, found, err := db.Get(keys.State(key)); err != nil || !found || record[0] != 2 {
			t.Fatalf("the record %q of the sample does not have version 2: %.1x, %v", key, record, err)
		}
	}
	core, err := fabric.OpenCore(db, fabric.Options{Number: number})
	if err != nil {
		t.Fatal(err)
	}
	head, _, err := sequencer.ReadHead(db, keys)
	if err != nil || len(head.Vector) != locations-1 || len(core.Members().Counted()) != locations-1 {
		t.Fatalf("%d rows and %d members, %v", len(head.Vector), len(core.Members().Counted()), err)
	}
	seen := head.Vector.Clone()
	for _, m := range core.Members().Closed() { // the evicted location, which no longer counts as a member and is not in the vector
		seen.Raise(m.Origin, m.End)
	}
	for i := range locations + 3 {
		key := fmt.Sprintf("%c%d", 'a'+i/locations, i%locations)
		d, found, _, err := core.Get("visits", key, head.Mark.Millis())
		if want := fmt.Sprintf(`{"n":%d}`, i%locations); err != nil || !found || string(d.Text) != want || !seen.Covers(d.Stamp) {
			t.Errorf("%s is %s of %s, want %s within %s: %v", key, d.Text, d.Stamp, want, seen, err)
		}
	}
}

// openSample opens a copy of an archived store.
func openSample(t *testing.T, name string) kv.DB {
	t.Helper()
	archive, err := zip.OpenReader(name)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = archive.Close() }()
	folder := t.TempDir()
	if err := os.CopyFS(folder, archive); err != nil {
		t.Fatal(err)
	}
	db, err := pebble.Open(folder, pebble.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return db
}
