package node

import (
	"cmp"
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/internal/location/lifecycle"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
)

var (
	// ErrLeft ends a location that left the planet in order.
	ErrLeft = lifecycle.ErrLeft
	// ErrEvicted ends a location that was closed out of the planet.
	ErrEvicted = lifecycle.ErrEvicted
)

// leaveFabric takes this location out of a fabric.
//
// It first lets another member take over what this one decides, stops taking writes and waits until every other member
// has what it acknowledged; when that cannot be had within the deadline it stays. It stays as well when it has local
// collections, unless forced.
func (n *Node) leaveFabric(ctx context.Context, tenant, name string, force bool) error {
	defer n.delegator.pin(tenant, name)()
	h, err := n.find(tenant, name)
	if err != nil {
		return err
	}
	leaving := h.withRegions()
	if h.reg.ID == registry.SystemID {
		if n.delegator != nil && !force { // a refusal must not recall every fabric
			if err := checkNoLocalData(ctx, n.all()); err != nil {
				return err
			}
		}
		defer n.delegator.pinAll()()
		leaving = n.all()
	}
	if !force {
		if err := cmp.Or(checkNoLocalData(ctx, leaving), n.checkOtherSets(ctx, h)); err != nil {
			return err
		}
	}
	if err := n.regions.leaveAll(ctx, h.reg); err != nil {
		return err
	}
	n.parting.Lock()
	defer n.parting.Unlock()
	if h.reg.ID == registry.SystemID {
		return n.leavePlanet(ctx, h)
	}
	release := n.regions.holdWrites(ctx, h)
	defer release()
	defer h.fabric.AllowWrites(leavingGate)
	if err := n.sendAll(ctx, []*hosted{h}); err != nil {
		return err
	}
	l, listed, err := n.regions.reader().Find(h.reg)
	if err != nil {
		return err
	}
	if !listed {
		return nil // it was dropped by then
	}
	if err := n.placement().delist(ctx, l, n.cfg.Location.Name); err != nil {
		return err
	}
	// From here there is no way back, so the other gate stays closed. When the anchor cannot be asked now, reconciling asks.
	h.fabric.RefuseWrites(delistedGate, delistedText)
	release()
	if err := h.depart(ctx); err != nil {
		n.log.Warn("left a fabric, whose anchor has yet to note it", "fabric", h.reg.ID, "error", err)
	}
	return nil
}

func (n *Node) leavePlanet(ctx context.Context, system *hosted) error {
	leaving := n.all()
	release := n.regions.holdWrites(ctx, leaving...)
	defer release()
	held, err := n.sets.BeginDepartures(ctx, asScopes(leaving)) // first, because the other sets write to the system fabric
	if err == nil {
		err = n.sendAll(ctx, leaving)
	}
	if err == nil {
		err = n.delistAll(ctx, system, held)
	}
	err = cmp.Or(err, n.sets.EndDepartures(ctx, err == nil))
	if err == nil {
		release()
		for _, h := range leaving {
			h.departure.sent.Store(true)
		}
		err = n.Evict(ctx, system.reg.Tenant, registry.SystemID, n.cfg.Location.Name)
	}
	if err != nil {
		system.departure.sent.Store(false)
		for _, h := range leaving {
			h.fabric.AllowWrites(leavingGate)
		}
		n.changed.Add(1)
		return err
	}
	n.salvageLocalData(ctx, leaving)
	return nil
}

// salvageLocalData runs before the location ends, because its folder may then be removed.
func (n *Node) salvageLocalData(ctx context.Context, leaving []*hosted) {
	for _, h := range leaving {
		if err := n.keepOwn(ctx, h, 0); err != nil && n.fabricByID(h.reg.ID) == h {
			n.log.Error("local collections were not salvaged", "fabric", h.reg.ID, "error", err)
		}
	}
}

// sendAll hands over what this location decides in some fabrics, stops their writes and waits until the others have all.
func (n *Node) sendAll(ctx context.Context, leaving []*hosted) error {
	for _, h := range leaving {
		if err := n.handOver(ctx, h); err != nil {
			return err
		}
	}
	for _, h := range leaving {
		reason := "this location is leaving the fabric"
		if h.parent != nil {
			reason = "this location is leaving the region, and will then pass its writes on or name the new members"
		}
		h.fabric.RefuseWrites(leavingGate, reason)
	}
	for _, h := range leaving {
		if err := h.drained(ctx); err != nil {
			return err
		}
	}
	return nil
}

const (
	leavingGate  = "leaving"
	delistedGate = "delisted"
	delistedText = "this location was taken off the list of the fabric's locations, and leaves it when the others have all that was written here"
)

// handOver lets another member decide on a fabric's members, when this location does.
func (n *Node) handOver(ctx context.Context, h *hosted) error {
	_, err := h.run(ctx, (&cluster.HandOver{Fabric: fabricView{h}}).Next)
	return n.refusal(err)
}

// delistAll takes this location off the list of every fabric: a write to the system fabric, for which it opens once more.
// held has the ids of the fabrics that other sets serve.
func (n *Node) delistAll(ctx context.Context, system *hosted, held map[string]bool) error {
	listings, err := n.listings()
	if err != nil {
		return err
	}
	system.fabric.AllowWrites(leavingGate)
	here := n.cfg.Location.Name
	for _, l := range listings {
		lost := len(l.Locations) == 1 && n.fabricByID(l.ID) == nil && !held[l.ID] // it stays listed, so that a backup can bring it back
		if !l.Locations[here] || lost {
			continue
		}
		if err := n.placement().delist(ctx, l, here); err != nil {
			return err
		}
		if h := n.fabricByID(l.ID); h != nil && !h.passive.Load() {
			h.fabric.RefuseWrites(delistedGate, delistedText)
		}
	}
	system.fabric.RefuseWrites(leavingGate, "this location is leaving the planet")
	return system.drained(ctx)
}

// isOut tells that this location is out of the planet, when who asked for that has been answered.
func (n *Node) isOut(system *hosted) {
	n.parting.Lock()
	defer n.parting.Unlock()
	if reg := *system.registered.Load(); n.shared.owned != nil {
		reg.Out = true
		if err := n.registry.Set(reg); err != nil {
			n.log.Warn("stop the other machines, or the location may join the planet again", "error", err)
		}
	}
	n.sets.StopOthers(system.departure.sent.Load())
	if system.departure.sent.Load() {
		n.fail(ErrLeft)
		return
	}
	n.fail(ErrEvicted)
}

// drained waits until every other member has reported all that this location committed. Writes are refused already.
func (h *hosted) drained(ctx context.Context) error {
	_, err := h.run(ctx, (&cluster.Drain{Fabric: fabricView{h}}).Next)
	var call *mesh.CallError
	if errors.As(err, &call) {
		return h.node.refusal(err)
	}
	return err
}
