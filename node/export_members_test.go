package node

import "context"

// CreationDelay is how long a first start listens for an existing planet.
const CreationDelay = creationDelay

// Listed reports whether the list of a fabric names a location.
func (n *Node) Listed(tenant, name, location string) bool {
	return n.latest()[fabricName{tenant, name}].Locations[location]
}

// EvictUnchecked evicts as if the anchor had answered the check just before.
func (n *Node) EvictUnchecked(ctx context.Context, tenant, name, location string) error {
	h, err := n.find(tenant, name)
	if err != nil {
		return err
	}
	return (&eviction{node: n, tenant: tenant, location: location, fabrics: []*hosted{h}}).run(ctx)
}
