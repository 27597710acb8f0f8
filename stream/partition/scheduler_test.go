package partition

import (
	"bytes"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/stream"
)

// flakyStore fails the scans of a stream's index by commit stamp, whose key prefix ends in "s" and so is bounded by "t", while failing is set.
type flakyStore struct {
	kv.DB
	failing atomic.Bool
}

type flakySnapshot struct {
	kv.Snapshot
	store *flakyStore
}

func (s *flakyStore) Snapshot() kv.Snapshot { return flakySnapshot{s.DB.Snapshot(), s} }

func (s flakySnapshot) Scan(lower, upper []byte) (kv.Iterator, error) {
	if s.store.failing.Load() && bytes.HasSuffix(upper, []byte("t")) {
		return nil, errors.New("unreadable")
	}
	return s.Snapshot.Scan(lower, upper)
}

// Watch.Observe scans a stream for new messages. A failed scan must not skip them: after the next call, Watch.Due must report
// that the partition has a backlog and should be claimed.
func TestObserveRepeatsAFailedScan(t *testing.T) {
	t.Parallel()
	db := &flakyStore{DB: memory.New(memory.Options{})}
	f, err := fabric.Open(fabric.Config{Name: "f", DB: db, Env: env.Real(), Options: fabric.Options{Number: 1}})
	check(t, err)
	t.Cleanup(func() { _ = f.Close() })
	check(t, f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "fra"}))
	check(t, stream.Ensure(t.Context(), f, "s", false))
	publishOne(t, f, "a")
	v, coll, err := stream.NewLog(f, "s", "").Open()
	check(t, err)
	defer closeView(v)
	var w Watch
	for _, failing := range []bool{true, false} {
		db.failing.Store(failing)
		if err := w.Observe(v, coll, f.Core()); (err != nil) != failing {
			t.Fatalf("the store fails: %t; Observe returns %v", failing, err)
		}
	}
	if !w.Due(Whole(), Checkpoint{}, 0, true) {
		t.Error("the backlog is not detected")
	}
}
