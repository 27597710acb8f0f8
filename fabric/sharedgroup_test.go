package fabric_test

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// remoteInserts returns the entries of another location that insert a document into the collection c, one for each key.
func remoteInserts(t *testing.T, f *fabric.Fabric, document string, keys ...string) []codec.Entry {
	t.Helper()
	seen := f.Seen()
	entries, last := make([]codec.Entry, len(keys)), codec.Entry{}
	for i, key := range keys {
		p, err := f.Core().Prepare(fabric.Transaction{Writes: []fabric.Write{write(t, fabric.Insert, "c", key, document)}}, seen.Newest().Millis())
		noError(t, err)
		e := codec.Entry{Prev: last.Stamp.Time, Deps: seen, Body: p.Body}
		e.Stamp.Origin, e.Stamp.Time = 2, max(last.Stamp.Time, seen.Newest())+1
		e.Chain = codec.ChainNext(last.Chain, e.Stamp.Time, codec.BodyHash(e.Body))
		entries[i], last = e, e
	}
	return entries
}

// batchCounter counts the batches that have at least minOperations, which upkeep does not reach.
type batchCounter struct {
	kv.DB
	minOperations int
	batches       atomic.Int64
}

func (db *batchCounter) Apply(b kv.Batch) (kv.Pending, error) {
	if b.Count() >= db.minOperations {
		db.batches.Add(1)
	}
	return db.DB.Apply(b)
}

func TestRemoteEntriesShareTheSyncOfLocalCommits(t *testing.T) {
	t.Parallel()
	const each, writesPerInsert = 20, 2
	for _, c := range []struct {
		name       string
		localBytes int
		closes     bool
		batches    int64
	}{
		{name: "small commits", batches: 1},
		{name: "large commits", localBytes: 8 << 10, batches: 2},
		{name: "the fabric closes", closes: true},
	} {
		db := &batchCounter{DB: memory.New(memory.Options{}), minOperations: each * writesPerInsert}
		f := openOn(t, db, fabric.Limits{})
		noError(t, f.SchemaUpdate(t.Context(), fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: fabric.DocumentCollection}, nil)))
		var keys []string
		for i := range each {
			keys = append(keys, fmt.Sprint(each-1+i)) // the first is also inserted here
		}
		entries := remoteInserts(t, f, `{"there":1}`, keys...)
		var all sync.WaitGroup
		fabric.HoldBusyGroup(f, func(queued func() (int, bool)) {
			all.Go(func() {
				if refused, err := f.ApplyRemote(entries); err != nil && !c.closes || len(refused) > 0 {
					t.Error(c.name, refused, err)
				}
			})
			for i := range each {
				w := write(t, fabric.Insert, "c", fmt.Sprint(i), `{"here":"`+strings.Repeat("x", c.localBytes)+`"}`)
				all.Go(func() {
					if _, err := f.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{w}}); err != nil && !c.closes {
						t.Error(c.name, err)
					}
				})
			}
			for commits, hasRemote := queued(); commits < each || !hasRemote; commits, hasRemote = queued() {
				runtime.Gosched()
			}
			if c.closes { // the writes may then be refused, but nobody is left waiting
				all.Go(func() { _ = f.Close() })
			}
		})
		if all.Wait(); c.closes {
			continue
		}
		if batches, documents := db.batches.Load(), countOf(t, f, "c"); batches != c.batches || documents != 2*each-1 {
			t.Errorf("%s: %d batches have written %d documents, want %d and %d", c.name, batches, documents, c.batches, 2*each-1)
		}
	}
}
