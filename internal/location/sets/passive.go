package sets

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/datafolder"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/replication/physical"
)

const (
	// pullWait is how long a pull waits for a record, and how often an open copy asks for the state of its source.
	pullWait = time.Second
	// passiveLease is how long a copy is kept after it was last needed. It covers a change of owner at the source of a move.
	passiveLease = 10 * time.Second
	// slowCopyPause is the least time between two commits that a set with a slow disk delays by a whole timeout.
	slowCopyPause = time.Minute
)

// passiveCopy keeps this set's copy of a scope equal to the serving one, for as long as the set needs it. It is open for reads if it
// is the system fabric, or the parent of a region in this set.
type passiveCopy struct {
	set  *Set
	reg  registry.Registration
	copy *physical.Copy
	wake chan struct{}

	open        atomic.Pointer[replica]
	caughtUp    atomic.Bool
	heardAt     atomic.Int64 // monotonic, like the next
	neededUntil atomic.Int64
	memory      atomic.Pointer[Memory]   // that comes with a handover
	rank        atomic.Pointer[copyRank] // set while its scope is lost

	expectedBytes atomic.Int64 // on disk, by the last offer
	currentAt     atomic.Int64 // monotonic; when it had last caught up
	verifiedAt    atomic.Int64 // monotonic; the start of the last pull that reached the end of the serving set's log

	removableAt time.Duration // monotonic; reads that began before a handover end by then
	slowUntil   time.Duration // monotonic; the source's commits do not wait for a copy whose last write has failed or was late

	salvagedAt *physical.Position // keeps a repeated replace from writing the same salvage file again
}

// replica lets an atomic.Pointer hold a Replica.
type replica struct{ Replica }

// keepPassive renews the lease of a passive copy, which it creates if necessary.
func (s *Set) keepPassive(reg registry.Registration, source string) (_ *passiveCopy, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.passive(reg.FabricName()); p != nil && p.reg.ID == reg.ID {
		p.renew()
		return p, nil
	}
	_, registered, err := s.registry.Fabric(reg.ID)
	if err != nil {
		return nil, err
	}
	if registered || s.passive(reg.FabricName()) != nil || s.scopes.ByName(reg.FabricName()) != nil {
		s.owner.Nudge()
		return nil, api.Fail(api.Overloaded, "set %s has yet to delete an earlier copy of %s", s.name, reg.Name)
	}
	if reg.Number, err = s.registry.NextNumber(); err != nil {
		return nil, err
	}
	reg.Passive = true
	if err := s.copies.Copy(reg.Number).CreatePassive(source); err != nil {
		return nil, err
	}
	if err := s.registry.Set(reg); err != nil {
		return nil, err
	}
	p := s.addPassive(reg)
	p.renew()
	s.location.Go(p.run)
	return p, nil
}

func (s *Set) addPassive(reg registry.Registration) *passiveCopy {
	p := &passiveCopy{set: s, reg: reg, copy: s.copies.Copy(reg.Number), wake: make(chan struct{}, 1)}
	p.heardAt.Store(int64(p.now()))
	p.currentAt.Store(int64(p.now()))
	s.passives.Store(reg.FabricName(), p)
	return p
}

// IsPassive reports whether a registered scope must not be opened for writes. A crash can fall between a handover and its registration.
func (s *Set) IsPassive(reg registry.Registration) bool {
	return reg.Passive || s != nil && !s.copies.Copy(reg.Number).Status().Serving
}

// ResumePassive continues a passive copy after a start.
func (s *Set) ResumePassive(reg registry.Registration) error {
	if s == nil {
		return fmt.Errorf("%w: machine.name: missing: the data folder is that of one replica set of several", datafolder.ErrConfiguration)
	}
	reg.Passive = true
	if err := s.registry.Set(reg); err != nil {
		return err
	}
	p := s.addPassive(reg)
	status := p.copy.Status()
	if status.IsHalfRemoved() || reg.Joining {
		return p.remove()
	}
	if !status.HandedOver {
		p.renew()
	}
	if !status.Partial && (reg.ID == registry.SystemID || registry.RefOf(reg.Tenant, reg.Name).Region == "" && !status.Serving) {
		if err := p.openFabric(); err != nil {
			return err
		}
	}
	s.location.Go(p.run)
	return nil
}

func (p *passiveCopy) now() time.Duration { return p.set.env.Clock.Monotonic() }

func (p *passiveCopy) renew() {
	p.neededUntil.Store(int64(p.now() + passiveLease))
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// isRead reports whether requests in this set need the copy.
func (p *passiveCopy) isRead() bool {
	s, name := p.set, p.reg.FabricName()
	if p.reg.ID == registry.SystemID {
		return true
	}
	regions, err := s.directory.Regions(name.Tenant, name.Name)
	return err != nil && p.open.Load() != nil || s.listsRegionIn(name, s.name) || slices.ContainsFunc(regions, func(r regional.Info) bool {
		return s.passive(name.Region(r.Name)) != nil || s.served(name.Region(r.Name)) != nil
	})
}

func (p *passiveCopy) isNeeded() bool {
	catalog := p.set.catalog()
	if catalog.Listings[p.reg.FabricName()].Locations[catalog.Location] && p.now() < time.Duration(p.neededUntil.Load()) {
		return true
	}
	if !p.isRead() {
		return false
	}
	p.neededUntil.Store(int64(p.now() + pullWait))
	return true
}

// wasDropped reports whether the scope no longer exists, or has been created again.
func (p *passiveCopy) wasDropped(catalog *Catalog) bool {
	if p.reg.ID == registry.SystemID || len(catalog.Sets) == 0 {
		return false
	}
	return catalog.hasDropped(p.reg.FabricName(), p.reg.ID, p.reg.Founders)
}

var errIdle = errors.New("the copy has nothing to do")

// run ends when the copy has become the serving one, or was removed.
func (p *passiveCopy) run(ctx context.Context) {
	s := p.set
	for failures := 0; ctx.Err() == nil && p.set.passive(p.reg.FabricName()) == p; failures++ {
		err := p.step(ctx)
		if err == nil {
			failures = -1
			continue
		}
		if failures == 0 && !errors.Is(err, errIdle) {
			s.log.Debug("a passive copy waits", "fabric", p.reg.ID, "error", err)
		}
		p.caughtUp.Store(false)
		timer := s.env.Clock.Timer(backoff.Policy{Min: 2 * time.Millisecond, Max: 100 * time.Millisecond}.Delay(failures))
		select {
		case <-timer.C():
		case <-p.wake:
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

func (p *passiveCopy) step(ctx context.Context) error {
	status, catalog := p.copy.Status(), p.set.catalog()
	listed := catalog.Listed(p.reg.FabricName())
	if p.wasDropped(catalog) {
		if err := p.salvageIfUnlisted(); err != nil {
			return p.awaitSalvage(ctx, err)
		}
		p.keepErasuresInTransit()
		return p.release(ctx, status.Set)
	}
	if !status.Serving && catalog.awaitsPromotion(p.reg.FabricName()) {
		return p.promoteIfBest(ctx, listed.Epoch)
	}
	p.rank.Store(nil)
	c := physical.Conditions{Set: p.set.name, Listed: listed, Needed: p.isNeeded(), Draining: p.now() < p.removableAt}
	if p.open.Load() != nil && (c.Draining || !status.MayRemove(listed)) {
		c.Needed = true // requests find an open copy, so it must stay current until it can go
	}
	if status.Next(c) == physical.Offer {
		target := catalog.targetOf(status)
		if _, exists := catalog.Sets[target]; !exists && len(catalog.Sets) > 0 {
			return p.set.reportStranded(ctx, target)
		}
		reply, err := p.set.offer(ctx, target, moveOffer{Scope: scopeIDOf(p.reg.Named()), TargetID: status.TargetID, Epoch: status.Epoch, HandedOver: true})
		if err != nil {
			return err
		}
		c.TargetServes = reply.Serving
	}
	switch status.Next(c) {
	case physical.Pull:
		return p.follow(ctx, &status, listed)
	case physical.Activate:
		return p.activate(ctx)
	case physical.DeleteLog:
		return p.copy.DeleteLog()
	case physical.Release:
		return p.release(ctx, status.ServingSet(listed))
	case physical.Remove:
		return p.remove()
	}
	return errIdle
}

// follow opens the copy if requests need it, and pulls once.
func (p *passiveCopy) follow(ctx context.Context, status *physical.Status, listed physical.Listed) (err error) {
	if p.open.Load() == nil && !status.Partial && p.isRead() {
		if err := p.openFabric(); err != nil {
			return err
		}
	}
	for _, source := range status.Sources(p.set.name, listed) {
		if err = p.pull(ctx, source); err == nil || errors.Is(err, physical.ErrDiverged) {
			break
		}
	}
	if errors.Is(err, physical.ErrDiverged) {
		return p.replace(ctx, listed)
	}
	return err
}

func (p *passiveCopy) pull(ctx context.Context, source string) error {
	r := pullRequest{Scope: scopeIDOf(p.reg.Named()), Request: p.copy.Request()}
	if r.Synchronous = p.open.Load() != nil && p.now() >= p.slowUntil; p.caughtUp.Load() {
		r.Wait = pullWait
	}
	if r.Partial && p.reg.ID != registry.SystemID {
		if err := p.set.checkRoom(0); err != nil {
			return err
		}
	}
	began := p.now()
	reply, err := pullMethod.Call(ctx, p.set, source, r)
	if err == nil && !reply.IsEmpty() {
		lateAt := p.now() + p.set.ackTimeout()
		if p.slowUntil, err = 0, p.copy.Ingest(r.Request, reply); err != nil || p.now() > lateAt {
			p.slowUntil = p.now() + slowCopyPause
		}
	}
	if err != nil {
		return err
	}
	p.heardAt.Store(int64(p.now()))
	if status := p.copy.Status(); status.Position == reply.End && status.Set == source {
		p.verifiedAt.Store(int64(began))
	}
	p.caughtUp.Store(!r.Partial && p.copy.Status().Position == reply.End)
	if p.caughtUp.Load() {
		p.currentAt.Store(int64(p.now()))
	}
	return nil
}

// replace discards a copy that the source's log does not continue. The next offer or reconciliation begins another.
func (p *passiveCopy) replace(ctx context.Context, listed physical.Listed) error {
	s, status := p.set, p.copy.Status()
	if !status.MayReplace(listed) {
		return physical.ErrDiverged
	}
	isOpenSystem := p.reg.ID == registry.SystemID && p.open.Load() != nil
	if isOpenSystem {
		if err := p.set.attach(ctx); err != nil { // the directory of another planet would make this set delete its scopes
			return err
		}
	}
	if p.salvagedAt == nil || *p.salvagedAt != status.Position {
		if err := p.salvageIfAhead(ctx); err != nil {
			return p.awaitSalvage(ctx, err)
		}
		p.salvagedAt = &status.Position
	}
	if err := p.returnLocalData(ctx); err != nil {
		return p.awaitSalvage(ctx, err)
	}
	s.log.Info("a passive copy is too far behind, and is copied again", "fabric", p.reg.ID)
	if !isOpenSystem {
		return p.remove()
	}
	// All services hold the system fabric, so the next start replaces it.
	reg := p.reg
	reg.Joining = true
	err := s.registry.Set(reg)
	s.owner.Reopen()
	<-ctx.Done()
	return err
}

// release removes the copy, and spares its source the wait for it. If the call fails, the reader expires there.
func (p *passiveCopy) release(ctx context.Context, source string) error {
	p.closeFabric()
	ctx, cancel := context.WithTimeout(ctx, p.set.ackTimeout())
	defer cancel()
	_, _ = Call[any](ctx, p.set, source, callUnfollow, pullRequest{Scope: scopeIDOf(p.reg.Named()), Request: p.copy.Request()})
	return p.remove()
}

// remove deletes the copy. If a move has just asked for it, the next offer begins another.
func (p *passiveCopy) remove() error {
	s := p.set
	s.mu.Lock()
	defer s.mu.Unlock()
	p.closeFabric()
	if err := p.copy.Remove(); err != nil {
		return err
	}
	if err := s.registry.MarkDeparted(p.reg.Number); err != nil {
		return err
	}
	if err := s.registry.Remove(p.reg.ID); err != nil {
		return err
	}
	s.passives.Delete(p.reg.FabricName())
	s.opener.Forget(p.reg.Named())
	s.owner.Nudge()
	return nil
}

// openFabric opens the copy for reads, in place of a closed instance.
func (p *passiveCopy) openFabric() error {
	s := p.set
	var cfg fabric.Config
	if p.reg.ID == registry.SystemID {
		s.system.Store(p)
		cfg.Primary, cfg.Mark = systemPrimary{p}, s.MarkSystem
		cfg.OnDurable = func() {
			for _, h := range s.scopes.All() {
				if !h.Fabric().IdleAlone() {
					h.Replication().Durable() // its entries may wait for the system fabric
				}
			}
		}
	}
	h, err := s.opener.Follow(p.reg, cfg, p)
	if err != nil {
		return err
	}
	p.caughtUp.Store(false) // until the source makes writes wait for it
	p.open.Store(&replica{h})
	s.scopes.Changed()
	s.location.Go(func(context.Context) { p.followState(h) })
	s.owner.Nudge()
	return nil
}

func (p *passiveCopy) closeFabric() {
	if h := p.open.Swap(nil); h != nil {
		_ = h.Close() // it was only read
	}
}

// ServingSet implements Source.
func (p *passiveCopy) ServingSet() string {
	return p.copy.Status().ServingSet(p.set.catalog().Listed(p.reg.FabricName()))
}

// followState copies what the source has only in memory.
func (p *passiveCopy) followState(h Replica) {
	for attempt := 0; h.Lasts().Err() == nil; attempt++ {
		if state, err := Call[scopeState](h.Lasts(), p.set, p.ServingSet(), callCopyState, scopeIDOf(p.reg.Named())); err == nil {
			state.Replication.Feature = state.Level
			fabric.Mirror(h.Fabric(), state.Fabric)
			h.SetStatus(&state.Replication)
			_ = p.noteSource(h.Fabric().Status().Self, &state) // the next round repeats it
		}
		_ = env.Sleep(h.Lasts(), p.set.env.Clock, backoff.Policy{Min: directory.CopyPollInterval, Max: pullWait / 2}.Delay(attempt))
	}
}

// Await implements Source. It waits for the replication of the scope with other locations, which the serving set runs.
func (p *passiveCopy) Await(ctx context.Context, w replication.Want) error {
	timeout := mesh.TimeLeft(ctx, p.set.wall) * 9 / 10 // the names of the silent locations must arrive in time
	silent, err := Call[[]string](ctx, p.set, p.ServingSet(), callCopyAwait, setAwaitRequest{scopeIDOf(p.reg.Named()), w, timeout})
	if len(silent) > 0 {
		return replication.TimedOut(silent)
	}
	return err
}

// AwaitRemoval waits until the passive copy of a dropped scope is gone.
func (s *Set) AwaitRemoval(ctx context.Context, name registry.FabricName) (err error) {
	for err == nil && (s.passive(name) != nil || s.withholds(name)) {
		err = env.Sleep(ctx, s.env.Clock, directory.CopyPollInterval)
	}
	return err
}

// keepErasuresInTransit saves the erasures of a region that was dropped during its handover, when no set had it open.
func (p *passiveCopy) keepErasuresInTransit() {
	s, status, ref := p.set, p.copy.Status(), registry.RefOf(p.reg.Tenant, p.reg.Name)
	if ref.Region == "" || !status.HandedOver && !status.Serving {
		return
	}
	l, _, err := s.location.Directory().Drops(ref)
	if err == nil && !l.Lives() && l.AssignmentAt(s.location.Name).Epoch >= status.Epoch { // the target has served it
		return
	}
	if p.open.Load() == nil {
		err = cmp.Or(err, p.openFabric())
	}
	if err == nil {
		err = p.open.Load().KeepErasures()
	}
	if err != nil { // a damaged copy must not block its own drop
		s.log.Error("the erasures of dropped regions could not be updated", "fabric", p.reg.ID, "error", err)
	}
}
