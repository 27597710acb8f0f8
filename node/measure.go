package node

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	web_ "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/node/figures"
	"github.com/selvedge-db/selvedge/store/kv"
)

// metricHistoryPrefix is the store's key prefix for the history of the location's metrics ("figures").
var metricHistoryPrefix = []byte("nh")

// counterSample is a snapshot of a location's counters.
type counterSample struct {
	at                       time.Duration // monotonic
	web                      *web_.Counters
	commits, applied         uint64
	conflicts                uint64
	bytesSent, bytesReceived uint64
	cpu                      time.Duration
	lagMs                    float64
	queries                  api.Figures
	store                    kv.Metrics
}

// recordedMetrics defines each metric of the history as a function of two samples.
var recordedMetrics = []struct {
	figures.Figure
	compute func(now, before *counterSample) float64
}{
	{figures.Figure{Name: "succeeded"}, statusClassRate(2)},
	{figures.Figure{Name: "redirected"}, statusClassRate(3)},
	{figures.Figure{Name: "refused"}, statusClassRate(4)},
	{figures.Figure{Name: "failed"}, statusClassRate(5)},
	{figures.Figure{Name: "p50Ms", Max: true}, percentile(0.5)},
	{figures.Figure{Name: "p95Ms", Max: true}, percentile(0.95)},
	{figures.Figure{Name: "p99Ms", Max: true}, percentile(0.99)},
	{figures.Figure{Name: "commits"}, rate(func(r *counterSample) uint64 { return r.commits })},
	{figures.Figure{Name: "applied"}, rate(func(r *counterSample) uint64 { return r.applied })},
	{figures.Figure{Name: "conflicts"}, rate(func(r *counterSample) uint64 { return r.conflicts })},
	{figures.Figure{Name: "bytesSent"}, rate(func(r *counterSample) uint64 { return r.bytesSent })},
	{figures.Figure{Name: "bytesReceived"}, rate(func(r *counterSample) uint64 { return r.bytesReceived })},
	{figures.Figure{Name: "lagMs", Max: true}, func(now, _ *counterSample) float64 { return now.lagMs }},
	{figures.Figure{Name: "queries"}, rate(func(r *counterSample) uint64 { return r.queries.Started })},
	{figures.Figure{Name: "queriesFailed"}, rate(func(r *counterSample) uint64 { return r.queries.Failed })},
	{figures.Figure{Name: "running", Max: true}, gauge(func(r *counterSample) int64 { return int64(r.queries.Running) })},
	{figures.Figure{Name: "cursors", Max: true}, gauge(func(r *counterSample) int64 { return int64(r.queries.Cursors) })},
	{figures.Figure{Name: "transactions", Max: true}, gauge(func(r *counterSample) int64 { return int64(r.queries.Transactions) })},
	{figures.Figure{Name: "diskBytes"}, gauge(func(r *counterSample) int64 { return r.store.DiskBytes })},
	{figures.Figure{Name: "logBytes"}, gauge(func(r *counterSample) int64 { return r.store.LogBytes })},
	{figures.Figure{Name: "memtableBytes"}, gauge(func(r *counterSample) int64 { return r.store.MemtableBytes })},
	{figures.Figure{Name: "cacheBytes"}, gauge(func(r *counterSample) int64 { return r.store.CacheBytes })},
	{figures.Figure{Name: "memoryBytes"}, gauge(func(*counterSample) int64 { return memoryBytes() })},
	{figures.Figure{Name: "cores"}, func(now, before *counterSample) float64 {
		return float64(now.cpu-before.cpu) / float64(now.at-before.at)
	}},
}

// gauge reports the current value.
func gauge(compute func(*counterSample) int64) func(now, before *counterSample) float64 {
	return func(now, _ *counterSample) float64 { return float64(compute(now)) }
}

// rate reports a counter's growth per second, or NaN if the counter was reset.
func rate(compute func(*counterSample) uint64) func(now, before *counterSample) float64 {
	return func(now, before *counterSample) float64 {
		if compute(now) < compute(before) {
			return math.NaN()
		}
		return float64(compute(now)-compute(before)) / (now.at - before.at).Seconds()
	}
}

// statusClassRate reports the rate of HTTP replies whose status begins with the digit c.
func statusClassRate(c int) func(now, before *counterSample) float64 {
	return rate(func(r *counterSample) uint64 { return r.web.Classes[c] })
}

func percentile(quantile float64) func(now, before *counterSample) float64 {
	return func(now, before *counterSample) float64 {
		took, known := now.web.Percentile(before.web, quantile)
		if !known {
			return math.NaN()
		}
		return ms(took)
	}
}

// meter samples and records the metrics of a location.
type meter struct {
	node     *Node
	recorder *figures.Recorder
}

// newMeter loads the recorded history.
func newMeter(n *Node) (*meter, error) {
	var list []figures.Figure
	for _, m := range recordedMetrics {
		list = append(list, m.Figure)
	}
	recorder, err := figures.Open(n.db, metricHistoryPrefix, list)
	n.usage.node = n
	return &meter{n, recorder}, err
}

// run samples until the context ends.
func (m *meter) run(ctx context.Context) {
	for before := m.read(); env.Sleep(ctx, m.node.env.Clock, figures.Interval) == nil; {
		before = m.record(before)
		m.node.web.service.MeasureTenants()
		m.node.usage.take() // samples the usage of each tenant
	}
}

// record stores the metrics for the time since an earlier sample, and returns the current sample.
func (m *meter) record(before *counterSample) *counterSample {
	now, values := m.read(), make([]float64, len(recordedMetrics))
	for i, f := range recordedMetrics {
		values[i] = f.compute(now, before)
	}
	if err := m.recorder.Add(m.node.env.Clock.WallMs(), values); err != nil {
		m.node.log.Debug("the metric history was not stored", "error", err) // a failing store reports itself
	}
	return now
}

func (m *meter) read() *counterSample {
	n := m.node
	r := &counterSample{at: n.env.Clock.Monotonic(), web: n.web.server.Counters(), queries: n.web.server.Tally().Queries, store: n.db.Metrics(), cpu: env.ProcessorTime()}
	for _, h := range n.all() {
		commits, applied := h.counted() // local commits, and entries applied from other locations
		r.commits, r.applied = r.commits+commits, r.applied+applied
		r.conflicts += h.fabric.Status().Counters.Conflicts
		status := h.runner().Status()
		r.bytesSent, r.bytesReceived = r.bytesSent+status.Counters.BytesSent, r.bytesReceived+status.Counters.BytesReceived
		if applied := slices.Collect(maps.Values(status.Applied())); len(applied) > 0 {
			r.lagMs = max(r.lagMs, h.age(slices.Min(applied))) // the age of the oldest local entry that the slowest peer lacks
		}
	}
	return r
}

// History returns the history of this location's metrics, or of a tenant's usage here.
func (n *Node) History(tenant, span string) (api.History, error) {
	if tenant != "" {
		return n.usage.read(tenant, span)
	}
	h, err := n.meter.history(span)
	if err == nil && n.sets.HasOthers() {
		n.sets.AddHistories(&h, span)
	}
	return h, err
}

// history covers only this replica set.
func (m *meter) history(span string) (api.History, error) {
	for _, s := range figures.Spans {
		if s.Name != span {
			continue
		}
		out := api.History{StepMs: s.Step().Milliseconds()}
		out.At, out.Columns = m.recorder.Read(s, m.node.env.Clock.WallMs())
		for _, metric := range recordedMetrics {
			out.Names = append(out.Names, metric.Name)
		}
		return out, nil
	}
	return api.History{}, api.Fail(api.BadParameter, "span: want minutes, hour, day or month, not %q", span)
}
