package node

import (
	"cmp"
	"context"
	"maps"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/machineroute"
	web_ "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/location/sets"
)

// This file shows replica sets to operators.

// ServingSet returns the replica set of this location that gets the requests for a fabric, or for a region or shard such as shop.eu.
func (n *Node) ServingSet(tenant, name string) string {
	return cmp.Or(n.routes.OtherSet(machineroute.Fabric{Tenant: tenant, Name: name}), n.cfg.Machine.setName())
}

// MoveToSet moves a fabric, region or shard, and waits until the directory names its new set. The move goes on if ctx ends.
func (n *Node) MoveToSet(ctx context.Context, tenant, name, set string, force bool) error {
	return n.setAdmin().MoveTo(ctx, tenant, name, set, force)
}

func (n *Node) setAdmin() sets.Admin {
	return sets.Admin{Set: func() *sets.Set { return n.sets }, Machines: setMachines{n}}
}

// newSetAdmin returns nil in a location of one machine, and on a follower. It runs before the Node has opened its set.
func newSetAdmin(n *Node) web_.Sets {
	if n.shared.owned == nil {
		return nil
	}
	return n.setAdmin()
}

// setMachines implements sets.Machines.
type setMachines struct{ node *Node }

func (m setMachines) Change(ctx context.Context, c web_.MachineChange) error {
	n := m.node
	switch machines := n.shared.owned.admin(); c.Operation {
	case "addMachine":
		return machines.Add(ctx, c.Machine)
	case "drainMachine":
		return machines.Drain(ctx, c.Machine)
	case "removeMachine":
		return machines.Remove(ctx, c.Machine)
	case "moveFabric":
		return n.delegator.balancer.Move(ctx, c.Tenant, c.Fabric, c.Machine, c.Force)
	}
	return api.Fail(api.Refused, "set %s does not know the operation %s: upgrade it", n.sets.Name(), c.Operation)
}

// setReporter implements sets.Reporter.
type setReporter struct{ node *Node }

func (s setReporter) Describe(ctx context.Context, refresh bool) *sets.Report {
	n := s.node
	machines := n.shared.owned.admin()
	if refresh {
		ctx, cancel := context.WithTimeout(ctx, sets.ReportTimeout/2)
		defer cancel()
		machines.Refresh(ctx)
	}
	r := &sets.Report{Set: web_.Set{URL: n.URL()}, Cores: float64(usableCores()), Work: map[string]float64{}, InUse: map[string]bool{}}
	for _, one := range machines.List() {
		fabrics, busy := n.delegator.balancer.Placement(one.Name)
		r.Machines, r.Busy = append(r.Machines, web_.SetMachine{Machine: one, Fabrics: fabrics, Busy: busy}), max(r.Busy, busy)
	}
	for _, h := range n.all() {
		id := sets.ScopeKey(h.reg.Tenant, h.reg.Name)
		if work, measured := n.delegator.balancer.work.Load(h.reg.ID); measured && !n.shared.isDev() { // the sets of dev share their processors
			r.Work[id] = work.(float64)
		}
		if n.routes.IsBusy(h.reg.Route()) {
			r.InUse[id] = true
		}
	}
	r.Owner, r.Reasons, r.Storage, r.MemoryBytes = n.cfg.Machine.Name, n.Health().Reasons, n.storage(), memoryBytes()
	return r
}

func (s setReporter) History(span string) (api.History, error) { return s.node.meter.history(span) }

func (s setReporter) Relayed(set string) sets.EventCursors {
	r := s.node.shared.notables
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.cursors[set])
}

// Events leaves out the events that came from other sets.
func (s setReporter) Events(since uint64) (events []api.Event) {
	r := s.node.shared.notables
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.ring {
		if e.Number > since && !r.relayed[e.Number] {
			events = append(events, e)
		}
	}
	return events
}

// Relay adds the events in the report of another set, each once.
func (s setReporter) Relay(from *sets.Report) {
	r := s.node.shared.notables
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cursors[from.Name] == nil {
		r.cursors[from.Name] = sets.EventCursors{}
	}
	for _, e := range from.Events {
		if cursors := r.cursors[from.Name]; e.Number > cursors[from.Owner] {
			cursors[from.Owner], r.relayed[r.next] = e.Number, true
			e.Text = "set " + from.Name + ": " + e.Text
			r.push(e)
		}
	}
}

func setMetric(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, []string{"location", "set"}, nil)
}

var (
	metricSetUp        = setMetric("selvedge_set_up", "For each replica set of the location: 1 while the scraped set reaches its owner, otherwise 0.")
	metricSetScopes    = setMetric("selvedge_set_scopes", "Fabrics, regions and shards that the scraped set serves.")
	metricSetMoves     = setMetric("selvedge_set_moves", "Moves from the scraped set to another that are under way.")
	metricSetCancelled = setMetric("selvedge_set_moves_cancelled_total", "Moves from the scraped set that have failed, or that an operator has cancelled.")
	metricSetLag       = setMetric("selvedge_set_passive_lag_seconds", "The longest time for which a passive copy that the scraped set reads has not been known to be current.")
	metricSetLargest   = setMetric("selvedge_set_largest_scope_ratio", "The share of the scraped set's disk that its largest fabric, region or shard takes; 0 in a location of one set.")
)

func describeSetMetrics(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{metricSetUp, metricSetScopes, metricSetMoves, metricSetCancelled, metricSetLag, metricSetLargest} {
		to <- d
	}
}

// collectSetMetrics sends none in a location of one machine.
func collectSetMetrics(n *Node, to chan<- prometheus.Metric) {
	if n.sets == nil {
		return
	}
	f, location := n.sets.Figures(), n.cfg.Location.Name
	for set, isUp := range f.Up {
		to <- prometheus.MustNewConstMetric(metricSetUp, prometheus.GaugeValue, oneIf(isUp), location, set)
	}
	for d, v := range map[*prometheus.Desc]float64{metricSetScopes: float64(f.Scopes), metricSetMoves: float64(f.Moves), metricSetLag: f.PassiveLag.Seconds(), metricSetLargest: f.LargestShare} {
		to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, location, n.sets.Name())
	}
	to <- prometheus.MustNewConstMetric(metricSetCancelled, prometheus.CounterValue, float64(f.CancelledMoves), location, n.sets.Name())
}
