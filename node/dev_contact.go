package node

import (
	"context"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/env"
)

const (
	// contactTimeout ends the wait for locations that never meet, for example because one of them was removed from the cluster.
	contactTimeout      = 10 * time.Second
	contactPollInterval = 10 * time.Millisecond
)

// awaitContact waits until each location of a development cluster, which runs in one process, lists all others as up. Locations join
// through one member and dial each other afterwards, so a client that started at once would miss some of them. A cluster without a
// full mesh does not wait, because its locations learn of each other indirectly, which takes seconds.
func (d *Dev) awaitContact(ctx context.Context) error {
	nodes, clock := d.Nodes(), d.shared.env.Clock
	if len(nodes) > d.shared.plans.Mesh() { // too many locations for a full mesh
		return nil
	}
	deadline := clock.Monotonic() + contactTimeout
	for _, n := range nodes {
		for !allUp(nodes, n.AllLocations()) && clock.Monotonic() < deadline {
			if err := env.Sleep(ctx, clock, contactPollInterval); err != nil {
				return err
			}
		}
	}
	return nil
}

// allUp reports whether a list of locations has each of the nodes as up.
func allUp(nodes []*Node, list []api.Location) bool {
	for _, n := range nodes {
		if !slices.ContainsFunc(list, func(l api.Location) bool { return l.Name == n.cfg.Location.Name && l.State == "up" }) {
			return false
		}
	}
	return true
}
