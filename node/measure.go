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

// figureKeys is where the store keeps the figures of the location.
var figureKeys = []byte("nh")

// reading is what a location has counted at one moment.
type reading struct {
	at                       time.Duration // monotonic
	web                      *web_.Counted
	commits, applied         uint64
	conflicts                uint64
	bytesSent, bytesReceived uint64
	cpu                      time.Duration
	lagMs                    float64
	queries                  api.Figures
	store                    kv.Metrics
}

// measured are the figures that are kept, each as it follows from two readings.
var measured = []struct {
	figures.Figure
	of func(now, before *reading) float64
}{
	{figures.Figure{Name: "succeeded"}, class(2)},
	{figures.Figure{Name: "redirected"}, class(3)},
	{figures.Figure{Name: "refused"}, class(4)},
	{figures.Figure{Name: "failed"}, class(5)},
	{figures.Figure{Name: "p50Ms", Most: true}, percentile(0.5)},
	{figures.Figure{Name: "p95Ms", Most: true}, percentile(0.95)},
	{figures.Figure{Name: "p99Ms", Most: true}, percentile(0.99)},
	{figures.Figure{Name: "commits"}, rate(func(r *reading) uint64 { return r.commits })},
	{figures.Figure{Name: "applied"}, rate(func(r *reading) uint64 { return r.applied })},
	{figures.Figure{Name: "conflicts"}, rate(func(r *reading) uint64 { return r.conflicts })},
	{figures.Figure{Name: "bytesSent"}, rate(func(r *reading) uint64 { return r.bytesSent })},
	{figures.Figure{Name: "bytesReceived"}, rate(func(r *reading) uint64 { return r.bytesReceived })},
	{figures.Figure{Name: "lagMs", Most: true}, func(now, _ *reading) float64 { return now.lagMs }},
	{figures.Figure{Name: "queries"}, rate(func(r *reading) uint64 { return r.queries.Started })},
	{figures.Figure{Name: "queriesFailed"}, rate(func(r *reading) uint64 { return r.queries.Failed })},
	{figures.Figure{Name: "running", Most: true}, gauge(func(r *reading) int64 { return int64(r.queries.Running) })},
	{figures.Figure{Name: "cursors", Most: true}, gauge(func(r *reading) int64 { return int64(r.queries.Cursors) })},
	{figures.Figure{Name: "transactions", Most: true}, gauge(func(r *reading) int64 { return int64(r.queries.Transactions) })},
	{figures.Figure{Name: "diskBytes"}, gauge(func(r *reading) int64 { return r.store.DiskBytes })},
	{figures.Figure{Name: "logBytes"}, gauge(func(r *reading) int64 { return r.store.LogBytes })},
	{figures.Figure{Name: "memtableBytes"}, gauge(func(r *reading) int64 { return r.store.MemtableBytes })},
	{figures.Figure{Name: "cacheBytes"}, gauge(func(r *reading) int64 { return r.store.CacheBytes })},
	{figures.Figure{Name: "memoryBytes"}, gauge(func(*reading) int64 { return memoryBytes() })},
	{figures.Figure{Name: "cores"}, func(now, before *reading) float64 { return float64(now.cpu-before.cpu) / float64(now.at-before.at) }},
}

// gauge is what something is at the moment.
func gauge(of func(*reading) int64) func(now, before *reading) float64 {
	return func(now, _ *reading) float64 { return float64(of(now)) }
}

// rate is the growth of a counter per second; nothing is known when it is smaller than before.
func rate(of func(*reading) uint64) func(now, before *reading) float64 {
	return func(now, before *reading) float64 {
		if of(now) < of(before) {
			return math.NaN()
		}
		return float64(of(now)-of(before)) / (now.at - before.at).Seconds()
	}
}

func class(c int) func(now, before *reading) float64 {
	return rate(func(r *reading) uint64 { return r.web.Classes[c] })
}

func percentile(share float64) func(now, before *reading) float64 {
	return func(now, before *reading) float64 {
		took, known := now.web.Percentile(before.web, share)
		if !known {
			return math.NaN()
		}
		return ms(took)
	}
}

// meter takes the figures of a location and keeps them.
type meter struct {
	node *Node
	kept *figures.Recorder
}

// newMeter reads what was kept.
func newMeter(n *Node) (*meter, error) {
	var list []figures.Figure
	for _, m := range measured {
		list = append(list, m.Figure)
	}
	kept, err := figures.Open(n.db, figureKeys, list)
	n.usage.node = n
	return &meter{n, kept}, err
}

// run takes figures as long as the location runs.
func (m *meter) run(ctx context.Context) {
	for before := m.read(); env.Sleep(ctx, m.node.env.Clock, figures.Every) == nil; {
		before = m.keep(before)
		m.node.web.service.MeasureTenants()
		m.node.usage.take()
	}
}

// keep keeps what was measured since an earlier reading, and gives the present one.
func (m *meter) keep(before *reading) *reading {
	now, values := m.read(), make([]float64, len(measured))
	for i, f := range measured {
		values[i] = f.of(now, before)
	}
	if err := m.kept.Add(m.node.env.Clock.WallMs(), values); err != nil {
		m.node.log.Debug("figures are not kept", "error", err) // a store that fails says so itself
	}
	return now
}

func (m *meter) read() *reading {
	n := m.node
	r := &reading{at: n.env.Clock.Monotonic(), web: n.web.server.Counted(), queries: n.web.service.Figures(), store: n.db.Metrics(), cpu: env.ProcessorTime()}
	for _, h := range n.all() {
		commits, applied := h.counted()
		r.commits, r.applied = r.commits+commits, r.applied+applied
		r.conflicts += h.fabric.Status().Counters.Conflicts
		status := h.runner().Status()
		r.bytesSent, r.bytesReceived = r.bytesSent+status.Counters.BytesSent, r.bytesReceived+status.Counters.BytesReceived
		if applied := slices.Collect(maps.Values(status.Applied())); len(applied) > 0 {
			r.lagMs = max(r.lagMs, h.age(slices.Min(applied)))
		}
	}
	return r
}

// History gives how the figures of this location went, or what a tenant used here.
func (n *Node) History(tenant, span string) (api.History, error) {
	if tenant != "" {
		return n.usage.read(tenant, span)
	}
	for _, s := range figures.Spans {
		if s.Name != span {
			continue
		}
		out := api.History{StepMs: s.Step().Milliseconds()}
		out.At, out.Columns = n.meter.kept.Read(s, n.env.Clock.WallMs())
		for _, m := range measured {
			out.Names = append(out.Names, m.Name)
		}
		return out, nil
	}
	return api.History{}, api.Fail(api.BadParameter, "span: one of minutes, hour, day and month is wanted, not %q", span)
}
