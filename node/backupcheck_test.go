package node

import (
	"testing"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/store/kv/kvtest"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// Forget destroys a fabric's data key, which removes its data even from open snapshots. Such a snapshot must not be backed up.
func TestBackupRefusesSnapshotAfterDataKeyIsDestroyed(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	db, err := EncryptionConfig{Key: NewEncryptionKey()}.Open(t.TempDir(), pebble.Options{})
	must(err)
	defer func() { must(db.Close()) }()
	r, prefix := registry.New(db), layout.Prefix(2)
	must(r.Set(registry.Registration{ID: "shop", Name: "shop", Number: 2}))
	kvtest.Put(t, db, string(prefix)+"document", "1")
	snapshot := db.Snapshot()
	defer func() { must(snapshot.Close()) }()
	must(r.Remove("shop"))
	must(checkSnapshotHasFabrics(snapshot, db))
	must(db.Forget(prefix, layout.End(prefix)))
	if checkSnapshotHasFabrics(snapshot, db) == nil {
		t.Error("the snapshot is accepted")
	}
}
