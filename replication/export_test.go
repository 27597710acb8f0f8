package replication

// OutgrowCounters advances the per-peer session counters of m, a Machine that has replaced another, past the range reserved for
// it, as very many sessions would.
func OutgrowCounters(m *Machine) {
	for _, p := range m.peers {
		p.hellos.given += 2 * counterRange // the number of the last Hello sent to the peer
		p.out.generation += 2 * counterRange
	}
}
