package pebble_test

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/store/kv"
)

// In an encrypted store, each group (a key range; here, all keys with the same first byte) has its own data key. Deleting a
// range must not create data keys for the empty groups in it.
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

type corruptReader struct{ kv.Reader }

func (corruptReader) Scan(_, _ []byte) (kv.Iterator, error) { return nil, kv.ErrCorrupt }

func TestDeleteGroupsRemovesKeysThatCannotBeRead(t *testing.T) {
	t.Parallel()
	db := open(t, "store", locked(vfs.NewMem()))
	defer db.Close()
	b := db.NewBatch()
	b.Set([]byte("b1"), nil)
	if err := db.Groups.Delete(corruptReader{db}, b, []byte("a"), []byte("c")); err != nil {
		t.Fatal(err)
	}
	if err := db.ApplyUnsynced(b); err != nil {
		t.Fatal(err)
	}
	if _, found, err := db.Get([]byte("b1")); found || err != nil {
		t.Errorf("found is %v after the deletion: %v", found, err)
	}
}
