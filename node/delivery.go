package node

import "github.com/selvedge-db/selvedge/stream/partition"

// deliveryOf returns the coordinator of a fabric's stream subscriptions.
func (n *Node) deliveryOf(tenant, name string) (*partition.Coordinator, error) {
	h, err := n.find(tenant, name)
	if err != nil {
		return nil, err
	}
	return h.delivery.Load(), nil
}
