package api

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/slicing"
	"github.com/selvedge-db/selvedge/compute/streaming"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// TestWorkerKeepsItsSliceBetweenPulls checks who keeps a slice after its last consumer has left, and for how long.
func TestWorkerKeepsItsSliceBetweenPulls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p, _ := unclaimed(t)
		p.service.streams = streaming.NewBook(p.service.clock)
		self, _ := fabric.Standing(p.global.at.fabric)
		both := slicing.All(0, []clock.Origin{self, self + 1})
		worker := &Call{OwnSubscription: "function:f:1"}
		for name, c := range map[string]struct {
			call  *Call
			slice slicing.Slice
			kept  bool
		}{
			"worker, own slice":   {worker, both[0], true},
			"worker, other slice": {worker, both[1], false},
			"client, own slice":   {&Call{}, both[0], false},
		} {
			busy, ended := p.occupancy(c.call, p.global, c.slice)
			if ended(); busy() != c.kept {
				t.Errorf("%s: kept is %v, want %v", name, busy(), c.kept)
			}
			if <-time.After(joinWithin); busy() {
				t.Errorf("%s: the slice is kept although no consumer has joined again", name)
			}
		}
	})
}

func TestWhyASliceWaits(t *testing.T) {
	t.Parallel()
	state := &MeshState{
		Locations: []Location{{Name: "fra", Incarnation: 1, State: "down"}, {Name: "syd", Incarnation: 2, State: "evicting"}, {Name: "syd", Incarnation: 3, State: "up"}},
		Names:     map[clock.Origin]string{1: "fra", 2: "syd.2", 3: "syd.3", 4: "syd.1"},
	}
	for want, home := range map[string]member.Member{
		"fra is unreachable":     {Origin: 1, Name: "fra", Incarnation: 1},
		"syd.2 is being evicted": {Origin: 2, Name: "syd", Incarnation: 2},
		"":                       {Origin: 3, Name: "syd", Incarnation: 3},
		"syd.1 has left":         {Origin: 4, Name: "syd", Incarnation: 1},
	} {
		if got := waitsFor(state, &home); !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("origin %d waits for %q, want %q", home.Origin, got, want)
		}
	}
}
