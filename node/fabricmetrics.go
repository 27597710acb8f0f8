package node

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/selvedge-db/selvedge/access"
)

// fabricCollector exports the metrics of fabrics to one caller. Fabrics of other tenants get
// the label tenant.
type fabricCollector struct {
	node       *Node
	caller     access.Identity
	allTenants bool
}

// fabricMetrics are the descriptions for one value of the label tenant.
type fabricMetrics struct{ events, replication, lag *prometheus.Desc }

func newFabricMetrics(labels prometheus.Labels) fabricMetrics {
	return fabricMetrics{
		events:      prometheus.NewDesc("selvedge_fabric_events_total", "What happened in a fabric since the start.", []string{"fabric", "event"}, labels),
		replication: prometheus.NewDesc("selvedge_replication_events_total", "What replication of a fabric did since the start.", []string{"fabric", "event"}, labels),
		lag:         prometheus.NewDesc("selvedge_replication_lag_seconds", "Age of the oldest own entry that a location has not made durable.", []string{"fabric", "to"}, labels),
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
		if c.allTenants || name.tenant == c.caller.Tenant {
			byTenant[name.tenant] = append(byTenant[name.tenant], h)
		}
	}
	c.node.mu.Unlock()
	for tenant, fabrics := range byTenant {
		var labels prometheus.Labels
		if tenant != c.caller.Tenant {
			labels = prometheus.Labels{"tenant": tenant}
		}
		metrics := newFabricMetrics(labels)
		for _, h := range fabrics {
			metrics.collect(to, h)
			c.collectPipelines(to, h, tenant, labels)
		}
	}
}

func (m fabricMetrics) collect(to chan<- prometheus.Metric, h *hosted) {
	send := func(d *prometheus.Desc, kind prometheus.ValueType, v float64, label string) {
		metric, err := prometheus.NewConstMetric(d, kind, v, h.reg.Name, label)
		if err != nil {
			metric = prometheus.NewInvalidMetric(d, err)
		}
		to <- metric
	}
	s := h.fabric.Status().Counters
	for event, v := range map[string]uint64{"commits": s.Commits, "entries_applied": s.Entries, "documents_merged": s.Merged,
		"conflicts": s.Conflicts, "folds": s.Folds, "purges": s.Purges, "expired": s.Expired, "stale": s.Stale, "unmarked": s.Unmarked} {
		send(m.events, prometheus.CounterValue, float64(v), event)
	}
	r := h.runner().Status()
	for event, v := range map[string]uint64{"entries_received": r.Counters.EntriesReceived, "bytes_received": r.Counters.BytesReceived,
		"bytes_sent": r.Counters.BytesSent, "pulls": r.Counters.PullsSent, "repeats": r.Counters.Repeats,
		"snapshots_given": r.Counters.SnapshotsGiven, "snapshots_taken": r.Counters.SnapshotsTaken, "alarms": r.Counters.Alarms} {
		send(m.replication, prometheus.CounterValue, float64(v), event)
	}
	for location, applied := range r.Applied() {
		send(m.lag, prometheus.GaugeValue, h.age(applied)/1000, location)
	}
}
