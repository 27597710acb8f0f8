package node

import (
	"context"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/cluster/eviction"
	"github.com/selvedge-db/selvedge/internal/location/membership"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// ProbeInterval returns how often the location currently probes the founder, the location that created the cluster.
func (n *Node) ProbeInterval() time.Duration {
	_, interval := n.members.Founder.ProbeTarget()
	return interval
}

// IsListed reports whether the directory, the replicated catalogue of fabrics, says that location should hold a fabric.
func (n *Node) IsListed(tenant, name, location string) bool {
	return mustRead(n.latest())[registry.FabricName{Tenant: tenant, Name: name}].Locations[location]
}

// EvictUnchecked evicts a location without first checking that the fabric's anchor (membership coordinator) is reachable.
func (n *Node) EvictUnchecked(ctx context.Context, tenant, name, location string) error {
	h, err := n.find(tenant, name)
	if err != nil {
		return err
	}
	step := membership.EvictionStep{Step: eviction.Step{Outcome: eviction.Evicted, Executor: membership.AnchorOf(h.fabric.Status().Members)}, Fabric: mustRead(n.listings())[h.reg.ID]}
	e := n.members.NewEvictor(tenant, api.Eviction{Locations: []string{location}})
	e.Steps = []membership.EvictionStep{step}
	return e.Run(ctx)
}

// ReplacePartly begins to evict dead locations so that new ones can take their names. It stops after the first fabric, as a crash would.
func (n *Node) ReplacePartly(ctx context.Context, locations ...string) error {
	e := n.members.NewEvictor("", api.Eviction{Locations: locations, Replace: true})
	if err := e.Plan(ctx); err != nil {
		return err
	}
	e.Steps = e.Steps[:1]
	return e.Run(ctx)
}

// EvictWithPause evicts a location from all fabrics, and calls pause before the last step, which is for the system fabric.
func (n *Node) EvictWithPause(ctx context.Context, location string, pause func()) error {
	e := n.members.NewEvictor("", api.Eviction{Locations: []string{location}})
	if err := e.Plan(ctx); err != nil {
		return err
	}
	steps, last := e.Steps, len(e.Steps)-1
	e.Steps = steps[:last]
	if err := e.Run(ctx); err != nil {
		return err
	}
	pause()
	e.Steps = steps[last:]
	return e.Run(ctx)
}

// PauseDrop blocks the drop of a fabric until resume is called, at the point where the fabric is no longer served but still registered.
func (n *Node) PauseDrop(tenant, name string) (resume func()) {
	h := n.fabricByID(mustRead(n.latest())[registry.FabricName{Tenant: tenant, Name: name}].ID)
	resumed := make(chan struct{})
	h.owner.mu.Lock()
	defer h.owner.mu.Unlock()
	h.owner.stops = append(h.owner.stops, func() { <-resumed })
	return sync.OnceFunc(func() { close(resumed) })
}

// TryAdopt joins a fabric that the directory assigns to this location, as reconciliation would, and waits for the outcome.
func (n *Node) TryAdopt(ctx context.Context, tenant, name string) error {
	l := mustRead(n.latest())[registry.FabricName{Tenant: tenant, Name: name}]
	n.members.Adopt(ctx, l)
	return n.members.AwaitAdopted(ctx, l.ID)
}
