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
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// unreadableOrphans is a store whose scans of orphans fail.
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
		if err := f.SchemaUpdate(t.Context(), collectionOf("orders", "customer=>c")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Second)
		if n := reports.Load(); n != 1 {
			t.Errorf("%d reports, want 1", n)
		}
	})
}
