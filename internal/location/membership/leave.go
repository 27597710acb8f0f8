package membership

import (
	"cmp"
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/internal/location/lifecycle"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
)

// leaveFabric takes this location out of a fabric.
//
// It first lets another member take over what this one decides, stops taking writes and waits until every other member
// has what it acknowledged; when that cannot be had within the deadline it stays. It stays as well when it has local
// collections, unless forced.
func (s *Service) leaveFabric(ctx context.Context, tenant, name string, force bool) error {
	defer s.Machines.Pin(tenant, name)()
	h, err := s.Replicas.Find(tenant, name)
	if err != nil {
		return err
	}
	leaving := h.withRegions()
	if h.reg.ID == registry.SystemID {
		if s.InSet && !force { // a refusal must not recall every fabric
			if err := checkNoLocalData(ctx, s.Replicas.All()); err != nil {
				return err
			}
		}
		defer s.Machines.PinAll()()
		leaving = s.Replicas.All()
	}
	if !force {
		if err := cmp.Or(checkNoLocalData(ctx, leaving), s.checkOtherSets(ctx, h)); err != nil {
			return err
		}
	}
	if err := s.leaveRegions(ctx, h.reg); err != nil {
		return err
	}
	s.parting.Lock()
	defer s.parting.Unlock()
	if h.reg.ID == registry.SystemID {
		return s.leavePlanet(ctx, h)
	}
	release := s.Regions.HoldWrites(ctx, h.reg.Ref())
	defer release()
	defer h.fabric.AllowWrites(leavingGate)
	if err := s.sendAll(ctx, []*Replica{h}); err != nil {
		return err
	}
	l, listed, err := s.Directory().Find(h.reg)
	if err != nil {
		return err
	}
	if !listed {
		return nil // it was dropped by then
	}
	if err := s.Placement().Delist(ctx, l, s.Name); err != nil {
		return err
	}
	// From here there is no way back, so the other gate stays closed. When the anchor cannot be asked now, reconciling asks.
	h.fabric.RefuseWrites(DelistedGate, DelistedText)
	release()
	if err := h.depart(ctx); err != nil {
		s.Log.Warn("left a fabric, whose anchor has yet to note it", "fabric", h.reg.ID, "error", err)
	}
	return nil
}

func (s *Service) leavePlanet(ctx context.Context, system *Replica) error {
	leaving := s.Replicas.All()
	release := s.Regions.HoldWrites(ctx, refsOf(leaving)...)
	defer release()
	held, err := s.Sets.BeginDepartures(ctx, scopesOf(leaving)) // first, because the other sets write to the system fabric
	if err == nil {
		err = s.sendAll(ctx, leaving)
	}
	if err == nil {
		err = s.delistAll(ctx, system, held)
	}
	err = cmp.Or(err, s.Sets.EndDepartures(ctx, err == nil))
	if err == nil {
		release()
		for _, h := range leaving {
			h.MarkHandedOver()
		}
		err = s.Evict(ctx, system.reg.Tenant, registry.SystemID, s.Name)
	}
	if err != nil {
		system.departure.sent.Store(false)
		for _, h := range leaving {
			h.fabric.AllowWrites(leavingGate)
		}
		s.Changed.Add(1)
		return err
	}
	s.salvageLocalData(ctx, leaving)
	return nil
}

// salvageLocalData runs before the location ends, because its folder may then be removed.
func (s *Service) salvageLocalData(ctx context.Context, leaving []*Replica) {
	for _, h := range leaving {
		if err := s.keepOwn(ctx, h, 0); err != nil && s.Replicas.ByID(h.reg.ID) == h {
			s.Log.Error("local collections were not salvaged", "fabric", h.reg.ID, "error", err)
		}
	}
}

// sendAll hands over what this location decides in some fabrics, stops their writes and waits until the others have all.
func (s *Service) sendAll(ctx context.Context, leaving []*Replica) error {
	for _, h := range leaving {
		if err := s.handOver(ctx, h); err != nil {
			return err
		}
	}
	for _, h := range leaving {
		reason := "this location is leaving the fabric"
		if h.reg.Ref().Region != "" {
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
	DelistedGate = "delisted"
	DelistedText = "this location was taken off the list of the fabric's locations, and leaves it when the others have all that was written here"
)

// handOver lets another member decide on a fabric's members, when this location does.
func (s *Service) handOver(ctx context.Context, h *Replica) error {
	_, err := h.run(ctx, (&cluster.HandOver{Fabric: fabricView{h}}).Next)
	return refusal(err)
}

// delistAll takes this location off the list of every fabric: a write to the system fabric, for which it opens once more.
// held has the ids of the fabrics that other sets serve.
func (s *Service) delistAll(ctx context.Context, system *Replica, held map[string]bool) error {
	listings, err := s.Directory().Listings()
	if err != nil {
		return err
	}
	system.fabric.AllowWrites(leavingGate)
	here := s.Name
	for _, l := range listings {
		lost := len(l.Locations) == 1 && s.Replicas.ByID(l.ID) == nil && !held[l.ID] // it stays listed, so that a backup can bring it back
		if !l.Locations[here] || lost {
			continue
		}
		if err := s.Placement().Delist(ctx, l, here); err != nil {
			return err
		}
		if h := s.Replicas.ByID(l.ID); h != nil && !h.IsPassive() {
			h.fabric.RefuseWrites(DelistedGate, DelistedText)
		}
	}
	system.fabric.RefuseWrites(leavingGate, "this location is leaving the planet")
	return system.drained(ctx)
}

// isOut tells that this location is out of the planet, when who asked for that has been answered.
func (s *Service) isOut(system *Replica) {
	s.parting.Lock()
	defer s.parting.Unlock()
	if reg := *system.Registration(); s.InSet {
		reg.Out = true
		if err := s.Registry.Set(reg); err != nil {
			s.Log.Warn("stop the other machines, or the location may join the planet again", "error", err)
		}
	}
	s.Sets.StopOthers(system.departure.sent.Load())
	if system.departure.sent.Load() {
		s.Process.Fail(lifecycle.ErrLeft)
		return
	}
	s.Process.Fail(lifecycle.ErrEvicted)
}

// drained waits until every other member has reported all that this location committed. Writes are refused already.
func (h *Replica) drained(ctx context.Context) error {
	_, err := h.run(ctx, (&cluster.Drain{Fabric: fabricView{h}}).Next)
	var call *mesh.CallError
	if errors.As(err, &call) {
		return refusal(err)
	}
	return err
}
