package node

import (
	"context"

	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/salvage"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/replication"
)

// openScopes implements sets.Scopes.
type openScopes struct{ node *Node }

func (o openScopes) ByID(id string) sets.Scope                  { return o.node.fabricByID(id).asScope() }
func (o openScopes) ByName(name registry.FabricName) sets.Scope { return o.node.named(name).asScope() }
func (o openScopes) All() []sets.Scope                          { return asScopes(o.node.all()) }
func (o openScopes) Copying() string                            { return copiesUnderWay(o.node) }
func (o openScopes) Changed()                                   { o.node.catalog.Add(1) }

// asScope returns nil for nil.
func (h *hosted) asScope() sets.Scope {
	if h == nil {
		return nil
	}
	return setScope{openCopy{h}}
}

func asScopes(all []*hosted) []sets.Scope {
	scopes := make([]sets.Scope, len(all))
	for i, h := range all {
		scopes[i] = setScope{openCopy{h}}
	}
	return scopes
}

// setScope implements sets.Scope, and sets.Replica or sets.Suspended while its fabric is one.
type setScope struct{ openCopy }

func (s setScope) Replication() sets.Replication { return s.hosted.runner() }
func (s setScope) FeatureLevel() uint32          { return s.hosted.feature() }
func (s setScope) IsPassive() bool               { return s.hosted.passive.Load() }
func (s setScope) RunsHere() bool                { return s.hosted.remote == nil }
func (s setScope) IsCreating() bool              { return s.hosted.creating.Load() }
func (s setScope) Close() error                  { return s.hosted.close() }

func (s setScope) Lasts() context.Context               { return s.hosted.lasts }
func (s setScope) SetStatus(status *replication.Status) { s.hosted.remote.status.Store(status) }
func (s setScope) HasStatus() bool                      { return s.hosted.remote.status.Load() != nil }
func (s setScope) SaveUnsent(after clock.Time)          { s.hosted.membership.SaveUnsent(after) }
func (s setScope) KeepErasures() error                  { return s.hosted.node.erasure.KeepErasures(s.openCopy) }
func (s setScope) Retire() error                        { return s.hosted.retireReplica() }

func (s setScope) Salvage(extent salvage.Extent) error {
	name, err := s.hosted.node.members.WriteSalvage(s.hosted.reg, s.hosted.fabric, extent)
	s.hosted.membership.ReportSalvage(name)
	return err
}

func (s setScope) SetPlanetRestore(planet *cluster.PlanetRestore) {
	reg := *s.Registration()
	reg.Planet = planet
	s.hosted.registered.Store(&reg)
}

func (s setScope) MarkPassive() {
	s.hosted.passive.Store(true)
	s.hosted.node.catalog.Add(1) // followers stop reading their replicas
}

func (s setScope) TakeMemory() *sets.Memory {
	n := s.hosted.node
	return &sets.Memory{Carryover: n.web.service.TakeCarryover(s.hosted.reg.Route()), Confirmed: n.memories.isConfirmed(s.hosted.reg.ID)}
}

func (s setScope) Reopen(memory *sets.Memory) error {
	memory.Carryover.Restore(s.hosted.node.web.service)
	return s.hosted.node.delegator.reopen(s.hosted)
}

func (s setScope) Release() {
	n, f := s.hosted.node, s.hosted.reg.Route()
	n.memories.forget(s.hosted.reg.ID)
	n.delegator.setRoute(f, "")
	n.routes.Forget(f)
}

// setOpener implements sets.Opener.
type setOpener struct{ node *Node }

func (o setOpener) Resume(ctx context.Context, reg registry.Registration) error {
	return o.node.resume(ctx, reg)
}

func (o setOpener) ResumeRestored(ctx context.Context, reg registry.Registration) error {
	return o.node.elections.Resume(ctx, reg)
}

func (o setOpener) Reincarnate(ctx context.Context, reg registry.Registration) error {
	return o.node.reincarnate(ctx, reg)
}

func (o setOpener) Serve(reg registry.Registration, memory *sets.Memory, first func(sets.Scope)) (sets.Scope, context.Context, error) {
	n := o.node
	memory.Carryover.Restore(n.web.service)
	n.memories.forFabric(reg.ID).confirmed.Store(memory.Confirmed)
	h, err := n.host(reg, false, nil, func(h *hosted) error { first(setScope{openCopy{h}}); return nil })
	if err != nil {
		return nil, nil, err
	}
	return setScope{openCopy{h}}, h.lasts, nil
}

func (o setOpener) Follow(reg registry.Registration, cfg fabric.Config, source sets.Source) (sets.Replica, error) {
	runner := &remoteRunner{passive: source}
	cfg.Feature = runner.FeatureLevel
	h, err := runner.follow(o.node, reg, cfg)
	if err != nil {
		return nil, err
	}
	return setScope{openCopy{h}}, nil
}

func (o setOpener) Forget(scope registry.Named) {
	n := o.node
	n.go_(n.files.PurgeDepartedSoon)
	n.forget(scope.ID, scope.Number)
}

// setMover implements sets.Mover.
type setMover struct{ delegator *delegator }

func (m setMover) Suspend(ctx context.Context, scope registry.Named, force bool, then func(sets.Suspended) error) error {
	d := m.delegator
	return d.withMoveLock(scope.Route(), func(h *hosted, pinned bool) error {
		if err := ctx.Err(); err != nil { // a cancelled move must end no requests
			return err
		}
		if pinned || h.reg != scope {
			return sets.MoveRefusedError(locationsChanging)
		}
		if reason := d.reasonToStay(h); reason != "" {
			return sets.MoveRefusedError(reason)
		}
		if err := d.suspend(h, force, d.reasonToStay); err != nil {
			return err
		}
		return then(setScope{openCopy{h}})
	})
}

func (m setMover) Pin(id string) (unpin func()) { return m.delegator.pinID(id) }

// Hold, unlike Pin, leaves a recall to the caller.
func (m setMover) Hold(f machineroute.Fabric) (release func()) {
	d := m.delegator
	d.mu.Lock()
	defer d.mu.Unlock()
	release = d.addPin(f)
	for d.moving[f] {
		d.moved.Wait()
	}
	return release
}
