package node

import (
	"context"
	"errors"
	"maps"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/internal/rpc"
)

// fabricCollector exports the metrics of fabrics to one caller. Fabrics of other tenants get
// the label tenant.
type fabricCollector struct {
	node       *Node
	caller     access.Identity
	allTenants bool
}

// fabricMetrics are the descriptions for one value of the label tenant.
type fabricMetrics struct {
	events, replication, lag, searchBacklog                         *prometheus.Desc
	failoverArmed, failoverAway, failoverBlocked, failoverEvictions *prometheus.Desc
}

func newFabricMetrics(labels prometheus.Labels) fabricMetrics {
	return fabricMetrics{
		events:        prometheus.NewDesc("selvedge_fabric_events_total", "What happened in a fabric since the start.", []string{"fabric", "event"}, labels),
		replication:   prometheus.NewDesc("selvedge_replication_events_total", "What replication of a fabric did since the start.", []string{"fabric", "event"}, labels),
		lag:           prometheus.NewDesc("selvedge_replication_lag_seconds", "Age of the oldest own entry that a location has not made durable.", []string{"fabric", "to"}, labels),
		searchBacklog: prometheus.NewDesc("selvedge_search_pending_entries", "Changes that search indexes have not merged yet.", []string{"fabric"}, labels),

		failoverArmed:     prometheus.NewDesc("selvedge_failover_armed", "1 while the failover of a fabric is in force, otherwise 0.", []string{"fabric"}, labels),
		failoverAway:      prometheus.NewDesc("selvedge_failover_members_away", "Members of a fabric with failover that are silent or being evicted.", []string{"fabric"}, labels),
		failoverBlocked:   prometheus.NewDesc("selvedge_failover_blocked", "1 while a member is away and failover cannot evict it, otherwise 0.", []string{"fabric"}, labels),
		failoverEvictions: prometheus.NewDesc("selvedge_failover_evictions_total", "Automatic evictions since a fabric was created.", []string{"fabric"}, labels),
	}
}

// Describe sends nothing, because the labels depend on the tenants.
func (fabricCollector) Describe(chan<- *prometheus.Desc) {}

// Collect reads the metrics. If a dropped fabric and its successor share a name, it reports
// only the one that serves.
func (c fabricCollector) Collect(to chan<- prometheus.Metric) {
	byTenant := map[string][]*hosted{}
	c.node.mu.Lock()
	for name, h := range c.node.byName {
		if (c.allTenants || name.Tenant == c.caller.Tenant) && !h.passive.Load() {
			byTenant[name.Tenant] = append(byTenant[name.Tenant], h)
		}
	}
	c.node.mu.Unlock()
	// A location can have several machines. If another one, a delegate, runs a fabric, the metrics of collectContents come from there by
	// RPC. delegated has the ids of those fabrics for each connection.
	delegated := map[*rpc.Conn][]string{}
	for tenant, fabrics := range byTenant {
		metrics := newFabricMetrics(c.labelsOf(tenant))
		for _, h := range fabrics {
			metrics.collect(to, h)
			if h.remote != nil && h.remote.delegate != nil { // another machine of the location runs the fabric
				delegated[h.remote.delegate.conn] = append(delegated[h.remote.delegate.conn], h.reg.ID)
			} else {
				c.collectContents(h, func(s scrapedSeries) { to <- s.metric() })
			}
		}
	}
	var calls sync.WaitGroup
	for delegate, fabrics := range delegated {
		calls.Go(func() { c.collectDelegated(to, delegate, fabrics) })
	}
	calls.Wait()
}

func (c fabricCollector) labelsOf(tenant string) prometheus.Labels {
	if tenant == c.caller.Tenant {
		return nil
	}
	return prometheus.Labels{"tenant": tenant}
}

// collect sends the commit and replication counters of the open fabric h, and the replication lag of each location that holds it.
func (m fabricMetrics) collect(to chan<- prometheus.Metric, h *hosted) {
	send := func(d *prometheus.Desc, kind prometheus.ValueType, v float64, labels ...string) {
		metric, err := prometheus.NewConstMetric(d, kind, v, append([]string{h.reg.Name}, labels...)...)
		if err != nil {
			metric = prometheus.NewInvalidMetric(d, err)
		}
		to <- metric
	}
	status := h.fabric.Status()
	s := status.Counters
	// "folds" are compactions of CRDT metadata, and "purges" are physical deletions of documents. "stale" counts commit attempts whose
	// reads were outdated. "unmarked" counts commits that could not record their causal dependency on _system, the fabric with the users
	// and permissions.
	for event, v := range map[string]uint64{"commits": s.Commits, "entries_applied": s.Entries, "documents_merged": s.Merged,
		"conflicts": s.Conflicts, "folds": s.Folds, "purges": s.Purges, "expired": s.Expired, "stale": s.Stale, "unmarked": s.Unmarked} {
		send(m.events, prometheus.CounterValue, float64(v), event)
	}
	if pending, err := h.fabric.SearchBacklog(); err == nil { // a failed store has alerts of its own
		send(m.searchBacklog, prometheus.GaugeValue, float64(pending))
	}
	failover := failoverFiguresOf(h, status.Members)
	send(m.failoverArmed, prometheus.GaugeValue, failover.armed)
	send(m.failoverAway, prometheus.GaugeValue, failover.away)
	send(m.failoverBlocked, prometheus.GaugeValue, failover.blocked)
	send(m.failoverEvictions, prometheus.CounterValue, failover.evictions)
	// The runner replicates the fabric's log. "repeats" are batches of entries that it received more than once.
	r := h.runner().Status()
	for event, v := range map[string]uint64{"entries_received": r.Counters.EntriesReceived, "bytes_received": r.Counters.BytesReceived,
		"bytes_sent": r.Counters.BytesSent, "pulls": r.Counters.PullsSent, "repeats": r.Counters.Repeats,
		"snapshots_given": r.Counters.SnapshotsGiven, "snapshots_taken": r.Counters.SnapshotsTaken, "alarms": r.Counters.Alarms} {
		send(m.replication, prometheus.CounterValue, float64(v), event)
	}
	// Replication remembers locations that have left, whose lag would grow for ever.
	applied := r.Applied()
	for _, location := range memberNames(status.Members) {
		if upTo, known := applied[location]; known {
			send(m.lag, prometheus.GaugeValue, h.age(upTo)/1000, location)
		}
	}
}

// collectContents sends the metrics of those pipelines, functions and subscriptions of a fabric that the caller may read.
func (c fabricCollector) collectContents(h *hosted, emit func(scrapedSeries)) {
	s := fabricScrape{service: c.node.web.service, labels: c.labelsOf(h.reg.Tenant), emit: emit,
		call: &api.Call{Identity: c.caller, Tenant: h.reg.Tenant, FabricName: h.reg.Name, Fabric: h.fabric}}
	if !h.fabric.Here() || !c.allTenants && s.service.LoadRights(s.call) != nil { // the data is still being copied here, or the caller has no access
		return
	}
	if err := errors.Join(s.collectPipelines(c.node.ctx), s.collectFunctions(c.node.ctx), s.collectSubscriptions()); err != nil {
		c.node.log.Warn("some metrics of a fabric are left out", "fabric", h.reg.Name, "error", err)
	}
}

// fabricScrape reads the contents of one fabric with the rights of the caller.
type fabricScrape struct {
	service *api.Service
	call    *api.Call
	labels  prometheus.Labels
	emit    func(scrapedSeries)
}

type metricSample struct {
	name  string
	kind  prometheus.ValueType
	value float64
	help  string
}

// send adds the labels of the fabric to labels, and sends the samples with them.
func (s fabricScrape) send(labels prometheus.Labels, samples ...metricSample) {
	maps.Copy(labels, s.labels)
	labels["fabric"] = s.call.FabricName
	for _, sample := range samples {
		s.emit(scrapedSeries{sample.name, sample.help, sample.kind, labels, sample.value})
	}
}

func (s fabricScrape) collectFunctions(ctx context.Context) error {
	if !s.call.Rights.AllowsOperation("listDeployments") || !s.call.Rights.AllowsOperation("getDeployment") {
		return nil
	}
	deployments := functions.Of(s.service)
	all, err := deployments.List(ctx, s.call)
	if err != nil {
		return err
	}
	for i := range all {
		stats, err := deployments.Stats(ctx, s.call, &all[i], false)
		if err != nil {
			return err
		}
		s.send(prometheus.Labels{"function": all[i].Name},
			metricSample{"selvedge_function_calls_total", prometheus.CounterValue, float64(stats.Calls), "Calls of a function at this location, including retries."},
			metricSample{"selvedge_function_failures_total", prometheus.CounterValue, float64(stats.Failed), "Calls of a function at this location that failed."},
			metricSample{"selvedge_function_fault_messages", prometheus.GaugeValue, float64(stats.FaultMessages),
				"Messages in the fault stream of a function, including failed HTTP requests; 0 if the caller may not read it."})
	}
	return nil
}
