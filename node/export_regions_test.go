package node

// StoredIdentity returns the location's raw identity record, which every version reads.
func StoredIdentity(n *Node) string {
	data, _, _ := n.db.Get(identityKey)
	return string(data)
}
