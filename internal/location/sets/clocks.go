package sets

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// A location learns the clocks of other locations from the heartbeats of the system fabric, because idle scopes suspend theirs. A
// further set does not replicate that fabric, so it asks the first set.
const callClocks = "mesh.clocks"

// clockInterval is how often it asks.
const clockInterval = 500 * time.Millisecond

// peerClock is what the clock of another location shows now, going by a measurement of some age.
type peerClock struct{ WallMs, AgeMs int64 }

func (s *Set) peerClocks(context.Context, any) (map[string]peerClock, error) {
	clocks := map[string]peerClock{}
	for _, p := range s.scopes.ByID(registry.SystemID).Replication().Status().Peers {
		if wall, known := s.cfg.Clocks.WallOf(p.Name, p.Silent); known && p.Connected && p.Silent >= 0 {
			clocks[p.Name] = peerClock{wall, p.Silent}
		}
	}
	return clocks, nil
}

// FollowClocks runs on a further set.
func (s *Set) FollowClocks(ctx context.Context) {
	for ; ctx.Err() == nil; _ = env.Sleep(ctx, s.env.Clock, clockInterval) {
		if _, members := s.directory.System().Known(); len(members.Counted()) < 2 {
			continue
		}
		began := s.env.Clock.Monotonic()
		clocks, err := Call[map[string]peerClock](ctx, s, registry.FirstSet, callClocks, nil)
		wall, took := s.cfg.Clocks.WallMs(), s.env.Clock.Monotonic()-began
		if err != nil || took > s.cfg.ClockOffset/4 { // a late reply would make this clock seem ahead
			continue
		}
		for location, c := range clocks {
			s.cfg.Clocks.Heard(location, c.WallMs+took.Milliseconds()/2-wall, c.AgeMs+took.Milliseconds())
		}
	}
}
