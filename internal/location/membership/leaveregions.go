package membership

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
)

// A location leaves the regions of a fabric before the fabric itself.

// holdsRegionOf reports whether it is too early to leave parent, because one of its regions is open here and not handed over yet.
// It is also true if the regions cannot be listed.
func (s *Service) holdsRegionOf(parent *Replica) bool {
	regions, err := s.Regions.Of(parent.reg.Tenant, parent.reg.Name)
	ctx, cancel := context.WithTimeout(parent.Lasts(), standingTimeout)
	defer cancel()
	return err != nil || slices.ContainsFunc(regions, func(r listing.Listing) bool {
		return s.RunOrder(ctx, sets.Order{Action: sets.ActionConfirmLeft, Scope: sets.ScopeOfListing(r)}) != nil
	})
}

// leaveRegions takes this location out of the regions of a fabric, each after its handover.
func (s *Service) leaveRegions(ctx context.Context, parent registry.Named) error {
	here := s.Name
	regions, err := s.Regions.Of(parent.Tenant, parent.Name)
	// Fail early for the system fabric too. Otherwise this error would surface only after this location has passed on its role as
	// the membership coordinator of its fabrics.
	if err != nil {
		return err
	}
	if parent.ID == registry.SystemID {
		return nil // the location is leaving the whole cluster, and hands over all its fabrics together
	}
	if err := s.checkRemaining(parent, func(location string) bool { return location != here }); err != nil {
		return err
	}
	for _, r := range regions {
		if err := s.RunOrder(ctx, sets.Order{Action: sets.ActionLeaveRegion, Scope: sets.ScopeOfListing(r)}); err != nil {
			return err
		}
	}
	return nil
}

// leaveRegion takes this location out of a region, after a handover if it has a complete copy.
func (s *Service) leaveRegion(ctx context.Context, region sets.ScopeID) error {
	here := s.Name
	if h := s.Replicas.ByID(region.ID); h != nil && h.HoldsAll() && !h.departure.sent.Load() && !h.Evicted() {
		const force = true // leave even if the region has collections that exist only here
		return s.leaveFabric(ctx, region.Tenant, region.Name, force)
	}
	l, err := s.Directory().ByName(region.FabricName())
	if err != nil || !l.Lives() || !l.Locations[here] {
		return err
	}
	return s.Placement().Delist(ctx, l, here)
}

// followParent repairs a race: one change adds this location to a region while another removes it from the parent. It takes the location
// off the region's listing too, unless no other can hold the region. The result is false if the caller should try again.
func (s *Service) followParent(ctx context.Context, l listing.Listing) (done bool) {
	if !l.IsRegion() || !l.Locations[s.Name] {
		return true
	}
	current, inParent := s.Regions.WithParent(l)
	// Stay if the parent still lists this location, or lists none of the region's locations.
	if inParent(s.Name) || !slices.ContainsFunc(slices.Collect(maps.Keys(current.Locations)), inParent) {
		return true
	}
	return s.Placement().Delist(ctx, current, s.Name) == nil
}

// checkRemaining refuses a change of a fabric's locations that leaves a region without any.
func (s *Service) checkRemaining(parent registry.Named, stays func(location string) bool) error {
	regions, err := s.Regions.Of(parent.Tenant, parent.Name)
	if err != nil {
		return err
	}
	for _, r := range regions {
		locations, name := slices.Sorted(maps.Keys(r.Locations)), registry.RefOf(r.Tenant, r.Name).Region
		if _, inParent := s.Regions.WithParent(r); !slices.ContainsFunc(locations, stays) && slices.ContainsFunc(locations, inParent) {
			return api.Fail(api.Refused, "region %q of fabric %q lives only at %s, and would lose its last copy", name, parent.Name, strings.Join(locations, " and ")).
				WithHelp(fmt.Sprintf("Move it first with `selvedge region update %s --locations`, or drop it.", name))
		}
	}
	return nil
}
