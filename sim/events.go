package sim

// hasExpiry reports whether the documents of a collection expire. With Config.Events such a collection publishes its changes, so its
// expired documents are removed by transactions.
func hasExpiry(collection string) bool {
	return collection == "kv" || collection == "ttl" || collection == "late"
}

// removeExpired removes the expired documents whose expiry this location publishes.
func (s *site) removeExpired() {
	if !s.w.cfg.Events || !s.serves() || s.timing.bad {
		return
	}
	writes, _, err := s.core.Streams().ExpiryRemovals(s.wall())
	if err != nil {
		s.broke("looking for expired documents", err)
		return
	}
	s.w.count.Lapsed += uint64(len(writes))
	s.remove(writes)
}
