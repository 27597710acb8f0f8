package http

import "github.com/selvedge-db/selvedge/api"

// Tally is a snapshot of a server's counters since its start. In a location of several machines, each follower sends it to the leader.
type Tally struct {
	Requests   [methods][classes]uint64 // by HTTP method and status class (2 for 2xx)
	Nanos      [methods]uint64          // total duration of the requests
	Latency    [latencyBuckets]uint64
	Operations map[string][classes]uint64 // requests by operation ID and status class
	Queries    api.Figures                // the query metrics
}

// Tally reads the counters.
func (s *Server) Tally() Tally {
	m := s.metrics
	t := Tally{Operations: map[string][classes]uint64{}, Queries: m.figures()}
	for method := range methods {
		t.Nanos[method] = m.nanos[method].Load()
		for class := range classes {
			t.Requests[method][class] = m.requests[method][class].Load()
		}
	}
	for i := range t.Latency {
		t.Latency[i] = m.latency.buckets[i].Load()
	}
	for id, r := range m.routes.byID {
		var counts [classes]uint64
		for class := range counts {
			counts[class] = r.answered[class].Load()
		}
		if counts != [classes]uint64{} {
			t.Operations[id] = counts
		}
	}
	return t
}

// AddTally adds the difference between two tallies of a follower to the metrics.
func (s *Server) AddTally(now, before *Tally) {
	m := s.metrics
	for method := range methods {
		m.nanos[method].Add(now.Nanos[method] - before.Nanos[method])
		for class := range classes {
			m.requests[method][class].Add(now.Requests[method][class] - before.Requests[method][class])
		}
	}
	for i, n := range now.Latency {
		m.latency.buckets[i].Add(n - before.Latency[i])
	}
	for id, counts := range now.Operations {
		if r := m.routes.byID[id]; r != nil { // a newer follower may have more operations
			for class, n := range counts {
				r.answered[class].Add(n - before.Operations[id][class])
			}
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	addMetricsDelta(&m.followers, now.Queries, before.Queries)
}

// figures returns the query metrics, summed over the machines of the location.
func (m *metrics) figures() api.Figures {
	sum := m.service.Figures()
	m.mu.Lock()
	defer m.mu.Unlock()
	addMetricsDelta(&sum, m.followers, api.Figures{})
	return sum
}

func addMetricsDelta(sum *api.Figures, now, before api.Figures) {
	sum.Started += now.Started - before.Started
	sum.Failed += now.Failed - before.Failed
	sum.Running += now.Running - before.Running
	sum.Slow += now.Slow - before.Slow
	sum.Cursors += now.Cursors - before.Cursors
	sum.Transactions += now.Transactions - before.Transactions
	sum.Jobs += now.Jobs - before.Jobs
	sum.CursorBytes += now.CursorBytes - before.CursorBytes
	for i := range sum.Refused {
		sum.Refused[i] += now.Refused[i] - before.Refused[i]
	}
}
