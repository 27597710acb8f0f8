package replication

// OutgrowCounters advances the counters of a successor beyond the start of the next generation, as many sessions would.
func OutgrowCounters(m *Machine) {
	for _, p := range m.peers {
		p.hellos.given += 2 * counterRange
		p.out.generation += 2 * counterRange
	}
}
