package sim

// hasExpiry reports whether the documents of one of the simulator's collections expire. With Config.Events such a collection
// publishes its changes, so its expired documents are removed by transactions.
func hasExpiry(collection string) bool {
	return collection == "kv" || collection == "ttl" || collection == "late"
}

// removeExpired removes the expired documents for which this location must publish the expiry event.
func (s *site) removeExpired() {
	if !s.w.cfg.Events || !s.serves() || s.timing.bad { // timing.bad: the location distrusts its clock and refuses writes
		return
	}
	writes, _, err := s.core.Streams().ExpiryRemovals(s.wall())
	if err != nil {
		s.broke("looking for expired documents", err)
		return
	}
	s.w.count.Lapsed += uint64(len(writes))
	s.submitRemovals(writes)
}
