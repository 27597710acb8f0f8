package membership

import (
	"cmp"
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/eviction"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/salvage"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/mesh"
)

// This file joins the membership of scopes to the replica sets that serve them.

// RunOrder has the set that serves a scope execute an order.
func (s *Service) RunOrder(ctx context.Context, o sets.Order) error {
	if !s.Sets.HasOthers() || o.Scope.Name == "" {
		return setMembers{s}.Execute(ctx, o)
	}
	return s.Sets.RunOrder(ctx, o)
}

// surveyRequest asks a location for an eviction.Report.
type surveyRequest sets.SurveyRequest

// buildReport answers a survey for the whole location.
func (r *surveyRequest) buildReport(s *Service) eviction.Report {
	if !s.Sets.HasOthers() {
		return r.describe(s, s.Replicas.All())
	}
	ctx, cancel := context.WithTimeout(s.Context, local.SurveyTimeout*2/3)
	defer cancel()
	return s.Sets.BuildReport(ctx, sets.SurveyRequest(*r))
}

// checkOtherSets is checkNoLocalData for the rest of the scopes that the location would leave with h.
func (s *Service) checkOtherSets(ctx context.Context, h *Replica) error {
	if !s.Sets.HasOthers() {
		return nil
	}
	if h.reg.ID == registry.SystemID {
		return s.Sets.CheckDepartures(ctx)
	}
	regions, err := s.Regions.Of(h.reg.Tenant, h.reg.Name)
	for _, r := range regions {
		if err == nil && r.Locations[s.Name] {
			err = s.RunOrder(ctx, sets.Order{Action: sets.ActionCheckLeave, Scope: sets.ScopeOfListing(r)})
		}
	}
	if refusal, ok := errors.AsType[*mesh.CallError](err); ok {
		return api.Fail(api.Refused, "%s", refusal.Message)
	}
	return err
}

// lastIdentity returns the replica id that this location has last had in a fabric, in any of its sets, or zero.
func (s *Service) lastIdentity(id string, l listing.Listing) (clock.Origin, error) {
	return sets.LastIdentity(s.Registry, s.Replicas.ByID(registry.SystemID).fabric.Status().Self, id, l.AssignmentAt(s.Name))
}

// LastIdentityOfDropped is lastIdentity for a creation.
func (s *Service) LastIdentityOfDropped(old listing.Listing) (clock.Origin, error) {
	last, err := s.lastIdentity(old.Key, old)
	if err != nil || s.Sets == nil {
		return last, err
	}
	return s.Sets.LastIdentityOfDropped(old, last)
}

// setMembers implements sets.Members and sets.Leaver.
type setMembers struct{ service *Service }

func (m setMembers) Execute(ctx context.Context, o sets.Order) error {
	s := m.service
	id, tenant, name := o.Scope.ID, o.Scope.Tenant, o.Scope.Name
	switch o.Action {
	case sets.ActionSetLocations:
		return s.setFabricLocations(ctx, tenant, name, o.Locations, o.Force)
	case sets.ActionSetAnchor:
		return s.setAnchor(ctx, tenant, name, o.Locations[0], o.Force)
	case sets.ActionEvict:
		return s.evictLocation(ctx, tenant, name, o.Locations[0])
	case sets.ActionEvictionStep:
		return (&evictionOrder{Targets: o.Locations, Fabrics: map[string]bool{id: o.Force}}).executeIn(ctx, s, id)
	case sets.ActionCheckLeave:
		return s.checkLeave(ctx, id)
	case sets.ActionLeave:
		return s.leaveFabric(ctx, tenant, name, o.Force)
	case sets.ActionLeaveRegion:
		return s.leaveRegion(ctx, o.Scope)
	case sets.ActionConfirmLeft:
		if h := s.Replicas.ByID(id); h != nil && !h.departure.sent.Load() {
			return api.Fail(api.Refused, "%s is not handed over yet", name)
		}
		return nil
	}
	return api.Fail(api.Refused, "set %s runs an older version, which does not know %q: upgrade it", s.SetName, o.Action)
}

func (m setMembers) Describe(r sets.SurveyRequest) (eviction.Report, []sets.Scope) {
	served := m.service.Replicas.All()
	return (*surveyRequest)(&r).describe(m.service, served), scopesOf(served)
}

func (m setMembers) EvictedAmong(origins map[string]clock.Origin) []string {
	return evictedAmong(m.service, origins)
}

func (m setMembers) EvictSet(ctx context.Context, catalog *sets.Catalog, set string) ([]fabric.Write, error) {
	e := Evictor{service: m.service, tenant: m.service.Process.Tenant(), request: api.Eviction{Locations: []string{catalog.Location}, Replace: true, Set: set}}
	writes, err := e.planSet(ctx, catalog)
	if err != nil || len(writes) == 0 {
		return nil, err
	}
	return writes, e.Run(ctx)
}

func (m setMembers) IdentityIn(reg registry.Registration) clock.Origin {
	return m.service.IdentityIn(reg)
}

func (m setMembers) LockJoins(id string) (cancel, unlock func()) {
	s := m.service
	s.mu.Lock()
	cancel = s.adopting[id]
	s.mu.Unlock()
	s.Making.Lock()
	return cancel, s.Making.Unlock
}

func (m setMembers) SalvageAndDrop(ctx context.Context, id string) {
	if h := m.service.Replicas.ByID(id); h != nil {
		h.salvageAndDrop(ctx, salvage.Extent{})
	}
}

func (m setMembers) Check(ctx context.Context) error {
	return checkNoLocalData(ctx, m.service.Replicas.All())
}

func (m setMembers) HandOver(ctx context.Context) ([]sets.Scope, func(delisted bool), error) {
	s := m.service
	unpin := s.Machines.PinAll()
	s.parting.Lock()
	leaving := s.Replicas.All()
	release := s.Regions.HoldWrites(ctx, refsOf(leaving)...)
	finish := func(delisted bool) {
		for _, h := range leaving {
			if delisted {
				h.MarkHandedOver()
				h.fabric.RefuseWrites(DelistedGate, DelistedText)
			}
			h.fabric.AllowWrites(leavingGate)
		}
		release()
		s.parting.Unlock()
		unpin()
		s.Changed.Add(1)
	}
	if err := cmp.Or(s.sendAll(ctx, leaving), ctx.Err()); err != nil {
		finish(false)
		return nil, nil, err
	}
	return scopesOf(leaving), finish, nil
}

func (m setMembers) Salvage() {
	m.service.salvageLocalData(m.service.Context, m.service.Replicas.All())
}

func (m setMembers) SalvageClosed(reg registry.Registration) error {
	s := m.service
	f, err := s.Opener.OpenReadOnly(reg)
	if err != nil {
		return err
	}
	core := f.Core()
	_, err = s.WriteSalvage(reg.Named(), f, salvage.Extent{After: core.Stable().At(core.Self()), Whole: len(core.Members().Counted()) == 1})
	return errors.Join(err, f.Close())
}

// Evict evicts a location from a fabric, or without a name from the planet, in the set that serves the fabric.
func (s *Service) Evict(ctx context.Context, tenant, name, location string) error {
	return s.RunOrder(ctx, sets.Order{Action: sets.ActionEvict, Scope: sets.ScopeID{Tenant: tenant, Name: cmp.Or(name, registry.SystemID)}, Locations: []string{location}})
}

// Leave takes this location out of a fabric, or without a name out of the planet, in the set that serves the fabric.
func (s *Service) Leave(ctx context.Context, tenant, name string, force bool) error {
	return s.RunOrder(ctx, sets.Order{Action: sets.ActionLeave, Scope: sets.ScopeID{Tenant: tenant, Name: cmp.Or(name, registry.SystemID)}, Force: force})
}

// ForSets returns what the location's replica set needs of its membership.
func (n *Service) ForSets() interface {
	sets.Members
	sets.Leaver
} {
	return setMembers{n}
}
