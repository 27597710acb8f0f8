package node

import (
	"context"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// The guard learns the clocks of other locations from the heartbeats of the system fabric, because idle scopes suspend theirs. A
// further set does not replicate that fabric, so it asks the first set.
const callClocks = "mesh.clocks"

// peerClock is what the clock of another location shows now, going by a measurement of some age.
type peerClock struct{ WallMs, AgeMs int64 }

func (s *replicaSet) peerClocks(context.Context, any) (map[string]peerClock, error) {
	n, clocks := s.node, map[string]peerClock{}
	for _, p := range n.fabricByID(registry.SystemID).runner().Status().Peers {
		if wall, known := n.guard.wallOf(p.Name, p.Silent); known && p.Connected && p.Silent >= 0 {
			clocks[p.Name] = peerClock{wall, p.Silent}
		}
	}
	return clocks, nil
}

// wallOf returns the time at a peer that was last heard some milliseconds ago, unless the clock here has moved at about that time or since.
func (g *guard) wallOf(peer string, agoMs int64) (wallMs int64, known bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.look()
	offset, known := g.clock.Offset(peer)
	mono := g.env.Monotonic().Milliseconds()
	return mono + g.seen + offset, known && (g.moved == 0 || mono-agoMs > g.moved+clockEvery.Milliseconds())
}

// followClocks runs on a further set.
func (s *replicaSet) followClocks(ctx context.Context) {
	n := s.node
	for ; ctx.Err() == nil; _ = env.Sleep(ctx, n.env.Clock, clockEvery) {
		if _, members := n.regions.system.Load().fabric.Known(); len(members.Counted()) < 2 {
			continue
		}
		began := n.env.Clock.Monotonic()
		clocks, err := callSet[map[string]peerClock](ctx, s, registry.FirstSet, callClocks, nil)
		wall, took := n.guard.trusted.WallMs(), n.env.Clock.Monotonic()-began
		if err != nil || took > n.cfg.Limits.ClockOffset/4 { // a late reply would make this clock seem ahead
			continue
		}
		for location, c := range clocks {
			n.guard.heard(location, c.WallMs+took.Milliseconds()/2-wall, c.AgeMs+took.Milliseconds())
		}
	}
}
