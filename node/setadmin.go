package node

import (
	"cmp"
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/internal/env"
)

// callMove asks the set that serves a scope to move it, and returns when it has handed it over.
const callMove = "move"

type moveOrder struct {
	Tenant, Name, Target string
	Force                bool
}

// ServingSet returns the replica set of this location that gets the requests for a fabric, or for a region or shard such as shop.eu.
func (n *Node) ServingSet(tenant, name string) string {
	return cmp.Or(n.routes.OtherSet(machineroute.Fabric{Tenant: tenant, Name: name}), n.cfg.Machine.setName())
}

// MoveToSet moves a fabric, region or shard, and waits until the directory names its new set. The move goes on if ctx ends.
func (n *Node) MoveToSet(ctx context.Context, tenant, name, set string, force bool) (err error) {
	s, order := n.sets, moveOrder{tenant, name, set, force}
	if !s.hasOthers() {
		return api.Fail(api.Refused, "location %s has one replica set: start further machines with machine.set", n.cfg.Location.Name)
	}
	switch source := n.ServingSet(tenant, name); source {
	case set:
	case s.name:
		_, err = s.serveMove(ctx, order)
	default:
		_, err = s.links.call(ctx, source, callMove, order)
	}
	for err == nil && n.regions.setCatalog().listed(fabricName{tenant, name}).Set != set {
		err = env.Sleep(ctx, n.env.Clock, copyPollInterval)
	}
	return err
}

func (s *replicaSet) serveMove(ctx context.Context, o moveOrder) (any, error) {
	m, err := s.beginMove(fabricName{o.Tenant, o.Name}, o.Target, o.Force)
	if err != nil {
		return nil, err
	}
	return nil, m.wait(ctx)
}
