package redis

import (
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// Counters counts the Redis clients of a machine. Like their connections, it outlasts a change of the machine's role.
type Counters struct {
	open, blocked, subscribers, commands, errors atomic.Int64
}

// Tally is a snapshot of Metrics. In a location of several machines, each follower sends it to the owner.
type Tally struct {
	Open, Blocked, Subscribers int64 // gauges
	Commands, Errors           int64
}

// Metrics shows the counters of a machine since it took its role, together with those of its followers.
type Metrics struct {
	own              *Counters
	commands, errors int64 // of own, when the role began

	mu        sync.Mutex
	followers Tally
}

// NewMetrics returns a collector, which the caller registers.
func NewMetrics(own *Counters) *Metrics {
	return &Metrics{own: own, commands: own.commands.Load(), errors: own.errors.Load()}
}

// Counters returns those of this machine, for Protocol.
func (m *Metrics) Counters() *Counters { return m.own }

// Tally reads the figures.
func (m *Metrics) Tally() Tally {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.followers.plus(1, Tally{m.own.open.Load(), m.own.blocked.Load(), m.own.subscribers.Load(), m.own.commands.Load() - m.commands, m.own.errors.Load() - m.errors})
}

// AddTally adds the difference between two tallies of a follower.
func (m *Metrics) AddTally(now, before Tally) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.followers = m.followers.plus(1, now).plus(-1, before)
}

func (t Tally) plus(sign int64, u Tally) Tally {
	return Tally{t.Open + sign*u.Open, t.Blocked + sign*u.Blocked, t.Subscribers + sign*u.Subscribers, t.Commands + sign*u.Commands, t.Errors + sign*u.Errors}
}

// Describe implements prometheus.Collector.
func (m *Metrics) Describe(to chan<- *prometheus.Desc) { prometheus.DescribeByCollect(m, to) }

// Collect implements prometheus.Collector.
func (m *Metrics) Collect(to chan<- prometheus.Metric) {
	send := func(name string, kind prometheus.ValueType, value int64, help string) {
		to <- prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, nil, nil), kind, float64(value))
	}
	t := m.Tally()
	send("selvedge_redis_connections", prometheus.GaugeValue, t.Open, "Redis clients that are connected.")
	send("selvedge_redis_blocked_connections", prometheus.GaugeValue, t.Blocked, "Redis clients that wait in a blocking pop or in WAIT.")
	send("selvedge_redis_subscribers", prometheus.GaugeValue, t.Subscribers, "Redis clients that have subscriptions.")
	send("selvedge_redis_commands_total", prometheus.CounterValue, t.Commands, "Commands that Redis clients sent.")
	send("selvedge_redis_errors_total", prometheus.CounterValue, t.Errors, "Commands of Redis clients that were answered with an error.")
}
