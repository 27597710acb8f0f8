package pebble_test

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestDeleteGroupsMakesNoKeysForEmptyGroups(t *testing.T) {
	t.Parallel()
	db := open(t, "store", locked(vfs.NewMem()))
	defer db.Close()
	stays := map[string]bool{"a1": true, "a3": false, "m1": false, "m2": false, "z1": false, "z3": true}
	fill, remove := db.NewBatch(), db.NewBatch()
	for key := range stays {
		fill.Set([]byte(key), nil)
	}
	if err := db.ApplyUnsynced(fill); err != nil {
		t.Fatal(err)
	}
	if err := db.Groups.Delete(db, remove, []byte("a2"), []byte("z2")); err != nil {
		t.Fatal(err)
	}
	if err := db.ApplyUnsynced(remove); err != nil {
		t.Fatal(err)
	}
	for key, want := range stays {
		if _, found, err := db.Get([]byte(key)); found != want || err != nil {
			t.Errorf("%s: found is %v, want %v: %v", key, found, want, err)
		}
	}
	if groups, err := db.KeyedGroups(); err != nil || !slices.Equal(groups, []string{"a", "m", "z"}) {
		t.Errorf("the groups %q have data keys: %v", groups, err)
	}
}
