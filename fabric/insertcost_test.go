//go:build !race

package fabric_test

import (
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

type operationCounter struct {
	kv.DB
	operations atomic.Int64
}

func (db *operationCounter) Apply(b kv.Batch) (kv.Pending, error) {
	db.operations.Add(int64(b.Count()))
	return db.DB.Apply(b)
}

// The test measures the allocations of the process, so it does not run in parallel.
func TestCostOfRemoteInserts(t *testing.T) {
	const inserts, maxAllocations, maxWrites = 1000, 10, 2 // the document and its log record
	const document = `{"a":[1,[2],{"b":3}],"c":{"d":{"e":[true]}},"f":"text"}`
	db := &operationCounter{DB: memory.New(memory.Options{})}
	f := openOn(t, db, fabric.Limits{})
	noError(t, f.SchemaUpdate(t.Context(), fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: 2}, nil)))
	entries := remoteInserts(t, f, document, make([]string, inserts)...)
	before := db.operations.Load()
	allocations := testing.AllocsPerRun(1, func() { // it also runs once to warm up
		if refused, err := f.ApplyRemote(entries[:inserts/2]); err != nil || len(refused) > 0 {
			t.Fatal(refused, err)
		}
		entries = entries[inserts/2:]
	}) / (inserts / 2)
	noError(t, f.Flush(t.Context()))
	if writes := (db.operations.Load() - before) / inserts; allocations > maxAllocations || writes != maxWrites {
		t.Errorf("an insert takes %.1f allocations and %d writes of the store, want at most %d and %d", allocations, writes, maxAllocations, maxWrites)
	}
}
