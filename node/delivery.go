package node

import "github.com/selvedge-db/selvedge/stream/partition"

// deliveryOf returns the coordinator of a fabric's stream subscriptions.
func (n *Node) deliveryOf(tenant, name string) (*partition.Coordinator, error) {
	h, err := n.find(tenant, name)
	if err != nil {
		return nil, err
	}
	return h.coordinator(), nil
}

// coordinator returns a stopped one for a copy that this machine has never owned, as it does for one that it owns no longer. During a move,
// the name of a fabric can lead a background task to such a copy.
func (h *hosted) coordinator() *partition.Coordinator {
	c := h.delivery.Load()
	if c == nil {
		c = partition.Start(partition.Config{Clock: h.node.env.Clock, Rand: h.node.env.Rand})
		c.Stop()
	}
	return c
}
