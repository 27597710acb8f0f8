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
	"github.com/selvedge-db/selvedge/internal/location/sets"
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

// holdsRegionOf reports whether it is too early to leave parent, because one of its regions is open here and not handed over yet.
// It is also true if the regions cannot be listed.
func (d *regionDirectory) holdsRegionOf(parent *hosted) bool {
	regions, err := d.regionsOf(parent.reg.Tenant, parent.reg.Name)
	ctx, cancel := context.WithTimeout(parent.lasts, standingTimeout)
	defer cancel()
	return err != nil || slices.ContainsFunc(regions, func(r *listedRegion) bool {
		return d.node.runOrder(ctx, sets.Order{Action: sets.ActionConfirmLeft, Scope: sets.ScopeOfListing(r.Listing)}) != nil
	})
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
	return d.node.placement().delist(ctx, r.Listing, here) == nil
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

// leaveAll takes this location out of the regions of a fabric, each after its handover.
func (d *regionDirectory) leaveAll(ctx context.Context, parent registry.Named) error {
	n, here := d.node, d.node.cfg.Location.Name
	regions, err := d.regionsOf(parent.Tenant, parent.Name)
	// Fail early for the system fabric too. Otherwise this error would surface only after this location has passed on its role as
	// the membership coordinator of its fabrics.
	if err != nil {
		return err
	}
	if parent.ID == registry.SystemID {
		return nil // the location is leaving the whole cluster, and hands over all its fabrics together
	}
	if err := d.checkRemaining(parent, func(location string) bool { return location != here }); err != nil {
		return err
	}
	for _, r := range regions {
		if err := n.runOrder(ctx, sets.Order{Action: sets.ActionLeaveRegion, Scope: sets.ScopeOfListing(r.Listing)}); err != nil {
			return err
		}
	}
	return nil
}

// leave takes this location out of a region, after a handover if it has a complete copy.
func (d *regionDirectory) leave(ctx context.Context, region sets.ScopeID) error {
	n, here := d.node, d.node.cfg.Location.Name
	if h := n.fabricByID(region.ID); h != nil && h.holdsAll() && !h.departure.sent.Load() && !h.evicted() {
		const force = true // leave even if the region has collections that exist only here
		return n.leaveFabric(ctx, region.Tenant, region.Name, force)
	}
	l, err := d.reader().ByName(region.FabricName())
	if err != nil || !l.Lives() || !l.Locations[here] {
		return err
	}
	return n.placement().delist(ctx, l, here)
}
