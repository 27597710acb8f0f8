package node

import (
	"context"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/cluster/eviction"
)

// CreationDelay is how long a first start listens for an existing planet.
const CreationDelay = localCreationDelay

// ProbeInterval returns how often the location probes the founder now.
func (n *Node) ProbeInterval() time.Duration {
	_, interval := n.founder.probeTarget()
	return interval
}

// Listed reports whether the list of a fabric names a location.
func (n *Node) Listed(tenant, name, location string) bool {
	return n.latest()[fabricName{tenant, name}].Locations[location]
}

// EvictUnchecked evicts as if the anchor had answered the check just before.
func (n *Node) EvictUnchecked(ctx context.Context, tenant, name, location string) error {
	h, err := n.find(tenant, name)
	if err != nil {
		return err
	}
	step := evictionStep{eviction.Step{Outcome: eviction.Evicted, Executor: anchorOf(h.fabric.Status().Members)}, n.listings()[h.reg.ID]}
	return (&evictor{node: n, tenant: tenant, request: api.Eviction{Locations: []string{location}}, steps: []evictionStep{step}}).run(ctx)
}

// ReplacePartly stops a replacement after its first fabric, as a crash would.
func (n *Node) ReplacePartly(ctx context.Context, locations ...string) error {
	e := evictor{node: n, request: api.Eviction{Locations: locations, Replace: true}}
	if err := e.plan(ctx); err != nil {
		return err
	}
	e.steps = e.steps[:1]
	return e.run(ctx)
}

// EvictSlowly evicts a location from the planet, and calls pause before the step for the system fabric.
func (n *Node) EvictSlowly(ctx context.Context, location string, pause func()) error {
	e := evictor{node: n, request: api.Eviction{Locations: []string{location}}}
	if err := e.plan(ctx); err != nil {
		return err
	}
	steps, last := e.steps, len(e.steps)-1
	e.steps = steps[:last]
	if err := e.run(ctx); err != nil {
		return err
	}
	pause()
	e.steps = steps[last:]
	return e.run(ctx)
}

// PauseDrop makes a drop of a fabric wait after it has become unreachable, while it is still registered.
func (n *Node) PauseDrop(tenant, name string) (resume func()) {
	h := n.fabricByID(n.latest()[fabricName{tenant, name}].ID)
	resumed := make(chan struct{})
	h.owner.mu.Lock()
	defer h.owner.mu.Unlock()
	h.owner.stops = append(h.owner.stops, func() { <-resumed })
	return sync.OnceFunc(func() { close(resumed) })
}

// TryAdopt does what reconciliation does for a listed fabric that is not here, and waits for the outcome.
func (n *Node) TryAdopt(ctx context.Context, tenant, name string) error {
	l := n.latest()[fabricName{tenant, name}]
	comparison{node: n}.adopt(ctx, l)
	return n.awaitAdopted(ctx, l.ID)
}
