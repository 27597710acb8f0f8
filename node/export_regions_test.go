package node

// StoredIdentity returns the identity record as any version reads it.
func StoredIdentity(n *Node) string {
	data, _, _ := n.db.Get(identityKey)
	return string(data)
}
