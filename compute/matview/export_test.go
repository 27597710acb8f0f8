package matview

// ReadUpTo returns the number of the last group commit that a materialized query has read from the log.
func (v *Views) ReadUpTo(name string) uint64 {
	status := v.find(name).status
	status.mu.Lock()
	defer status.mu.Unlock()
	return status.order
}
