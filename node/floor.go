package node

import (
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// floorLevel returns the feature level that every location has had, as far as this one knows. Package membership raises it.
func (n *Node) floorLevel() uint32 { return max(n.floor.Load(), feature.Oldest) }

// withinFloor returns the level of a fabric, given the lowest of its members or 0 while one has not been heard. Until the floor has
// risen, an unheard member may run the previous release, and such a location may yet join.
func (n *Node) withinFloor(heard uint32) uint32 {
	if floor := n.floorLevel(); floor < feature.Current {
		return floor
	}
	return heard
}

// adoptFloor marks the store before any fabric here uses the level.
func (n *Node) adoptFloor(floor uint32) error {
	if floor <= n.floorLevel() {
		return nil
	}
	if n.db.ReadOnly() == nil {
		if err := n.registry.UpdateIdentity(func(id *registry.Identity) { id.Floor = floor }); err != nil {
			return err
		}
	}
	n.floor.Store(floor)
	n.log.Info("all locations have the same release, so earlier ones are refused from now on", "level", floor)
	return nil
}
