package node

import "github.com/selvedge-db/selvedge/stream/partition"

// HasConnectedPeer reports whether a shutdown would find a location to hand a fabric's positions to.
func (n *Node) HasConnectedPeer(tenant, name string) bool {
	h, err := n.find(tenant, name)
	return err == nil && hasConnectedPeer(h.runner().Status())
}

// Delivery returns the coordinator of a fabric's subscriptions.
func (n *Node) Delivery(tenant, name string) (*partition.Coordinator, error) {
	h, err := n.find(tenant, name)
	if err != nil {
		return nil, err
	}
	return h.delivery.Load(), nil
}
