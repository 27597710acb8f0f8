package membership

import (
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/datafolder"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/salvage"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/value"
)

// Reconcile brings what lives here in line with the directory, again and again: fabrics to join, to drop, members to
// evict, peers to dial.
func (s *Service) Reconcile(ctx context.Context) {
	s.Go(s.watchStanding)
	var last time.Duration // when the comparison before this one began
	for {
		before, began := currentReconcileInputs(s), s.Env.Clock.Monotonic()
		settled := s.ReconcileOnce(ctx)
		looks := pollsBetween(len(s.Replicas.All()), settled, s.Env.Rand.Uint64())
		due := last + 2*s.MinCompareInterval // so that two in a row are not held up
		changed := func() bool {
			now := currentReconcileInputs(s)
			return now.fabrics != before.fabrics || !now.same(before) && s.Env.Clock.Monotonic() >= due
		}
		if last = began; !awaitChange(ctx, s.Env.Clock, looks, s.hint, changed) {
			return
		}
		// A comparison can ask for the next one, as that of a set does until its record has come back from the first set.
		if s.Env.Clock.Monotonic()-began < minReconcileInterval && env.Sleep(ctx, s.Env.Clock, minReconcileInterval) != nil {
			return
		}
	}
}

const minReconcileInterval = time.Millisecond

// Comparison is what one round of reconciling goes by: the fabrics here, and then the directory. In this order a fabric is
// never judged by a directory that is older than the fabric.
type Comparison struct {
	service  *Service
	replicas map[string]*Replica
	stable   clock.Vector // of the system fabric
	listings map[string]listing.Listing
}

// Compare is false when the directory is not here whole.
func (s *Service) Compare() (c Comparison, whole bool) {
	system := s.Replicas.ByID(registry.SystemID)
	c = Comparison{service: s, replicas: map[string]*Replica{}}
	for _, h := range s.Replicas.All() {
		if h != system && !h.IsCreating() {
			c.replicas[h.reg.ID] = h
		}
	}
	c.stable = system.fabric.Status().Stable
	var err error
	if c.listings, err = s.Directory().Listings(); err != nil {
		s.Log.Warn("this location cannot follow changes of fabrics; if that lasts, "+datafolder.DamageAdvice, "error", err)
		return c, false
	}
	return c, system.HoldsAll() // it may have been emptied since, to be copied again
}

// ReconcileOnce is true when all is as the directory wants it, so that nothing is left to do until something changes.
func (s *Service) ReconcileOnce(ctx context.Context) (settled bool) {
	system := s.Replicas.ByID(registry.SystemID)
	if system == nil || !system.HoldsAll() {
		return false
	}
	// Refused while writes are: then it is tried again in the next round.
	announced := s.Opener.Announce(ctx)
	if errors.Is(announced, sets.ErrReplacementHeard) {
		return false
	}
	if announced != nil {
		s.Log.Debug("not announced yet", "error", announced)
	}
	s.Opener.Introduce()
	voting := s.Voters.Follow()
	if voting != nil {
		s.Log.Warn("this location cannot take its part among the voters", "error", voting)
	}
	c, whole := s.Compare()
	return whole && c.Follow(ctx) && announced == nil && voting == nil
}

// Follow does what the directory wants. It is true when there was nothing to do.
func (c Comparison) Follow(ctx context.Context) (settled bool) {
	s := c.service
	here := s.Name
	c.stopAdopting()
	awaitsSets := !s.Sets.RelistSets(ctx) || s.Sets.AwaitsInitialSets(ctx)
	settled = !awaitsSets
	for id, l := range c.listings {
		h := c.replicas[id]
		if h == nil && awaitsSets && l.Name != registry.SystemID {
			continue
		}
		mine, assigned := s.Sets.Reconcile(ctx, l, h.scope())
		if settled = settled && assigned; !mine {
			continue
		}
		inPlace := false
		unpin, runsHere := s.Machines.TryPin(h)
		switch {
		case !runsHere: // the delegator recalls it if there is something to do
			inPlace = true
		case h != s.Replicas.ByID(id): // it came or went since: the next round judges it
		case h == nil && l.Generation() == 0 && s.dropAgain(ctx, l):
		case h == nil && l.Locations[here] && !s.Regions.HasParent(l):
		case h == nil && l.Locations[here]:
			s.Adopt(ctx, l)
		case h == nil:
			inPlace = true
		case !l.Locations[here] && h.Evicted():
			status := h.fabric.Status()
			h.salvageAndDrop(ctx, salvage.Extent{After: status.Stable.At(status.Self)})
		case !h.found(l, c.stable):
			h.discard(ctx)
		default:
			succeeded, governed, kept := h.succeed(ctx, l), h.governListed(ctx, l), h.leaveIfUnlisted(l)
			inPlace = succeeded && governed && kept && !h.Registration().Founding
		}
		unpin()
		settled = s.followParent(ctx, l) && settled && inPlace
	}
	for id, h := range c.replicas {
		if _, listed := c.listings[id]; !listed {
			unpin, runsHere := s.Machines.TryPin(h)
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
func (s *Service) dropAgain(ctx context.Context, l listing.Listing) bool {
	_, dropped, err := s.Registry.Last(l.ID)
	if dropped {
		err = s.WriteListing(ctx, l, l.Drop(), true)
	}
	if err != nil {
		s.Log.Debug("not dropped again yet", "fabric", l.ID, "error", err)
	}
	return dropped
}

// Evicted says that this location is no member of the fabric any more.
func (h *Replica) Evicted() bool {
	if h.rejoining.Load() {
		return false
	}
	status := h.fabric.Status()
	return status.Members.StateOf(status.Self) != member.Joined && !status.Members.IsZero() || h.rejectedFor.Load() != 0
}

// discard takes a fabric away that is not in the directory. When it was not dropped there either, its creation was lost,
// with the location that made it, and it is salvaged whole.
func (h *Replica) discard(ctx context.Context) {
	switch dropped, err := h.wasDropped(); {
	case err != nil:
		h.service.Log.Warn("an unlisted fabric stays until the directory can be read", "fabric", h.reg.ID, "error", err)
	case dropped:
		h.Drop()
	default:
		h.salvageAndDrop(ctx, salvage.Extent{Whole: true})
	}
}

// salvageAndDrop takes a fabric away from this location once it is salvaged.
func (h *Replica) salvageAndDrop(ctx context.Context, extent salvage.Extent) {
	s := h.service
	if err := h.salvage(ctx, extent); err != nil {
		s.Log.Error("a fabric that leaves this location", "fabric", h.reg.ID, "error", err)
		return
	}
	h.Drop()
}

// governListed does what the anchor of a listed fabric owes the directory: it is listed as the anchor, ends the logs of
// founders that have dropped the fabric, and follows the setting of failover. It is true when that was done before.
func (h *Replica) governListed(ctx context.Context, l listing.Listing) (done bool) {
	s := h.service
	status := h.fabric.Status()
	if status.Self != status.Members.Anchor() || status.Self == 0 {
		return true
	}
	here := s.Name
	if l.Anchor != here {
		if err := s.patchListing(ctx, l, value.Member{Name: "anchor", Value: value.String(here)}); err != nil {
			s.Log.Debug("not listed as anchor yet", "fabric", h.reg.ID, "error", err)
		}
	}
	buried, evicted := h.bury(ctx, l), s.Placement().completeEvictions(ctx, h)
	return h.governFailover(ctx, l, status.Members) && buried && evicted && l.Anchor == here
}

// succeed makes the first founder that still stands the anchor, when the anchor is one that dropped the fabric before it
// heard of the others: the drop is the word that it does not come back. It is true when there is nothing to take over.
func (h *Replica) succeed(ctx context.Context, l listing.Listing) (done bool) {
	s := h.service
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
				s.Log.Warn("taking over as anchor from a founder that dropped the fabric", "fabric", h.reg.ID, "error", err)
			}
		}
		break
	}
	return false
}

// bury ends the logs of founders that dropped the fabric before they heard of the others. It is true when all have ended.
func (h *Replica) bury(ctx context.Context, l listing.Listing) (done bool) {
	s := h.service
	done = true
	status, founding := h.fabric.Status(), h.Registration().Founding
	for o := range l.Dropped {
		state := status.Members.StateOf(o)
		if o == status.Self || state > member.Joined || state == 0 && !founding || l.Founders[o] == "" {
			continue
		}
		done = false
		if err := h.fabric.AppendMember(ctx, member.Change{Kind: member.Bury, Origin: o, Name: l.Founders[o]}); err != nil {
			s.Log.Warn("ending the log of a creation that was dropped", "fabric", h.reg.ID, "location", l.Founders[o], "error", err)
		}
	}
	return done
}

// EndMembership ends a location's membership of a fabric, at its anchor. origin is the incarnation that is meant, zero for the one
// that is a member.
func (s *Service) EndMembership(ctx context.Context, h *Replica, location string, origin clock.Origin) error {
	e := cluster.Evict{Fabric: fabricView{h}, Request: cluster.EvictRequest{Fabric: h.reg.ID, Location: location, Origin: origin}}
	_, err := h.run(ctx, e.Next)
	return err
}
