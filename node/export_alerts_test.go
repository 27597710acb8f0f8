package node

// WriteStalls counts the write stalls of the store, including one that has not ended.
func (n *Node) WriteStalls() float64 { return float64(n.db.Metrics().Stalls) }
