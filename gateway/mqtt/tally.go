package mqtt

// Tally is a snapshot of a server's counters since its start. In a location of several machines, each follower sends it to the
// leader. It omits connections, because they all pass through the leader, which counts them.
type Tally struct{ Received, Sent, Refused int64 }

// Tally reads the counters.
func (s *Server) Tally() Tally {
	m := &s.metrics
	return Tally{m.received.Load(), m.sent.Load(), m.refused.Load()}
}

// AddTally adds the difference between two tallies of a follower to the metrics.
func (s *Server) AddTally(now, before Tally) {
	s.metrics.received.Add(now.Received - before.Received)
	s.metrics.sent.Add(now.Sent - before.Sent)
	s.metrics.refused.Add(now.Refused - before.Refused)
}
