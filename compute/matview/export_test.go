package matview

// ReadUpTo is the number of the group of commits up to which a materialized query has read the log.
func (v *Views) ReadUpTo(name string) uint64 {
	one := v.find(name).status
	one.mu.Lock()
	defer one.mu.Unlock()
	return one.order
}
