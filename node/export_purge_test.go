package node

// DataFolder returns the data folder of a location.
func DataFolder(n *Node) string { return n.cfg.Data }
