package node

import (
	"encoding/json"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/metering"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/node/figures"
)

// usagePrefix is the store's key prefix for tenants' usage. The tenant's name and a zero byte follow it.
const usagePrefix = "nu"

// usageMarksKey has the metering.Mark of each further replica set, as JSON. No tenant has an empty name.
const usageMarksKey = usagePrefix + "\x00"

// tenantMetrics defines each usage metric of a tenant as a function of its current and previous counters. Package figures stores
// their history, and a Figure is the name of a metric with the way in which it is aggregated.
var tenantMetrics = []struct {
	figures.Figure
	compute func(now, before *api.UsageCounters) float64
}{
	{figures.Figure{Name: "calls", Sum: true}, requestCount(operation.Calls)},
	{figures.Figure{Name: "reads", Sum: true}, requestCount(operation.Reads)},
	{figures.Figure{Name: "writes", Sum: true}, requestCount(operation.Writes)},
	{figures.Figure{Name: "queries", Sum: true}, requestCount(operation.Queries)},
	{figures.Figure{Name: "streams", Sum: true}, requestCount(operation.Streams)},
	{figures.Figure{Name: "processorMs", Sum: true}, func(now, before *api.UsageCounters) float64 { return ms(now.Processor - before.Processor) }},
	{figures.Figure{Name: "bytesIn", Sum: true}, func(now, before *api.UsageCounters) float64 { return float64(now.In - before.In) }},
	{figures.Figure{Name: "bytesOut", Sum: true}, func(now, before *api.UsageCounters) float64 { return float64(now.Out - before.Out) }},
	{figures.Figure{Name: "openStreams", Max: true}, func(now, _ *api.UsageCounters) float64 { return float64(now.Streams) }},
	{figures.Figure{Name: "storedBytes", Max: true}, func(now, _ *api.UsageCounters) float64 { return float64(now.Stored) }},
}

func requestCount(class operation.Class) func(now, before *api.UsageCounters) float64 {
	return func(now, before *api.UsageCounters) float64 {
		return float64(now.Requests[class] - before.Requests[class])
	}
}

// usage records the resource usage of tenants.
type usage struct {
	node     *Node
	mu       waitlock.Mutex
	previous map[string]api.UsageCounters // by tenant, the counters at the last sample; guarded by mu
	marks    map[uint64]metering.Mark     // as stored; guarded by mu
}

func usageMetrics() (list []figures.Figure) {
	for i := range tenantMetrics {
		list = append(list, tenantMetrics[i].Figure)
	}
	return list
}

func usageKey(tenant string) []byte { return []byte(usagePrefix + tenant + "\x00") }

// take records the usage since the last call.
func (u *usage) take() {
	u.mu.Lock()
	defer u.mu.Unlock()
	now, old, list := u.node.env.Clock.WallMs(), u.previous, usageMetrics()
	service, current := u.node.web.service, map[string]api.UsageCounters{}
	tenants, _ := service.Accounting()
	service.EachTenant(func(name string, counters api.UsageCounters) { current[name] = counters })
	if marks := tenants.Marks(); !maps.Equal(marks, u.marks) {
		if err := u.node.registry.Put([]byte(usageMarksKey), marks); err != nil {
			u.node.log.Debug("the usage of tenants is stored with the next sample", "error", err)
			return
		}
		u.marks = marks
	}
	u.previous = current
	for name, counters := range current {
		before, known := old[name]
		if counters.Processor < before.Processor || counters.Out < before.Out {
			before = api.UsageCounters{} // the tenant's counters were reset
		}
		if !known {
			tenants.RestoreEgress(name, u.sentToday(name, now))
		}
		if counters == before {
			continue
		}
		values := make([]float64, len(tenantMetrics))
		for i := range tenantMetrics {
			values[i] = tenantMetrics[i].compute(&counters, &before)
		}
		if err := figures.Append(u.node.db, usageKey(name), list, now, values); err != nil {
			u.node.log.Debug("the usage of a tenant was not stored", "tenant", name, "error", err)
		}
	}
}

// restoreMarks precedes the first report of a further replica set.
func (u *usage) restoreMarks(n *Node) {
	var marks map[uint64]metering.Mark
	data, found, err := n.db.Get([]byte(usageMarksKey))
	if found {
		err = json.Unmarshal(data, &marks)
	}
	if err != nil {
		n.log.Warn("cannot read which reports of usage were counted: the last one of each set may count twice", "error", err)
	}
	tenants, _ := n.web.service.Accounting()
	tenants.RestoreMarks(marks)
}

// forget deletes the usage of a removed tenant, so that a new tenant of that name starts at zero.
func (u *usage) forget(n *Node, tenant string) {
	defer n.web.flushFollowers()
	u.mu.Lock()
	defer u.mu.Unlock()
	tenants, _ := n.web.service.Accounting()
	tenants.Drop(tenant)
	n.web.service.Sets.ForgetTenant(tenant)
	delete(u.previous, tenant)
	if err := figures.Remove(n.db, usageKey(tenant)); err != nil {
		n.log.Warn("the usage of a removed tenant was not deleted", "tenant", tenant, "error", err)
	}
}

// sentToday returns the recorded bytes sent to a tenant since midnight UTC.
func (u *usage) sentToday(tenant string, now int64) (sum int64) {
	h, err := u.read(tenant, "day")
	if err != nil {
		u.node.log.Debug("the usage of a tenant cannot be read", "tenant", tenant, "error", err)
		return 0
	}
	midnight := now - now%(24*time.Hour).Milliseconds()
	for i, bytes := range h.Columns[slices.Index(h.Names, "bytesOut")] {
		if h.At[i] >= midnight {
			sum += int64(bytes)
		}
	}
	return sum
}

// read returns the history of a tenant's usage.
func (u *usage) read(tenant, span string) (api.History, error) {
	for _, s := range figures.Spans[1:] { // hour, day and month
		if s.Name != span {
			continue
		}
		recorder, err := figures.Open(u.node.db, usageKey(tenant), usageMetrics())
		if err != nil {
			return api.History{}, err
		}
		out := api.History{StepMs: s.Step().Milliseconds()}
		out.At, out.Columns = recorder.Read(s, u.node.env.Clock.WallMs())
		for i, f := range tenantMetrics {
			out.Names = append(out.Names, f.Name)
			for k, v := range out.Columns[i] {
				if f.Sum && math.IsNaN(v) {
					out.Columns[i][k] = 0
				}
			}
		}
		return out, nil
	}
	return api.History{}, api.Fail(api.BadParameter, "span: want hour, day or month, not %q", span)
}
