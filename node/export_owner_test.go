package node

import "github.com/selvedge-db/selvedge/stream/partition"

// HasConnectedPeer reports whether a shutdown would find a peer to send the fabric's last subscription positions to.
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
