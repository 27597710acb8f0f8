package node

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/node/figures"
)

// usageKeys is where the store keeps what tenants used: behind it the name of one, and a zero.
const usageKeys = "nu"

// used are the figures of a tenant, each as it follows from its counters now and before.
var used = []struct {
	figures.Figure
	of func(now, before *api.Used) float64
}{
	{figures.Figure{Name: "calls", Sum: true}, requests(api.ClassCalls)},
	{figures.Figure{Name: "reads", Sum: true}, requests(api.ClassReads)},
	{figures.Figure{Name: "writes", Sum: true}, requests(api.ClassWrites)},
	{figures.Figure{Name: "queries", Sum: true}, requests(api.ClassQueries)},
	{figures.Figure{Name: "streams", Sum: true}, requests(api.ClassStreams)},
	{figures.Figure{Name: "processorMs", Sum: true}, func(now, before *api.Used) float64 { return ms(now.Processor - before.Processor) }},
	{figures.Figure{Name: "bytesIn", Sum: true}, func(now, before *api.Used) float64 { return float64(now.In - before.In) }},
	{figures.Figure{Name: "bytesOut", Sum: true}, func(now, before *api.Used) float64 { return float64(now.Out - before.Out) }},
	{figures.Figure{Name: "openStreams", Most: true}, func(now, _ *api.Used) float64 { return float64(now.Streams) }},
	{figures.Figure{Name: "storedBytes", Most: true}, func(now, _ *api.Used) float64 { return float64(now.Stored) }},
}

func requests(class api.Class) func(now, before *api.Used) float64 {
	return func(now, before *api.Used) float64 { return float64(now.Requests[class] - before.Requests[class]) }
}

// usage keeps what tenants use.
type usage struct {
	node   *Node
	mu     sync.Mutex
	before map[string]api.Used // guarded by mu
}

func usageFigures() (list []figures.Figure) {
	for i := range used {
		list = append(list, used[i].Figure)
	}
	return list
}

func usageKey(tenant string) []byte { return []byte(usageKeys + tenant + "\x00") }

// take keeps what was used since the last call.
func (u *usage) take() {
	u.mu.Lock()
	defer u.mu.Unlock()
	now, old, list := u.node.env.Clock.WallMs(), u.before, usageFigures()
	u.before = map[string]api.Used{}
	service := u.node.web.service
	service.EachTenant(func(name string, counted api.Used) {
		before, known := old[name]
		if counted.Processor < before.Processor || counted.Out < before.Out {
			before = api.Used{} // the tenant was forgotten and came again meanwhile
		}
		u.before[name] = counted
		if !known {
			service.SentBefore(name, u.sentToday(name, now))
		}
		if counted == before {
			return
		}
		values := make([]float64, len(used))
		for i := range used {
			values[i] = used[i].of(&counted, &before)
		}
		if err := figures.Append(u.node.db, usageKey(name), list, now, values); err != nil {
			u.node.log.Debug("the usage of a tenant is not kept", "tenant", name, "error", err)
		}
	})
}

// forget drops what a tenant has used, which was removed: the next one of its name is another.
func (u *usage) forget(n *Node, tenant string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	api.ForgetTenant(n.web.service, tenant)
	delete(u.before, tenant)
	if err := figures.Remove(n.db, usageKey(tenant)); err != nil {
		n.log.Warn("the usage of a removed tenant stays", "tenant", tenant, "error", err)
	}
}

// sentToday gives the bytes that went to a tenant since midnight, as they were kept.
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

// read gives what a tenant used.
func (u *usage) read(tenant, span string) (api.History, error) {
	for _, s := range figures.Spans[1:] {
		if s.Name != span {
			continue
		}
		recorder, err := figures.Open(u.node.db, usageKey(tenant), usageFigures())
		if err != nil {
			return api.History{}, err
		}
		out := api.History{StepMs: s.Step().Milliseconds()}
		out.At, out.Columns = recorder.Read(s, u.node.env.Clock.WallMs())
		for i, f := range used {
			out.Names = append(out.Names, f.Name)
			for k, v := range out.Columns[i] {
				if f.Sum && math.IsNaN(v) {
					out.Columns[i][k] = 0
				}
			}
		}
		return out, nil
	}
	return api.History{}, api.Fail(api.BadParameter, "span: one of hour, day and month is wanted, not %q", span)
}
