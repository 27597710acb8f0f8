package membership

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/cluster/eviction"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/value"
)

// Locations join and leave an installation (the "planet"), and each fabric must follow: a new location needs its replicas, and an
// evicted one must not slip back in. A fabric's catalog entry (listing.Listing) says which locations should replicate it. The entry
// either names them, or says "everywhere", which includes locations that join later.
//
// The catalog is stored in the system fabric. Every location replicates that, so its member table is also the installation's.
// Each further tenant has a separate fabric with the same name, _system (registry.SystemID). Only the system fabric has that as its ID too.

// fabricJoinTimeout bounds how long a new location delays its start to be admitted to its fabrics.
const fabricJoinTimeout = 10 * time.Second

// Placement keeps the catalog consistent with the installation's membership.
type Placement struct {
	service *Service
	system  *Replica // the local replica of the system fabric
}

// Choose sets the locations of a listing to names, or to all current locations if names is empty or "*".
func (p Placement) Choose(l *listing.Listing, names []string) error {
	allLocations := p.service.Directory().Everywhere()
	l.Everywhere = api.IsEverywhere(names)
	if l.Everywhere || len(names) == 0 {
		l.Locations = allLocations
		return nil
	}
	l.Locations = map[string]bool{}
	for _, name := range names {
		if !allLocations[name] {
			return api.Fail(api.LocationNotFound, "location %q is not part of this planet", name)
		}
		l.Locations[name] = true
	}
	return nil
}

// Delist takes a location off the list of a fabric. Fabrics named _system have no list: all locations hold them.
func (p Placement) Delist(ctx context.Context, l listing.Listing, location string) error {
	if l.Name == registry.SystemID {
		return nil
	}
	m, _ := p.system.fabric.Status().Members.ByName(location)
	return p.service.WriteListing(ctx, l, l.RemovalPatch(location, m.Origin), true)
}

// freezeLocations turns a fabric that lives everywhere into one that lists its current locations.
func (p Placement) freezeLocations(ctx context.Context, l listing.Listing) error {
	l.Everywhere = false
	if err := p.service.WriteListing(ctx, l, l.PlacementPatch(), true); err != nil {
		return err
	}
	// Wait briefly for the new list to reach all locations, because a location needs it to remove itself. The caller's next step
	// handles unreachable locations.
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_ = p.system.Replication().Await(ctx, replication.Want{Held: p.system.fabric.Seen(), Copies: replication.Everywhere})
	return nil
}

// checkJoin refuses an evicted location that would join a fabric before it has rejoined the installation.
func (p Placement) checkJoin(r cluster.JoinRequest) error {
	members := p.system.fabric.Status().Members
	// A replaced location stays listed. If its old process returns, it must not take the place of the new one.
	if _, joined := members.ByName(r.Name); r.Fabric != registry.SystemID && !joined && everJoined(members, r.Name) {
		return &mesh.CallError{Code: cluster.CodeNotYet, Message: fmt.Sprintf("location %s was evicted from the planet, and must join that first", r.Name)}
	}
	return nil
}

// completeEvictions evicts from h, if it is a tenant's _system fabric, the locations that the installation has evicted. Such a
// fabric has no list of locations to keep them out, so a running location can rejoin it while being evicted. This runs at h's
// membership coordinator (its anchor). The result is true if there was nobody to evict.
func (p Placement) completeEvictions(ctx context.Context, h *Replica) (done bool) {
	if h.reg.Name != registry.SystemID {
		return true
	}
	status, systemBefore := h.fabric.Status(), p.system.fabric.Status()
	if len(evictedMembers(status.Members, status.Self, systemBefore.Members)) == 0 {
		return true
	}
	// A seemingly evicted member may be a new location of the same name, whose join has not been replicated here yet. The system
	// fabric's coordinator has every join, so first apply all that it has applied by now. If that wait fails or the coordinator
	// changes, a later call tries again.
	anchor := systemBefore.Members.Anchor()
	waiting, cancel := context.WithTimeout(ctx, standingTimeout)
	defer cancel()
	caughtUp := replication.Want{Fresh: true, Now: true, Whole: true, Of: []clock.Origin{anchor}}
	if anchor != systemBefore.Self && p.system.Replication().Await(waiting, caughtUp) != nil {
		return false
	}
	planet := p.system.fabric.Status().Members
	if planet.Anchor() != anchor {
		return false
	}
	for _, m := range evictedMembers(status.Members, status.Self, planet) {
		err := p.service.EndMembership(ctx, h, m.Name, m.Origin)
		p.service.Log.Info("evicting a location that has left the planet", "fabric", h.reg.ID, "other", m.Name, "error", err)
	}
	return false
}

// awaitListsOf precedes an eviction from regions that another location asks for. That location has changed their lists, and an anchor
// with the older ones would admit the evicted location again.
func (p Placement) awaitListsOf(ctx context.Context, caller string, fabricIDs ...string) error {
	if p.system == nil || p.service.Sets.IsFurther() { // only the first set replicates the system fabric
		return nil
	}
	listings, _ := p.service.Directory().Listings() // without them the anchor admits nobody
	status := p.system.fabric.Status()
	m, joined := status.Members.ByName(mesh.LocationOf(caller))
	if !joined || m.Origin == status.Self || !slices.ContainsFunc(fabricIDs, func(id string) bool { return listings[id].IsRegion() }) {
		return nil
	}
	if err := p.system.Replication().Await(ctx, replication.Want{Fresh: true, Now: true, Whole: true, Of: []clock.Origin{m.Origin}}); err != nil {
		return &mesh.CallError{Code: cluster.CodeNotYet, Message: fmt.Sprintf("the list of locations has not arrived from %s: %v", m.Name, err)}
	}
	return nil
}

// evictedMembers returns the other members of a fabric that the planet has evicted and not admitted again.
func evictedMembers(members member.Table, self clock.Origin, planet member.Table) (evicted []member.Member) {
	for _, m := range members.Remaining() {
		// The planet has a former member of this name, and no current one, not even one whose eviction is still in progress.
		sameName := func(other member.Member) bool { return other.Name == m.Name }
		if m.Origin != self && slices.ContainsFunc(planet.Closed(), sameName) && !slices.ContainsFunc(planet.Counted(), sameName) {
			evicted = append(evicted, m)
		}
	}
	return evicted
}

// AwaitFabrics delays the start of a location that has just joined the planet until it has joined its fabrics too.
// Otherwise requests for them would get a 404.
func (p Placement) AwaitFabrics(ctx context.Context) {
	s := p.service
	ctx, cancel := context.WithTimeout(ctx, fabricJoinTimeout)
	defer cancel()
	listings, _ := s.Directory().Listings() // the background reconciliation loop reports the error, and joins the fabrics later
	for id, l := range listings {
		if sets.IsOrphaned(l, s.Name) { // the set with its copy needs this one to have started
			continue
		}
		for l.Locations[s.Name] && len(l.Locations) > 1 && s.Replicas.ByID(id) == nil && s.Sets.MayAdopt(l) {
			if env.Sleep(ctx, s.Env.Clock, directory.CopyPollInterval) != nil {
				s.Log.Warn("the location starts without a fabric that it has not joined yet", "fabric", id)
				break
			}
		}
	}
}

// DropLost drops a fabric that lists this location but of which no location has a copy. It reports whether that was the case.
func (p Placement) DropLost(ctx context.Context, tenant, name string) (lost bool, err error) {
	s := p.service
	l, err := s.Directory().ByName(registry.FabricName{Tenant: tenant, Name: name})
	if err != nil {
		return false, err
	}
	if !l.Lives() || !l.Locations[s.Name] { // Lives is false for a dropped or unknown fabric
		return false, nil
	}
	// Plan an eviction of this location, without running it. Its outcome is Lost if no other location has a complete copy.
	e := Evictor{service: s, request: api.Eviction{Locations: []string{s.Name}}, fabricID: l.ID}
	if e.survey(ctx, []listing.Listing{l}).Plan(l.ID, l.Locations).Outcome != eviction.Lost {
		return false, nil
	}
	return true, s.WriteListing(ctx, l, l.Drop(), true)
}

func (s *Service) patchListing(ctx context.Context, l listing.Listing, member value.Member) error {
	return s.WriteListing(ctx, l, value.Object(member), member.Name == "locations")
}

// WriteListing patches what the directory says of a fabric. deep says that objects in it merge, where null takes out a
// member; else they are replaced.
func (s *Service) WriteListing(ctx context.Context, l listing.Listing, patch value.Value, deep bool) error {
	write := fabric.NewWrite(fabric.Update, directory.FabricsCollection, l.Key, patch)
	write.KeepNull, write.MergeObjects = false, deep
	_, err := s.Replicas.ByID(registry.SystemID).fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{write}})
	s.Nudge()
	return err
}

// Placement returns the rules for the lists of locations.
func (s *Service) Placement() Placement { return Placement{s, s.Replicas.ByID(registry.SystemID)} }
