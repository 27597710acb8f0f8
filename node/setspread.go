package node

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// spreadPeriod is how long after a location has joined the planet a new set counts as part of its start.
const spreadPeriod = 10 * time.Minute

// spreadTo gives a new set its share of the regions and shards of a new location. The first set has joined them all, because no other
// can attach before it serves.
func (s *replicaSet) spreadTo(target string) {
	n := s.node
	if len(n.fabricByID(systemID).sources) == 0 || n.env.Clock.Monotonic() > n.since+spreadPeriod {
		return
	}
	joined := n.regions.setCatalog().listings
	n.go_(func(ctx context.Context) {
		s.spreading.Lock()
		defer s.spreading.Unlock()
		ctx, cancel := context.WithTimeout(ctx, spreadPeriod)
		defer cancel()
		byParent := map[fabricName][]fabricName{}
		for name, l := range joined {
			if l.IsRegion() && l.Locations[n.cfg.Location.Name] {
				parent := fabricName{l.Tenant, refOf(l.Tenant, l.Name).Fabric}
				byParent[parent] = append(byParent[parent], name)
			}
		}
		for _, regions := range byParent {
			s.evenOut(ctx, regions, target)
		}
	})
}

// evenOut moves regions of one fabric from the sets that have the most.
func (s *replicaSet) evenOut(ctx context.Context, regions []fabricName, target string) {
	n := s.node
	for ctx.Err() == nil {
		catalog, bySet := n.regions.setCatalog(), map[string][]fabricName{target: nil}
		for _, name := range regions {
			if set := catalog.listed(name).Set; catalog.listings[name].Locations[catalog.location] {
				bySet[set] = append(bySet[set], name)
			}
		}
		most := slices.MaxFunc(slices.Collect(maps.Values(bySet)), func(a, b []fabricName) int { return len(a) - len(b) })
		if _, exists := catalog.sets[target]; !exists || len(most) <= len(bySet[target])+1 {
			return
		}
		if n.MoveToSet(ctx, most[0].tenant, most[0].name, target, false) != nil {
			_ = env.Sleep(ctx, n.env.Clock, reconcilePollInterval) // the scope may still be arriving
		}
	}
}
