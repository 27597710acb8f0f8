package fabric_test

import (
	"bytes"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// unreadableOrphans is a store that fails scans of the list of orphans: documents whose referenced parent was removed concurrently.
type unreadableOrphans struct{ kv.DB }

func (db unreadableOrphans) Scan(lower, upper []byte) (kv.Iterator, error) {
	if bytes.HasPrefix(lower, layout.NewKeys(1).Space(nil, layout.Orphans)) {
		return nil, errors.New("unreadable")
	}
	return db.DB.Scan(lower, upper)
}

func TestFailedOrphanRemovalIsReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var reports atomic.Int32
		f := openBulk(t, unreadableOrphans{memory.New(memory.Options{})}, fabric.Config{Options: fabric.Options{OnUpkeepError: func(error) { reports.Add(1) }}})
		if err := f.SchemaUpdate(t.Context(), collectionOf("orders", "customer=>c")); err != nil { // customer is a foreign key to c
			t.Fatal(err)
		}
		time.Sleep(30 * time.Second)
		if n := reports.Load(); n != 1 {
			t.Errorf("%d reports, want 1", n)
		}
	})
}

// unreadableOnce is a store in which the first read of a key fails, once the key is set.
type unreadableOnce struct {
	kv.DB
	key []byte
}

func (db *unreadableOnce) Get(key []byte) ([]byte, bool, error) {
	if bytes.Equal(key, db.key) {
		db.key = nil
		return nil, false, kv.ErrCorrupt
	}
	return db.DB.Get(key)
}

// Background maintenance (Upkeep) reads a stream's schema document when it applies the retention. It must return the error if that read fails.
func TestRetentionReportsAnUnreadableDeclaration(t *testing.T) {
	t.Parallel()
	a, _, _ := publishDuringOutage(t, false)
	db := &unreadableOnce{DB: a.db}
	a.wrap = func(kv.DB) kv.DB { return db }
	a.open()
	a.renew()
	v := a.core.NewView(a.wall)
	declarations, _ := v.Collection(schema.Replicated)
	s, _ := v.Collection("s")
	_ = v.Close()
	db.key = layout.NewKeys(3).Document(nil, declarations.Number, schema.Key("s", s.Identity().Generation))
	var err error
	for more := true; more && err == nil; {
		a.core.Begin()
		if more, err = a.core.Upkeep(a.wall); err == nil {
			a.seal()
		}
	}
	if !errors.Is(err, kv.ErrCorrupt) {
		t.Errorf("upkeep returns %v", err)
	}
}
