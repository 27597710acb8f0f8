package node

import (
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/salvage"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/value"
)

// reconcile brings what lives here in line with the directory, again and again: fabrics to join, to drop, members to
// evict, peers to dial.
func (n *Node) reconcile(ctx context.Context) {
	if n.shared.isolatedTenant != "" { // its fabrics stay as the backup has them
		return
	}
	n.go_(n.watchStanding)
	var last time.Duration // when the comparison before this one began
	for {
		before, began := currentReconcileInputs(n), n.env.Clock.Monotonic()
		settled := n.reconcileOnce(ctx)
		looks := pollsBetween(len(n.all()), settled, n.env.Rand.Uint64())
		due := last + 2*n.shared.compares // so that two in a row are not held up
		changed := func() bool {
			now := currentReconcileInputs(n)
			return now.fabrics != before.fabrics || !now.same(before) && n.env.Clock.Monotonic() >= due
		}
		if last = began; !awaitChange(ctx, n.env.Clock, looks, n.hint, changed) {
			return
		}
		// A comparison can ask for the next one, as that of a set does until its record has come back from the first set.
		if n.env.Clock.Monotonic()-began < minReconcileInterval && env.Sleep(ctx, n.env.Clock, minReconcileInterval) != nil {
			return
		}
	}
}

const minReconcileInterval = time.Millisecond

// nudge makes the next comparison happen at once.
func (n *Node) nudge() {
	select {
	case n.hint <- struct{}{}:
	default:
	}
}

// comparison is what one round of reconciling goes by: the fabrics here, and then the directory. In this order a fabric is
// never judged by a directory that is older than the fabric.
type comparison struct {
	node     *Node
	hosted   map[string]*hosted
	stable   clock.Vector // of the system fabric
	listings map[string]listing.Listing
}

// compare is false when the directory is not here whole.
func compare(n *Node) (c comparison, whole bool) {
	system := n.fabricByID(registry.SystemID)
	c = comparison{node: n, hosted: map[string]*hosted{}}
	for _, h := range n.all() {
		if h != system && !h.founding.creating.Load() {
			c.hosted[h.reg.ID] = h
		}
	}
	c.stable = system.fabric.Status().Stable
	var err error
	if c.listings, err = n.listings(); err != nil {
		n.log.Warn("this location cannot follow changes of fabrics; if that lasts, "+damageAdvice, "error", err)
		return c, false
	}
	return c, system.holdsAll() // it may have been emptied since, to be copied again
}

// holdsAll says that the fabric's data is here, and not being copied to this location.
func (h *hosted) holdsAll() bool {
	p := h.fabric.Progress()
	return !h.registered.Load().Joining && !p.Members.IsZero() && p.Partial.ID == ""
}

// reconcileOnce is true when all is as the directory wants it, so that nothing is left to do until something changes.
func (n *Node) reconcileOnce(ctx context.Context) (settled bool) {
	system := n.fabricByID(registry.SystemID)
	if system == nil || !system.holdsAll() {
		return false
	}
	// Refused while writes are: then it is tried again in the next round.
	announced := n.announce(ctx)
	if errors.Is(announced, sets.ErrReplacementHeard) {
		return false
	}
	if announced != nil {
		n.log.Debug("not announced yet", "error", announced)
	}
	n.introducePeers()
	for _, h := range n.all() {
		h.introduce()
		h.noteMembers()
	}
	c, whole := compare(n)
	return whole && c.follow(ctx) && announced == nil
}

// follow does what the directory wants. It is true when there was nothing to do.
func (c comparison) follow(ctx context.Context) (settled bool) {
	n := c.node
	here := n.cfg.Location.Name
	c.stopAdopting()
	awaitsSets := !n.sets.RelistSets(ctx) || n.sets.AwaitsInitialSets(ctx)
	settled = !awaitsSets
	for id, l := range c.listings {
		h := c.hosted[id]
		if h == nil && awaitsSets && l.Name != registry.SystemID {
			continue
		}
		mine, assigned := n.sets.Reconcile(ctx, l, h.asScope())
		if settled = settled && assigned; !mine {
			continue
		}
		inPlace := false
		unpin, runsHere := n.delegator.tryPin(h)
		switch {
		case !runsHere: // the delegator recalls it if there is something to do
			inPlace = true
		case h != n.fabricByID(id): // it came or went since: the next round judges it
		case h == nil && l.Generation() == 0 && n.dropAgain(ctx, l):
		case h == nil && l.Locations[here] && !n.regions.hasParent(l):
		case h == nil && l.Locations[here]:
			c.adopt(ctx, l)
		case h == nil:
			inPlace = true
		case !l.Locations[here] && h.evicted():
			status := h.fabric.Status()
			h.salvageAndDrop(ctx, salvage.Extent{After: status.Stable.At(status.Self)})
		case !h.found(l, c.stable):
			h.discard(ctx)
		default:
			succeeded, governed, kept := h.succeed(ctx, l), h.governListed(ctx, l), h.leaveIfUnlisted(l)
			inPlace = succeeded && governed && kept && !h.registered.Load().Founding
		}
		unpin()
		settled = n.regions.followParent(ctx, l) && settled && inPlace
	}
	for id, h := range c.hosted {
		if _, listed := c.listings[id]; !listed {
			unpin, runsHere := n.delegator.tryPin(h)
			if runsHere {
				h.discard(ctx)
			}
			unpin()
			settled = false
		}
	}
	return c.withdrawJoins(ctx) && settled
}

// dropAgain drops a fabric of an earlier version that is back in the directory after it was dropped here, and tells
// whether it is one: a location that had not heard of the end has changed its listing since, and the later write won.
func (n *Node) dropAgain(ctx context.Context, l listing.Listing) bool {
	_, dropped, err := n.registry.Last(l.ID)
	if dropped {
		err = n.writeListing(ctx, l, l.Drop(), true)
	}
	if err != nil {
		n.log.Debug("not dropped again yet", "fabric", l.ID, "error", err)
	}
	return dropped
}

// evicted says that this location is no member of the fabric any more.
func (h *hosted) evicted() bool {
	if h.rejoining.Load() {
		return false
	}
	status := h.fabric.Status()
	return status.Members.StateOf(status.Self) != member.Joined && !status.Members.IsZero() || h.rejectedFor.Load() != 0
}

// discard takes a fabric away that is not in the directory. When it was not dropped there either, its creation was lost,
// with the location that made it, and it is salvaged whole.
func (h *hosted) discard(ctx context.Context) {
	switch dropped, err := h.wasDropped(); {
	case err != nil:
		h.node.log.Warn("an unlisted fabric stays until the directory can be read", "fabric", h.reg.ID, "error", err)
	case dropped:
		h.node.drop(h)
	default:
		h.salvageAndDrop(ctx, salvage.Extent{Whole: true})
	}
}

// salvageAndDrop takes a fabric away from this location once it is salvaged.
func (h *hosted) salvageAndDrop(ctx context.Context, extent salvage.Extent) {
	n := h.node
	if err := h.salvage(ctx, extent); err != nil {
		n.log.Error("a fabric that leaves this location", "fabric", h.reg.ID, "error", err)
		return
	}
	n.drop(h)
}

// drop takes a fabric away from this location, with its data.
func (n *Node) drop(h *hosted) {
	n.making.Lock()
	defer n.making.Unlock()
	if n.fabricByID(h.reg.ID) == h && !h.passive.Load() { // a passive copy follows the directory by itself
		h.dropNow()
	}
}

func (h *hosted) dropNow() {
	n := h.node
	n.dropping.Store(h.reg.ID, true)
	defer n.dropping.Delete(h.reg.ID)
	n.log.Info("fabric leaves this location", "fabric", h.reg.ID)
	title, tenant := h.titled()
	n.note(api.EventInfo, "fabric", tenant, "%s leaves this location, with its data", title)
	if err := n.erasure.KeepErasures(h.asCopy()); err != nil { // a damaged copy must not block its own drop
		n.log.Error("the erasures of dropped regions could not be updated", "fabric", h.reg.ID, "error", err)
	}
	// A parent can have values of its regions. An outdated copy in a set can have those of regions that were dropped since.
	mayHaveSubjects := h.fabric.Scope.Region != "" || h.isParent() || n.sets.HasOthers()
	if err := h.close(); err != nil {
		n.log.Warn("closing a fabric", "fabric", h.reg.ID, "error", err)
	}
	err := n.destroy(h.reg.Number)
	if err == nil && mayHaveSubjects {
		files := n.files
		err = n.registry.MarkDeparted(h.reg.Number)
		n.go_(files.PurgeDeparted)
	}
	if err == nil && h.founding.creating.Load() {
		err = n.registry.Remove(h.reg.ID) // nobody has heard of it
	} else if err == nil {
		err = n.registry.Drop(h.reg.ID, n.identityIn(*h.registered.Load()))
	}
	if err != nil {
		n.log.Error("dropping a fabric", "fabric", h.reg.ID, "error", err)
		return
	}
	n.forget(h.reg.ID, h.reg.Number)
	if n.routes != nil {
		n.routes.Forget(h.reg.Route())
		n.memories.forget(h.reg.ID)
	}
	if h.reg.Name == registry.SystemID { // it goes with its tenant alone
		n.usage.forget(n, h.reg.Tenant)
	}
}

// governListed does what the anchor of a listed fabric owes the directory: it is listed as the anchor, and ends the logs of
// founders that have dropped the fabric. It is true when that was done before.
func (h *hosted) governListed(ctx context.Context, l listing.Listing) (done bool) {
	n := h.node
	status := h.fabric.Status()
	if status.Self != status.Members.Anchor() || status.Self == 0 {
		return true
	}
	here := n.cfg.Location.Name
	if l.Anchor != here {
		if err := n.patchListing(ctx, l, value.Member{Name: "anchor", Value: value.String(here)}); err != nil {
			n.log.Debug("not listed as anchor yet", "fabric", h.reg.ID, "error", err)
		}
	}
	buried, evicted := h.bury(ctx, l), n.placement().completeEvictions(ctx, h)
	return buried && evicted && l.Anchor == here
}

// succeed makes the first founder that still stands the anchor, when the anchor is one that dropped the fabric before it
// heard of the others: the drop is the word that it does not come back. It is true when there is nothing to take over.
func (h *hosted) succeed(ctx context.Context, l listing.Listing) (done bool) {
	n := h.node
	status := h.fabric.Status()
	if !l.Dropped[status.Members.Anchor()] {
		return true
	}
	for _, o := range l.LiveFounders() {
		if status.Members.StateOf(o) != member.Joined {
			continue
		}
		if m, _ := status.Members.ByOrigin(o); o == status.Self {
			a := cluster.MoveAnchor{Fabric: fabricView{h}, Request: cluster.AnchorRequest{Fabric: h.reg.ID, Location: m.Name}, Gone: true}
			if _, err := h.run(ctx, a.Next); err != nil {
				n.log.Warn("taking over as anchor from a founder that dropped the fabric", "fabric", h.reg.ID, "error", err)
			}
		}
		break
	}
	return false
}

// bury ends the logs of founders that dropped the fabric before they heard of the others. It is true when all have ended.
func (h *hosted) bury(ctx context.Context, l listing.Listing) (done bool) {
	n := h.node
	done = true
	status, founding := h.fabric.Status(), h.registered.Load().Founding
	for o := range l.Dropped {
		state := status.Members.StateOf(o)
		if o == status.Self || state > member.Joined || state == 0 && !founding || l.Founders[o] == "" {
			continue
		}
		done = false
		if err := h.fabric.AppendMember(ctx, member.Change{Kind: member.Bury, Origin: o, Name: l.Founders[o]}); err != nil {
			n.log.Warn("ending the log of a creation that was dropped", "fabric", h.reg.ID, "location", l.Founders[o], "error", err)
		}
	}
	return done
}

// evict ends a location's membership of a fabric, at its anchor. origin is the incarnation that is meant, zero for the one
// that is a member.
func (n *Node) evict(ctx context.Context, h *hosted, location string, origin clock.Origin) error {
	e := cluster.Evict{Fabric: fabricView{h}, Request: cluster.EvictRequest{Fabric: h.reg.ID, Location: location, Origin: origin}}
	_, err := h.run(ctx, e.Next)
	return err
}
