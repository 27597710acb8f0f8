package fabric_test

import (
	"fmt"
	"runtime"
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

// largestBatch notes the most operations that shared a sync.
type largestBatch struct {
	kv.DB
	operations atomic.Int64
}

func (db *largestBatch) Apply(b kv.Batch) (kv.Pending, error) {
	db.operations.Store(max(db.operations.Load(), int64(b.Count()))) // one group is applied at a time
	return db.DB.Apply(b)
}

func TestRemoteEntriesShareTheSyncOfLocalCommits(t *testing.T) {
	t.Parallel()
	const each, writesPerInsert = 20, 2
	for _, closes := range []bool{false, true} {
		db := &largestBatch{DB: memory.New(memory.Options{})}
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
				if refused, err := f.ApplyRemote(entries); err != nil || len(refused) > 0 {
					t.Error(refused, err)
				}
			})
			for i := range each {
				w := write(t, fabric.Insert, "c", fmt.Sprint(i), `{"here":1}`)
				all.Go(func() {
					if _, err := f.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{w}}); err != nil && !closes {
						t.Error(err)
					}
				})
			}
			for commits, hasRemote := queued(); commits < each || !hasRemote; commits, hasRemote = queued() {
				runtime.Gosched()
			}
			if closes { // the commits may then be refused, but nobody is left waiting
				all.Go(func() { _ = f.Close() })
			}
		})
		if all.Wait(); closes {
			continue
		}
		if got := db.operations.Load(); got < 2*each*writesPerInsert {
			t.Errorf("the largest batch has %d writes, so the inserts did not share it", got)
		}
		if got := countOf(t, f, "c"); got != 2*each-1 {
			t.Errorf("there are %d documents, want %d", got, 2*each-1)
		}
	}
}
