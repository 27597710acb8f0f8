package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// Suppose that the fabric "shop" keeps some rows in the EU. They go to its region "eu", a child fabric that only the EU locations store.
// A region depends on its parent, so a location must join "shop" before "eu", and leave "eu" before "shop". This file keeps that order.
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

// followParent repairs a race: one change adds this location to a region while another removes it from the parent. It takes the location
// off the region's listing too, unless no other can hold the region. The result is false if the caller should try again.
func (d *regionDirectory) followParent(ctx context.Context, l listing.Listing) (done bool) {
	here := d.node.cfg.Location.Name
	if !l.IsRegion() || !l.Locations[here] {
		return true
	}
	r := d.catalog().regions[registry.RefOf(l.Tenant, l.Name)]
	// Stay if the parent still lists this location, or lists none of the region's locations (r.nearest has them all).
	if r == nil || r.inParent(here) || !slices.ContainsFunc(r.nearest, r.inParent) {
		return true
	}
	return d.node.members.Placement().Delist(ctx, r.Listing, here) == nil
}

// checkRemaining refuses a change of a fabric's locations that leaves a region without any.
func (d *regionDirectory) checkRemaining(parent registry.Named, stays func(location string) bool) error {
	regions, err := d.regionsOf(parent.Tenant, parent.Name)
	if err != nil {
		return err
	}
	for _, r := range regions {
		locations, name := slices.Sorted(maps.Keys(r.Locations)), registry.RefOf(r.Tenant, r.Name).Region
		if !slices.ContainsFunc(locations, stays) && slices.ContainsFunc(locations, r.inParent) {
			return api.Fail(api.Refused, "region %q of fabric %q lives only at %s, and would lose its last copy", name, parent.Name, strings.Join(locations, " and ")).
				WithHelp(fmt.Sprintf("Move it first with `selvedge region update %s --locations`, or drop it.", name))
		}
	}
	return nil
}
