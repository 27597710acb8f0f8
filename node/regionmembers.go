package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/mesh"
)

// A region is a child fabric for rows that only some locations of its parent may store. This file keeps a region's locations a
// subset of the parent's: a location joins the parent first, and leaves it last. Before it leaves a region it hands the region
// over, by sending all its commits to the other members. A listing is the entry in the directory of all fabrics that says which
// locations should hold a fabric.

// hasParent reports whether this location has a complete copy of a region's parent. A copy of a dropped fabric with the same id
// does not count. The result is true for fabrics that are not regions.
func (d *regionDirectory) hasParent(l listing.Listing) bool {
	if !l.IsRegion() {
		return true
	}
	r := d.catalog().regions[refOf(l.Tenant, l.Name)]
	if r == nil || !r.inParent(d.node.cfg.Location.Name) {
		return false
	}
	// The parent must have its data (Here), and must not be the copy of a dropped fabric (foundedBy). One that is closed
	// because it moves between machines still counts.
	h := d.node.fabricByID(r.parent.ID)
	return h != nil && h.fabric.Here() && foundedBy(r.parentFounders, h.fabric)
}

// holdsRegionOf reports whether a region of parent is open here, and has not sent all its commits to the other members yet.
// It is also true if that cannot be ruled out.
func (d *regionDirectory) holdsRegionOf(parent *hosted) bool {
	regions, err := d.regionsOf(parent.reg.Tenant, parent.reg.Name)
	return err != nil || slices.ContainsFunc(regions, func(r *listedRegion) bool {
		h := d.node.fabricByID(r.ID)
		return h != nil && !h.departure.sent.Load()
	})
}

// followParent removes this location from a region's list of locations if a concurrent change has removed it from the parent's
// list. The location stays listed while no other can hold the region. The result is false if the caller should try again.
func (d *regionDirectory) followParent(ctx context.Context, l listing.Listing) (done bool) {
	here := d.node.cfg.Location.Name
	if !l.IsRegion() || !l.Locations[here] {
		return true
	}
	r := d.catalog().regions[refOf(l.Tenant, l.Name)]
	// Stay if this location still holds the parent, or if none of the region's locations does.
	if r == nil || r.inParent(here) || !slices.ContainsFunc(r.nearest, r.inParent) {
		return true
	}
	return d.node.placement().delist(ctx, r.Listing, here) == nil
}

// checkRemaining refuses a change of a fabric's locations that leaves a region without any.
func (d *regionDirectory) checkRemaining(parent named, stays func(location string) bool) error {
	regions, err := d.regionsOf(parent.Tenant, parent.Name)
	if err != nil {
		return err
	}
	for _, r := range regions {
		locations, name := slices.Sorted(maps.Keys(r.Locations)), refOf(r.Tenant, r.Name).Region
		if !slices.ContainsFunc(locations, stays) && slices.ContainsFunc(locations, r.inParent) {
			return api.Fail(api.Refused, "region %q of fabric %q lives only at %s, and would lose its last copy", name, parent.Name, strings.Join(locations, " and ")).
				WithHelp(fmt.Sprintf("Move it first with `selvedge region update %s --locations`, or drop it.", name))
		}
	}
	return nil
}

// leaveAll takes this location out of the regions of a fabric, each after its handover.
func (d *regionDirectory) leaveAll(ctx context.Context, parent named) error {
	n, here := d.node, d.node.cfg.Location.Name
	regions, err := d.regionsOf(parent.Tenant, parent.Name)
	if err != nil { // checked for the system fabric too, or leaving the installation would fail after the anchors have moved
		return err
	}
	if parent.ID == systemID {
		return nil // a location that leaves the installation hands over all its fabrics together
	}
	if err := d.checkRemaining(parent, func(location string) bool { return location != here }); err != nil {
		return err
	}
	for _, r := range regions {
		var err error
		// A member with a complete copy hands the region over, unless it has done so already. Otherwise it is enough to take this
		// location off the region's list.
		if h := n.fabricByID(r.ID); h != nil && h.holdsAll() && !h.departure.sent.Load() && !h.evicted() {
			err = n.Leave(ctx, r.Tenant, r.Name, true)
		} else if r.Locations[here] {
			err = n.placement().delist(ctx, r.Listing, here)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkJoin keeps older versions out of regions and their parents, where they would store regional rows globally.
func (d *regionDirectory) checkJoin(target named, r cluster.JoinRequest) error {
	if r.Feature >= feature.Regions {
		return nil
	}
	if regions, err := d.List(target.Tenant, target.Name); target.ref().Region == "" && len(regions) == 0 {
		return err
	}
	return &mesh.CallError{Code: cluster.CodeRefused, Message: fmt.Sprintf("fabric %s has regions, which the version at location %s does not know: "+
		"upgrade that location first, then it can join", target.ref().Fabric, r.Name)}
}

// preventDowngrade marks the store as unusable by versions without regions once it has a fabric with regions, even if this
// location holds none of them. It is one step of a reconciliation round, and c is that round's snapshot of the local fabrics
// and the directory. It returns false if the caller should try again.
func (c comparison) preventDowngrade() (done bool) {
	n := c.node
	for _, l := range c.listings {
		if !l.IsRegion() || n.level < feature.Regions {
			continue
		}
		if _, err := n.find(l.Tenant, refOf(l.Tenant, l.Name).Fabric); err != nil {
			continue
		}
		return n.registry.updateIdentity(func(id *identityRecord) { id.Regions = true }) == nil
	}
	return true
}
