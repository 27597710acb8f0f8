package pebble_test

import (
	"errors"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/kvtest"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

func TestBatchRoundTripsThroughBytes(t *testing.T) {
	t.Parallel()
	db, err := pebble.Open("store", pebble.Options{FS: disk.Memory()})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	kvtest.Put(t, db, "a", "1", "b", "2", "c", "3")
	taken, invalid := db.NewBatch(), db.NewBatch()
	taken.Delete([]byte("a"))
	taken.DeleteRange([]byte("b"), []byte("c"))
	taken.Set([]byte("d"), []byte("4"))
	invalid.Set(nil, nil)
	syncs := db.Metrics().Syncs
	for _, source := range []kv.Batch{taken, db.NewBatch()} {
		data, takeErr := pebble.TakeBatch(source)
		b, err := db.BatchOf(data)
		if takeErr != nil || err != nil {
			t.Fatal(takeErr, err)
		}
		clear(data)
		b.Set([]byte("e"), []byte("5"))
		if err := db.ApplyUnsynced(b); err != nil {
			t.Fatal(err)
		}
	}
	if got := kvtest.Dump(t, db, nil, nil); got != "c=3 d=4 e=5 " || db.Metrics().Syncs != syncs {
		t.Errorf("the store has %q after %d syncs", got, db.Metrics().Syncs-syncs)
	}
	for name, b := range map[string]kv.Batch{"taken": taken, "invalid": invalid, "foreign": struct{ kv.Batch }{}} {
		if _, err := pebble.TakeBatch(b); err == nil {
			t.Errorf("TakeBatch accepted the %s batch", name)
		}
	}
	if _, err := db.BatchOf([]byte("short")); !errors.Is(err, kv.ErrCorrupt) {
		t.Errorf("a batch without a header: %v", err)
	}
}
