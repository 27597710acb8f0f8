package fabric_test

import (
	"bytes"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// countingDB records the size of the largest batch applied to it.
type countingDB struct {
	kv.DB
	mu                sync.Mutex
	largestBatchBytes int // guarded by mu
}

func (db *countingDB) Apply(b kv.Batch) (kv.Pending, error) {
	db.mu.Lock()
	db.largestBatchBytes = max(db.largestBatchBytes, b.Len())
	db.mu.Unlock()
	return db.DB.Apply(b)
}

// A long backlog of remote entries is split into several group commits, so that local commits and readers do not wait for all
// of it. An entry that is refused in the first part still blocks its dependents in the last.
func TestBacklogIsAppliedInParts(t *testing.T) {
	t.Parallel()
	const backlog = 500
	db := &countingDB{DB: memory.New(memory.Options{})}
	f := openOn(t, db, fabric.Limits{})
	seen := f.Progress().Vector
	at := seen.Newest().Plus(10)
	// A mark is a change that writes no data. The body named "unknown" has an invalid kind of change, so its entry is refused.
	mark := codec.AppendChange(nil, codec.Change{Kind: codec.Mark})
	long, unknown := bytes.Repeat(mark, (8<<10)/len(mark)), []byte{200, 1, 2, 3}
	lastEntries := map[clock.Origin]codec.Entry{}
	var entries []codec.Entry
	add := func(o clock.Origin, deps clock.Vector, body []byte) clock.Time {
		at++
		lastEntries[o] = codec.Entry{Stamp: clock.Stamp{Time: at, Origin: o}, Prev: lastEntries[o].Stamp.Time, Deps: deps, Body: body, Chain: codec.ChainNext(lastEntries[o].Chain, at, codec.BodyHash(body))}
		entries = append(entries, lastEntries[o])
		return at
	}
	bad := add(3, seen, unknown)
	for range backlog {
		add(2, seen, long)
	}
	add(3, seen, mark)
	add(4, seen.With(3, bad), mark)

	refused, err := f.ApplyRemote(entries)
	if err != nil || len(refused) != 2 || refused[0].Stamp.Time != bad || refused[1].Stamp.Origin != 4 || refused[1].Err != nil {
		t.Fatalf("refused %+v, %v", refused, err)
	}
	v := f.View()
	defer func() { _ = v.Close() }()                          // only releases the snapshot
	if err := f.Settle(t.Context(), v.Number()); err != nil { // waits until the view is durable
		t.Fatal(err)
	}
	if got := f.Progress().Vector; got.At(2) != lastEntries[2].Stamp.Time || got.At(3) != 0 || got.At(4) != 0 {
		t.Errorf("the vector is %s", got)
	}
	db.mu.Lock()
	defer db.mu.Unlock()
	if all := backlog * len(long); db.largestBatchBytes > all/3 {
		t.Errorf("one group wrote %d bytes for a backlog of %d", db.largestBatchBytes, all)
	}
}
