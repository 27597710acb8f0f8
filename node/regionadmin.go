package node

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/membership"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/regioncall"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// This file creates, changes and drops regions. Suppose that a fabric is in Frankfurt, Paris and New York, and some of its rows must
// stay in Europe. They go into a region "eu": a child fabric that only Frankfurt and Paris hold.
//
// The system fabric replicates a directory of all fabrics to every location. A region's entry there, its listing, names the locations
// that should hold it. The code here edits the listing, and the locations then join or leave the region in the background.
//
// A creation takes three steps, each possibly at another location. A shard (see create) skips the second.
//
//  1. create validates the request where the client sent it.
//  2. claim refuses concurrent creations of the name. It runs at the parent's anchor, the one location that decides on its membership.
//  3. createAsFounder writes the listing and creates the first copy, at one of the region's locations.

// These calls run on the Raft leader of a location's machines. Each replies with the version vector of the system fabric, so that the
// caller can wait for the change. A location may decline a call, and the caller then tries the next one.
var (
	createRegionCall  = changeCall("admin.create", call.ThisLocation) // at the location that received the client's request
	claimRegionCall   = changeCall("admin.claim", call.AnyLocation)   // at the parent's anchor
	foundRegionCall   = changeCall("admin.found", call.AnyLocation)   // at the location that creates the first copy
	fenceFounderCall  = changeCall("admin.fence", call.AnyLocation)   // at a location that an earlier request has asked to do so
	probeRegionCall   = changeCall("admin.probe", call.AnyLocation)   // a member declines unless it has a complete copy
	shrinkRegionCall  = changeCall("admin.shrink", call.AnyLocation)  // at a member that stays
	succeedMemberCall = changeCall("admin.succeed", call.AnyLocation) // a member declines unless it can answer repeats in place of one that has left
)

func changeCall(method string, from call.Sender) call.Call[regionChange, clock.Vector] {
	return leaderCall[clock.Vector](method, from, region.NoData)
}

func leaderCall[Reply any](method string, from call.Sender, shows region.Data) call.Call[regionChange, Reply] {
	return call.Call[regionChange, Reply]{Method: method, From: from, To: call.Location, Shows: shows}
}

// regionChange is the creation or change of one region.
type regionChange struct {
	regional.Change
	Token string `json:"token,omitempty"` // of the anchor's claim; see regionclaims.go

	Erasure  subject.DroppedErasure `json:"erasure,omitzero"`   // for surveyDropsCall and confirmDropsCall
	FromHash string                 `json:"fromHash,omitempty"` // for keptErasuresCall

	ref  regional.Ref
	node *Node
}

func (d *regionDirectory) registerChanges() {
	handle := func(q call.Call[regionChange, clock.Vector], do func(regionChange, context.Context) error) {
		q.Handle(d, func(ctx context.Context, in call.Inbound, c regionChange) (clock.Vector, error) {
			c.ref, c.node = in.Ref, d.node
			if err := do(c, ctx); err != nil {
				return nil, err
			}
			return d.system.Load().fabric.Seen(), nil
		})
	}
	handle(createRegionCall, regionChange.create)
	handle(claimRegionCall, regionChange.claim)
	handle(foundRegionCall, regionChange.createAsFounder)
	handle(fenceFounderCall, regionChange.fence)
	handle(probeRegionCall, regionChange.probe)
	shrink := shrinkRegionCall
	shrink.Valid = func(c *regionChange) bool { return len(c.Locations) > 0 } // an empty list would mean all locations
	handle(shrink, regionChange.shrink)
	handle(succeedMemberCall, regionChange.succeed)
}

// toFirstOf carries a call from this leader to the first of some locations that does not decline it.
func (d *regionDirectory) toFirstOf(ctx context.Context, ref regional.Ref, locations ...string) func(string, []byte) ([]byte, error) {
	return func(method string, body []byte) ([]byte, error) {
		return d.newCall(ref, method, body).tryEach(ctx, locations)
	}
}

// callNearest runs a call at the nearest of some locations that does not decline, and waits until the directory here shows the result.
func (c regionChange) callNearest(ctx context.Context, q call.Call[regionChange, clock.Vector], locations ...string) error {
	d := c.node.regions
	system := d.system.Load().fabric
	_, allLocations := system.Known()
	seen, err := q.Over(c, d.toFirstOf(ctx, c.ref, d.byDistance(allLocations, locationSet(locations))...))
	if err != nil {
		return err
	}
	return system.Await(ctx, seen)
}

func locationSet(names []string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return set
}

// Create implements regional.Admin.
func (d *regionDirectory) Create(ctx context.Context, ref regional.Ref, settings regional.Change) error {
	if _, err := createRegionCall.SendAt(ctx, d, d.node.cfg.Location.Name, ref, regionChange{Change: settings}); err != nil {
		return err
	}
	return d.node.routes.Sync(ctx) // waits until this machine has what the leader has written
}

// checkedParent returns the listing of the parent, after checking that every requested location holds the parent.
func (c regionChange) checkedParent() (listing.Listing, error) {
	latest, err := c.node.regions.reader().LatestOf(registry.FabricName{Tenant: c.ref.Tenant, Name: c.ref.Fabric})
	if err != nil {
		return listing.Listing{}, err
	}
	parent := c.node.regions.parentIn(latest, c.ref)
	if !parent.Lives() {
		return parent, api.Fail(api.FabricNotFound, "fabric %q was dropped", c.ref.Fabric)
	}
	if parent.ID == registry.SystemID {
		parent.Locations = everywhere(c.node)
	}
	for _, name := range c.Locations {
		if !parent.Locations[name] {
			return parent, api.Fail(api.BadParameter, "location %q does not hold fabric %q, so it cannot be in region %q: add it with `selvedge fabric locations` first", name, c.ref.Fabric, c.ref.Region)
		}
	}
	return parent, nil
}

// create checks the request, and passes it to the parent's anchor.
//
// Regions also serve as the shards of a collection. A request without locations creates such a shard, at all locations of the parent.
// It skips the anchor, and does not wait for the other locations to join, so that the next shard can be created meanwhile.
func (c regionChange) create(ctx context.Context) error {
	grace, cancel := context.WithTimeout(ctx, creationGrace)
	defer cancel()
	parent, err := c.checkedParent()
	if err != nil {
		return err
	}
	h, err := c.node.find(c.ref.Tenant, c.ref.Fabric)
	if err != nil {
		return err
	}
	if isShard := len(c.Locations) == 0; isShard {
		c.Locations = slices.Collect(maps.Keys(parent.Locations))
		return c.callNearest(ctx, foundRegionCall, c.Locations...)
	}
	if err := c.callNearest(ctx, claimRegionCall, membership.AnchorOf(h.fabric.Status().Members)); err != nil {
		return err
	}
	c.startJoins()
	c.node.regions.joining.await(grace, c.ref)
	return nil
}

// awaitJoins gives new members a moment to copy the region. Slower ones do so in the background.
func (c regionChange) awaitJoins(ctx context.Context, locations []string) {
	ctx, cancel := context.WithTimeout(ctx, regionJoinTimeout)
	defer cancel()
	var probes sync.WaitGroup
	for _, name := range locations {
		probes.Go(func() { _ = c.callNearest(ctx, probeRegionCall, name) })
	}
	probes.Wait()
}

// createAsFounder creates the region, with this location as its first member.
func (c regionChange) createAsFounder(ctx context.Context) error {
	n := c.node
	unlock, err := n.regions.founding.lock(ctx, c.ref)
	if err != nil {
		return err
	}
	defer unlock()
	parent, err := c.checkedParent()
	if err := cmp.Or(err, c.checkClaim(ctx)); err != nil {
		return err
	}
	erased, err := c.inheritErasures(ctx)
	if err != nil {
		return err
	}
	// The commit that writes the listing also stores what locations outside the region may read. BindTo makes a drop of the parent
	// drop the region too.
	l := listing.Listing{Tenant: c.ref.Tenant, Name: c.ref.FabricName(), Anchor: n.cfg.Location.Name, Locations: locationSet(c.Locations), Metadata: value.Object()}
	closeErased := func(f *fabric.Fabric) error {
		return erased.CloseIn(ctx, f, subject.Confirmation{Location: n.cfg.Location.Name, AtMs: n.env.Clock.WallMs()})
	}
	err = n.placement().create(ctx, l, closeErased, func(self clock.Origin, old listing.Listing) value.Value {
		defaultAccess := listing.Listing{}.Exposure()
		accessPatch := old.ExposurePatch(c.applyTo(defaultAccess), n.env.Rand.Uint64())
		if c.Token != "" {
			accessPatch = listing.Claim(accessPatch, self)
		}
		return listing.BindTo(accessPatch, self, parent)
	})
	if err == nil && c.Token != "" {
		c.startJoins()
	}
	if err != nil && api.AsError(err).Code == api.FabricExists {
		return regional.AlreadyExistsError(c.ref)
	}
	return err
}

// applyTo returns e, the region's rules for access from non-member locations, with the requested changes.
func (c regionChange) applyTo(e listing.Exposure) listing.Exposure {
	if c.Outside != nil {
		e.Outside = *c.Outside
	}
	if c.Public != nil {
		e.Public = c.Public
	}
	return e
}

// probe waits briefly for a complete copy of the region here, and declines the call without one.
func (c regionChange) probe(ctx context.Context) error {
	_, err := c.node.regions.awaitCopy(ctx, c.ref)
	if err != nil && api.AsError(err).Code != api.RegionNotFound {
		return regioncall.Declined("has no complete copy yet")
	}
	return err
}

// Update implements regional.Admin. It adds the new locations first, and removes the others only when one that stays has a complete copy.
// Stricter rules for outsiders come first and looser ones last, so that a failed request opens the region to nobody.
func (d *regionDirectory) Update(ctx context.Context, ref regional.Ref, change regional.Change) error {
	n, c := d.node, regionChange{Change: change, ref: ref, node: d.node}
	d.AwaitJoins(ctx, ref)
	r, err := d.find(ref)
	if err == nil {
		_, err = c.checkedParent()
	}
	if err == nil && c.Locations != nil && !c.Force {
		err = n.members.CheckDepartures(ctx, r.Listing, locationSet(c.Locations))
	}
	if err != nil {
		return err
	}
	if c.Locations == nil {
		return c.expose(ctx, c.applyTo)
	}
	if err := c.expose(ctx, func(e listing.Exposure) listing.Exposure { return e.Intersect(c.applyTo(e)) }); err != nil {
		return err
	}
	if err = c.relocate(ctx, r.Listing); err == nil {
		err = c.expose(ctx, c.applyTo)
	}
	if err != nil {
		return c.unfinished(r.Listing, err)
	}
	return nil
}

// expose changes the rules for outsiders, if the request has any.
func (c regionChange) expose(ctx context.Context, change func(listing.Exposure) listing.Exposure) error {
	if c.Outside == nil && c.Public == nil {
		return nil
	}
	r, err := c.node.regions.find(c.ref)
	if err != nil {
		return err
	}
	return c.node.members.WriteListing(ctx, r.Listing, r.ExposurePatch(change(r.Exposure()), c.node.env.Rand.Uint64()), true)
}

// relocate adds the requested locations to the listing, and then has one of them remove the others.
func (c regionChange) relocate(ctx context.Context, before listing.Listing) error {
	listed := value.Object()
	for _, name := range c.Locations {
		listed = listed.With(name, value.Bool(true))
	}
	if err := c.node.members.WriteListing(ctx, before, value.Object().With("locations", listed), true); err != nil {
		return err
	}
	c.awaitJoins(ctx, slices.DeleteFunc(slices.Clone(c.Locations), func(name string) bool { return before.Locations[name] }))
	for { // each declines until its copy is complete
		err := c.callNearest(ctx, shrinkRegionCall, c.Locations...)
		if err == nil || api.AsError(err).Code != api.RegionUnreachable || api.AsError(err).InDoubt {
			return err
		}
		if env.Sleep(ctx, c.node.env.Clock, local.JoinRetry) != nil {
			return api.Fail(api.RegionUnreachable, "region %q keeps its other locations until one of %s answers with a complete copy", c.ref.Region, strings.Join(c.Locations, ", "))
		}
	}
}

// unfinished tells the caller which steps of a failed change stay. They are not undone: a copy may only be slow, and a cut that has
// stopped the change would stop that too.
func (c regionChange) unfinished(before listing.Listing, err error) error {
	names := func(l listing.Listing) string {
		return strings.Join(slices.DeleteFunc(slices.Sorted(maps.Keys(l.Locations)), func(name string) bool { return !l.Locations[name] }), ", ")
	}
	now := before
	if r, err := c.node.regions.find(c.ref); err == nil {
		now = r.Listing
	}
	e := *api.AsError(err)
	e.Message += fmt.Sprintf("; the change had begun: the region had the locations %s, and now lists %s", names(before), names(now))
	e.InDoubt = true // the client must not take the request for one without effect
	return e.WithHelp("A copy continues in the background. Repeat the request to finish it, or set the former list to undo it.")
}

// shrink removes the locations that the change leaves out. This location stays and has a complete copy, so the last copy is never removed.
func (c regionChange) shrink(ctx context.Context) error {
	n := c.node
	h, err := n.regions.awaitCopy(ctx, c.ref)
	if err != nil {
		return regioncall.Declined("has no complete copy yet")
	}
	// The region has an anchor of its own. If that location is to be removed, take over its role first.
	if !slices.Contains(c.Locations, membership.AnchorOf(h.fabric.Status().Members)) {
		if err := n.SetAnchor(ctx, h.reg.Tenant, h.reg.Name, n.cfg.Location.Name, c.Force); err != nil {
			return err
		}
	}
	departs := slices.ContainsFunc(h.fabric.Status().Members.Remaining(), func(m member.Member) bool { return !slices.Contains(c.Locations, m.Name) })
	if err := n.SetFabricLocations(ctx, h.reg.Tenant, h.reg.Name, c.Locations, c.Force); err != nil || !departs {
		return err
	}
	// The move has succeeded even if this fails. The next batch of output then takes the cursor over.
	ctx, cancel := context.WithTimeout(ctx, min(membership.DepartTimeout, mesh.TimeLeft(ctx, realClock())/2))
	defer cancel()
	if err := n.web.service.Exports.TakeOver(ctx, c.ref, h.reg.ID); err != nil {
		n.log.Info("global output of a region may wait for another location", "fabric", h.reg.ID, "error", err)
	}
	return nil
}

// Drop implements regional.Admin.
func (d *regionDirectory) Drop(ctx context.Context, ref regional.Ref, force bool) error {
	r, err := d.find(ref)
	if err != nil {
		return err
	}
	var doubt error
	if parent, _ := d.node.find(ref.Tenant, ref.Fabric); parent != nil {
		doubt = fabric.Crossings{Fabric: parent.fabric}.CheckRegionDrop(ctx, ref.Region)
	}
	if doubt != nil && fabric.CodeOf(doubt) != fabric.HomeUnreachable {
		return api.AsError(doubt)
	} else if doubt != nil && !force {
		return api.AsError(doubt).WithHelp("Repeat the request when all members answer. With force, the drop ignores those that do not.")
	}
	if err = d.node.placement().drop(ctx, r.Listing); err == nil && doubt != nil {
		text := fmt.Sprintf("in fabric %q, region %s was dropped, although %v: those rows have no parents until you restore them", ref.Fabric, ref.Region, doubt)
		d.node.log.Warn(text)
		d.node.note(api.EventWarn, "alarm", ref.Tenant, "%s", text)
	}
	return err
}

// drop takes a fabric and its regions out of the directory in one commit, and deletes their copies here.
func (p placement) drop(ctx context.Context, l listing.Listing) error {
	n := p.node
	regions, err := n.regions.regionsOf(l.Tenant, l.Name)
	if err != nil {
		return err
	}
	var listings []listing.Listing
	for _, r := range regions {
		listings = append(listings, r.Listing)
	}
	var writes []fabric.Write
	var copies []*hosted
	for _, l := range append(listings, l) {
		defer n.delegator.pinID(l.ID)() // keeps the fabric on the leader machine until drop returns
		writes = append(writes, directory.ListingPatch(l.Key, l.Drop()))
		if h := n.fabricByID(l.ID); h != nil {
			copies = append(copies, h)
		}
	}
	defer n.nudge() // wakes the loop that matches the local fabrics to the directory
	if _, err := p.system.fabric.Commit(ctx, fabric.Transaction{Writes: writes}); err != nil {
		return err
	}
	for _, h := range copies {
		n.drop(h)
	}
	n.sets.AnnounceDrop(ctx, append(listings, l))
	return nil
}
