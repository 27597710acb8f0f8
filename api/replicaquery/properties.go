package replicaquery

import (
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/query"
)

// Change holds the new query properties (the settings of query tracking) of a fabric. It can be sent as JSON.
type Change struct {
	Fabric   string // as in query.Request
	Tracking query.Tracking
}

// Properties keeps the query tracking settings in sync across the machines of a location, so that a read replica never answers
// a query that belongs in the slow query list. The machine that owns the location orders the changes; the others are followers.
type Properties struct {
	// SendToOwner is set on a follower before it serves. It returns when the change has come back through Apply.
	SendToOwner func(Change) error

	engine *query.Engine

	mu       sync.Mutex
	changed  map[string]query.Tracking
	watchers map[*watcher]struct{}
}

type watcher struct{ notify func(Change) }

// Set changes the properties for the whole location.
func (p *Properties) Set(c Change) error {
	if p.SendToOwner != nil {
		return p.SendToOwner(c)
	}
	p.Apply(c)
	return nil
}

// Apply changes the properties on this machine, and notifies the watchers.
func (p *Properties) Apply(c Change) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.changed[c.Fabric] = c.Tracking
	p.engine.SetTracking(c.Fabric, c.Tracking)
	for w := range p.watchers {
		w.notify(c)
	}
}

// Watch calls notify, which must not block, with the changes so far and with each later one.
func (p *Properties) Watch(notify func(Change)) (stop func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for name, tracking := range p.changed {
		notify(Change{name, tracking})
	}
	w := &watcher{notify}
	p.watchers[w] = struct{}{}
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.watchers, w)
	}
}

// canBeSlowWithin reports whether a query of a fabric can count as slow without exceeding the budget.
func (p *Properties) canBeSlowWithin(fabric string, budget time.Duration) bool {
	t := p.engine.Tracking(fabric)
	return t.Enabled && t.Slow && (t.SlowAfter >= 0 && t.SlowAfter <= budget || t.SlowStreamAfter > 0 && t.SlowStreamAfter <= budget)
}
