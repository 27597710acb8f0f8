package node

import (
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// Suppose that the fabric "shop" keeps some rows in the EU. They go to its region "eu", a child fabric that only the EU locations store.
// A region depends on its parent, so a location must join "shop" before "eu", and leave "eu" before "shop". Package membership keeps that order.
//
// The desired state is in the system fabric, the metadata database that all locations replicate: each fabric has a record there, its
// listing, which names the locations that should store it. At each location, a reconciliation loop joins and leaves fabrics to match.
// Before a location leaves a fabric it hands it over, by sending all its commits to the remaining locations.

// hasParent reports whether this location has a complete copy of a region's parent. A copy of a dropped fabric with the same id
// does not count. The result is true for fabrics that are not regions.
func (d *regionDirectory) hasParent(l listing.Listing) bool {
	if !l.IsRegion() {
		return true
	}
	r := d.catalog().regions[registry.RefOf(l.Tenant, l.Name)]
	if r == nil || !r.inParent(d.node.cfg.Location.Name) {
		return false
	}
	// A parent that is closed while it moves between the machines of this location still counts.
	h := d.node.fabricByID(r.parent.ID)
	hasData := h != nil && h.fabric.Here()
	// A fabric that is dropped and created again can keep its id. The replicas that created it (its founders) tell the two apart.
	return hasData && directory.FoundedBy(r.parentFounders, h.fabric)
}
