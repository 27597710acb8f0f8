package pebble_test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/kvtest"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

func valueOf(t *testing.T, r kv.Reader, key string) string {
	t.Helper()
	value, _, err := r.Get([]byte(key))
	if err != nil {
		t.Error(err)
	}
	return string(value)
}

func TestRecordCacheIsInvalidatedByForgetAndReplicatedBatches(t *testing.T) {
	t.Parallel()
	for name, remove := range map[string]func(*pebble.DB) error{
		"forget": func(db *pebble.DB) error { return db.Forget([]byte("a"), []byte("b")) },
		"batch of another machine": func(db *pebble.DB) error {
			b := db.NewBatch()
			b.DeleteRange([]byte("a"), []byte("b"))
			data, err := pebble.TakeBatch(b)
			if err != nil {
				return err
			}
			if b, err = db.BatchOf(data); err != nil {
				return err
			}
			return db.ApplyUnsynced(b)
		},
	} {
		o := locked(disk.Memory()) // options for an encrypted store
		db := open(t, "store", o)
		kvtest.Put(t, db, "a", "1")
		if got := valueOf(t, db, "a") + valueOf(t, db, "a"); got != "11" || o.Records.Metrics().Hits != 1 {
			t.Errorf("%s: read %q with %+v", name, got, o.Records.Metrics())
		}
		if err := remove(db); err != nil || valueOf(t, db, "a") != "" {
			t.Errorf("%s: the key is still there, %v", name, err)
		}
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	}
}

func TestRecordCacheAgreesWithScansUnderWrites(t *testing.T) {
	t.Parallel()
	db := open(t, "store", small(disk.Memory()))
	defer db.Close()
	var group sync.WaitGroup
	for writer := range 4 {
		group.Go(func() {
			for i := range 300 {
				if i%4 == 0 {
					kvtest.Put(t, db, "a", fmt.Sprint(writer, i))
				}
				s := db.Snapshot()
				if want, got := kvtest.Dump(t, s, nil, nil), "a="+valueOf(t, s, "a")+" "; got != want {
					t.Errorf("Get has %q, a scan %q", got, want)
				}
				_ = s.Close()
			}
		})
	}
	group.Wait()
}
