package node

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

// SetFabricLocations implements api.Planet.
func (n *Node) SetFabricLocations(ctx context.Context, tenant, name string, locations []string, force bool) error {
	return n.runOrder(ctx, sets.Order{Action: sets.ActionSetLocations, Scope: sets.ScopeID{ID: "", Tenant: tenant, Name: name}, Locations: locations, Force: force})
}

// SetAnchor implements api.Planet.
func (n *Node) SetAnchor(ctx context.Context, tenant, name, location string, force bool) error {
	return n.runOrder(ctx, sets.Order{Action: sets.ActionSetAnchor, Scope: sets.ScopeID{ID: "", Tenant: tenant, Name: name}, Locations: []string{location}, Force: force})
}

// Evict implements api.Planet.
func (n *Node) Evict(ctx context.Context, tenant, name, location string) error {
	return n.runOrder(ctx, sets.Order{Action: sets.ActionEvict, Scope: sets.ScopeID{ID: "", Tenant: tenant, Name: cmp.Or(name, registry.SystemID)}, Locations: []string{location}})
}

// Leave implements api.Planet.
func (n *Node) Leave(ctx context.Context, tenant, name string, force bool) error {
	return n.runOrder(ctx, sets.Order{Action: sets.ActionLeave, Scope: sets.ScopeID{ID: "", Tenant: tenant, Name: cmp.Or(name, registry.SystemID)}, Force: force})
}

// runOrder has the set that serves a scope execute an order.
func (n *Node) runOrder(ctx context.Context, o sets.Order) error {
	if !n.sets.HasOthers() || o.Scope.Name == "" {
		return setMembers{n}.Execute(ctx, o)
	}
	return n.sets.RunOrder(ctx, o)
}

// surveyRequest asks a location for an eviction.Report.
type surveyRequest sets.SurveyRequest

// buildReport answers a survey for the whole location.
func (r *surveyRequest) buildReport(n *Node) eviction.Report {
	if !n.sets.HasOthers() {
		return r.describe(n, n.all())
	}
	ctx, cancel := context.WithTimeout(n.ctx, local.SurveyTimeout*2/3)
	defer cancel()
	return n.sets.BuildReport(ctx, sets.SurveyRequest(*r))
}

// checkOtherSets is checkNoLocalData for the rest of the scopes that the location would leave with h.
func (n *Node) checkOtherSets(ctx context.Context, h *hosted) error {
	if !n.sets.HasOthers() {
		return nil
	}
	if h.reg.ID == registry.SystemID {
		return n.sets.CheckDepartures(ctx)
	}
	regions, err := n.regions.regionsOf(h.reg.Tenant, h.reg.Name)
	for _, r := range regions {
		if err == nil && r.Locations[n.cfg.Location.Name] {
			err = n.runOrder(ctx, sets.Order{Action: sets.ActionCheckLeave, Scope: sets.ScopeOfListing(r.Listing)})
		}
	}
	if refusal, ok := errors.AsType[*mesh.CallError](err); ok {
		return api.Fail(api.Refused, "%s", refusal.Message)
	}
	return err
}

// lastIdentity returns the replica id that this location has last had in a fabric, in any of its sets, or zero.
func (n *Node) lastIdentity(id string, l listing.Listing) (clock.Origin, error) {
	return sets.LastIdentity(n.registry, n.fabricByID(registry.SystemID).fabric.Status().Self, id, l.AssignmentAt(n.cfg.Location.Name))
}

// lastIdentityOfDropped is lastIdentity for a creation.
func (n *Node) lastIdentityOfDropped(old listing.Listing) (clock.Origin, error) {
	last, err := n.lastIdentity(old.Key, old)
	if err != nil || n.sets == nil {
		return last, err
	}
	return n.sets.LastIdentityOfDropped(old, last)
}

// setMembers implements sets.Members and sets.Leaver.
type setMembers struct{ node *Node }

func (n *Node) setDeparture() sets.Departure {
	return sets.Departure{Set: n.sets, Leaver: setMembers{n}}
}

func (m setMembers) Execute(ctx context.Context, o sets.Order) error {
	n := m.node
	id, tenant, name := o.Scope.ID, o.Scope.Tenant, o.Scope.Name
	switch o.Action {
	case sets.ActionSetLocations:
		return n.setFabricLocations(ctx, tenant, name, o.Locations, o.Force)
	case sets.ActionSetAnchor:
		return n.setAnchor(ctx, tenant, name, o.Locations[0], o.Force)
	case sets.ActionEvict:
		return n.evictLocation(ctx, tenant, name, o.Locations[0])
	case sets.ActionEvictionStep:
		return (&evictionOrder{Targets: o.Locations, Fabrics: map[string]bool{id: o.Force}}).executeIn(ctx, n, id)
	case sets.ActionCheckLeave:
		return n.checkLeave(ctx, id)
	case sets.ActionLeave:
		return n.leaveFabric(ctx, tenant, name, o.Force)
	case sets.ActionLeaveRegion:
		return n.regions.leave(ctx, o.Scope)
	case sets.ActionConfirmLeft:
		if h := n.fabricByID(id); h != nil && !h.departure.sent.Load() {
			return api.Fail(api.Refused, "%s is not handed over yet", name)
		}
		return nil
	}
	return api.Fail(api.Refused, "set %s runs an older version, which does not know %q: upgrade it", n.cfg.Machine.setName(), o.Action)
}

func (m setMembers) Describe(r sets.SurveyRequest) (eviction.Report, []sets.Scope) {
	served := m.node.all()
	return (*surveyRequest)(&r).describe(m.node, served), asScopes(served)
}

func (m setMembers) EvictedAmong(origins map[string]clock.Origin) []string {
	return evictedAmong(m.node, origins)
}

func (m setMembers) EvictSet(ctx context.Context, catalog *sets.Catalog, set string) ([]fabric.Write, error) {
	e := evictor{node: m.node, tenant: m.node.tenant, request: api.Eviction{Locations: []string{catalog.Location}, Replace: true, Set: set}}
	writes, err := e.planSet(ctx, catalog)
	if err != nil || len(writes) == 0 {
		return nil, err
	}
	return writes, e.run(ctx)
}

func (m setMembers) IdentityIn(reg registry.Registration) clock.Origin { return m.node.identityIn(reg) }

func (m setMembers) LockJoins(id string) (cancel, unlock func()) {
	n := m.node
	n.mu.Lock()
	cancel = n.adopting[id]
	n.mu.Unlock()
	n.making.Lock()
	return cancel, n.making.Unlock
}

func (m setMembers) SalvageAndDrop(ctx context.Context, id string) {
	if h := m.node.fabricByID(id); h != nil {
		h.salvageAndDrop(ctx, salvage.Extent{})
	}
}

func (m setMembers) SalvageClosed(reg registry.Registration) error {
	n, h := m.node, newHosted(reg, nil)
	f, err := fabric.Open(fabric.Config{Name: reg.Name, Scope: n.regions.scope(h), DB: n.db, Env: n.env,
		Options: fabric.Options{Number: reg.Number, ReadOnly: true, Compile: local.CompileCheck}})
	if err != nil {
		return err
	}
	core := f.Core()
	_, err = n.writeSalvage(h.reg, f, salvage.Extent{After: core.Stable().At(core.Self()), Whole: len(core.Members().Counted()) == 1})
	return errors.Join(err, f.Close())
}

func (m setMembers) Check(ctx context.Context) error { return checkNoLocalData(ctx, m.node.all()) }

func (m setMembers) HandOver(ctx context.Context) ([]sets.Scope, func(delisted bool), error) {
	n := m.node
	unpin := n.delegator.pinAll()
	n.parting.Lock()
	leaving := n.all()
	release := n.regions.holdWrites(ctx, leaving...)
	finish := func(delisted bool) {
		for _, h := range leaving {
			if delisted {
				h.departure.sent.Store(true)
				h.fabric.RefuseWrites(delistedGate, delistedText)
			}
			h.fabric.AllowWrites(leavingGate)
		}
		release()
		n.parting.Unlock()
		unpin()
		n.changed.Add(1)
	}
	if err := cmp.Or(n.sendAll(ctx, leaving), ctx.Err()); err != nil {
		finish(false)
		return nil, nil, err
	}
	return asScopes(leaving), finish, nil
}

func (m setMembers) Salvage() { m.node.salvageLocalData(m.node.ctx, m.node.all()) }
