package sim

// hasExpiry reports whether the simulator gives the named collection a TTL. With Config.Events such a collection publishes its
// changes, so each expiry needs a transaction that removes the document.
func hasExpiry(collection string) bool {
	return collection == "kv" || collection == "ttl" || collection == "late"
}

// removeExpired commits the removal of the expired documents for which this simulated location must publish the expiry event.
func (s *site) removeExpired() {
	if !s.w.cfg.Events || !s.serves() || s.timing.bad { // the location must accept requests and trust its clock
		return
	}
	writes, _, err := s.core.Streams().ExpiryRemovals(s.wall())
	if err != nil {
		s.broke("looking for expired documents", err)
		return
	}
	s.w.count.Lapsed += uint64(len(writes)) // counts expired documents
	s.submitRemovals(writes)
}
