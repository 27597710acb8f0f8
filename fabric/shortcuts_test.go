package fabric_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/value"
)

// A client session waits until a location has the writes in the session's version vector. InTransit reports whether one row of
// that vector is worth waiting for: its write is not applied yet, but can still arrive. After the writer's eviction it cannot.
func TestRowInTransitIsNeitherAppliedNorLost(t *testing.T) {
	t.Parallel()
	r, other := newReplica(t, "a", 1), newReplica(t, "b", 2)
	r.found()
	r.mustSchema(collectionOf("c"))
	r.join(other)
	other.must(fabric.NewWrite(fabric.Insert, "c", "k", value.Object()))
	exchange([]*replica{r, other})
	applied := clock.Row{Origin: other.self, Time: r.core.VisibleVector().At(other.self)}
	next := clock.Row{Origin: other.self, Time: applied.Time + clock.TimeOf(60_000)}
	if fabric.InTransit(applied, r.core) || !fabric.InTransit(next, r.core) {
		t.Error("only the row that is not applied should be in transit")
	}
	for _, change := range []member.Change{
		{Kind: member.Evict, Origin: other.self},
		{Kind: member.End, Origin: other.self, Epoch: r.core.Members().Epoch(), End: applied.Time},
	} {
		r.do(func() error { _, err := r.core.AppendMember(change, r.wall); return err })
	}
	if fabric.InTransit(next, r.core) {
		t.Error("a session would wait for an entry of an evicted location")
	}
}
