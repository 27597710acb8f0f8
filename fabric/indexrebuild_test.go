package fabric_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
)

// withGeoIndex returns a replica whose index "place" takes three rounds of upkeep to build.
func withGeoIndex(t *testing.T) *replica {
	r := newReplica(t, "one", 1)
	r.found()
	r.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: 2}, nil))
	r.mustSchema(fabric.CreateIndex("c", kinds()[0], new(fabric.Index)))
	var writes []fabric.Write
	for i := range 600 {
		writes = append(writes, write(t, fabric.Insert, "c", fmt.Sprint("k", i), `{"f":[8,50]}`))
	}
	r.must(writes...)
	return r
}

// upkeepUntil runs single rounds of upkeep, each of them durable.
func (r *replica) upkeepUntil(done func() bool) {
	r.t.Helper()
	for more := true; !done(); {
		if !more {
			r.t.Fatal("the upkeep has ended")
		}
		r.core.Begin()
		var err error
		if more, err = r.core.Upkeep(r.wall); err != nil {
			r.t.Fatal(err)
		}
		r.seal()
		r.sync()
	}
}

// An older release would take its own version for a complete index.
func TestRebuildStoresThatTheIndexIsIncomplete(t *testing.T) {
	t.Parallel()
	r := withGeoIndex(t)
	number := r.index("place").Number
	want := r.entriesOf(number)
	r.rewriteVersions(4)
	r.upkeepUntil(func() bool { return len(r.entriesOf(number)) < len(want) })
	r.crash()
	states := layout.NewKeys(3).State(layout.StateIndex)
	it, err := r.db.Scan(states, layout.End(states))
	if err != nil {
		t.Fatal(err)
	}
	for it.Next() {
		if record := it.Value(); slices.Equal(record[:4], layout.Number(nil, number)) && record[4] != index.Filling {
			t.Errorf("a partial index is stored with version %d", record[4])
		}
	}
	_ = it.Close()
	r.upkeep()
	if got := r.entriesOf(number); !r.index("place").Ready || !slices.Equal(got, want) {
		t.Errorf("ready %v with %d entries, want %d", r.index("place").Ready, len(got), len(want))
	}
}

// An older release may have begun the build, with entries in its own format.
func TestInterruptedBuildDeletesItsEntries(t *testing.T) {
	t.Parallel()
	r := withGeoIndex(t)
	number := r.index("place").Number
	want := r.entriesOf(number)
	b := r.db.NewBatch()
	b.Set(append(layout.NewKeys(3).IndexSpace(nil, number), "older"...), nil)
	if _, err := r.db.Apply(b); err != nil {
		t.Fatal(err)
	}
	r.rewriteVersions(index.Filling)
	r.upkeep()
	if got := r.entriesOf(number); !slices.Equal(got, want) {
		t.Errorf("%d entries, want %d", len(got), len(want))
	}
}

func TestNewIndexGoesBeforeARunningRebuild(t *testing.T) {
	t.Parallel()
	r := withGeoIndex(t)
	number := r.index("place").Number
	r.rewriteVersions(4)
	r.upkeepUntil(func() bool { return len(r.entriesOf(number)) < 600 })
	r.mustSchema(fabric.CreateIndex("c", kinds()[2], new(fabric.Index)))
	r.upkeepUntil(func() bool { return r.index("words").Ready })
	if r.index("place").Ready {
		t.Error("the new index waited for the rebuild")
	}
}

// The store does not tell an interrupted rebuild from an interrupted first build.
func TestNewIndexGoesBeforeAnInterruptedRebuild(t *testing.T) {
	t.Parallel()
	for _, createdBeforeCrash := range []bool{false, true} {
		r := withGeoIndex(t)
		number := r.index("place").Number
		r.rewriteVersions(4)
		r.upkeepUntil(func() bool { return len(r.entriesOf(number)) < 600 })
		if !createdBeforeCrash {
			r.crash()
		}
		r.mustSchema(fabric.CreateIndex("c", kinds()[2], new(fabric.Index)))
		if createdBeforeCrash {
			r.crash()
		}
		r.upkeepUntil(func() bool { return r.index("words").Ready })
		if r.index("place").Ready {
			t.Errorf("created before the crash %v: the new index waited for the rebuild", createdBeforeCrash)
		}
		r.upkeepUntil(func() bool { return r.index("place").Ready })
	}
}
