package sets

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/location/datafolder"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/value"
)

// callAttachSet adds a further set to the directory, or updates its record. It goes to the first set.
const callAttachSet = "attach"

type attachSetRequest struct {
	Set    string
	Record Record
	Planet string // to which the set's data belongs; empty if it has none

	Encrypted bool
}

type attachSetReply struct {
	Tenant, Planet    string
	Removed, Replaced bool // the set must stop for good
}

// Max is the largest number of shards of a collection.
const Max = 64

// admit runs on the first set.
func (s *Set) admit(ctx context.Context, r attachSetRequest) (attachSetReply, error) {
	s.placing.Lock()
	defer s.placing.Unlock()
	system, sets := s.scopes.ByID(registry.SystemID), s.catalog().Sets
	if !system.HoldsAll() {
		return attachSetReply{}, api.Fail(api.ReadOnly, "%v", directory.ErrNoDirectory)
	}
	_, members := system.Fabric().Membership()
	reply := attachSetReply{Tenant: s.directory.Tenant(), Planet: members.Created().String()}
	err := RetirePredecessor(ctx, s.location, s.name)
	if err == nil {
		_, reply.Replaced, err = system.Fabric().Get(ctx, directory.LocationsCollection, replacedSetKey(s.location.Name, r.Record.ID))
	}
	if err != nil || reply.Replaced {
		return reply, err
	}
	stored, known := sets[r.Set]
	encrypted, _ := s.db.Encryption()
	switch {
	case cmp.Or(r.Planet, reply.Planet) != reply.Planet:
		return reply, api.Fail(api.Refused, "set %s has the data of another planet than set %s: start both with their own data folders", r.Set, s.name)
	case s.wasRemoved(r.Set, r.Record.ID):
		return attachSetReply{Removed: true}, nil
	case known && cmp.Or(stored.ID, r.Record.ID) != r.Record.ID:
		return reply, api.Fail(api.Refused, "location %s has a set %s with other data: list its machines in machine.join, or if it is lost for good, "+
			"run `selvedge location replace %[1]s --set %[2]s`", s.location.Name, r.Set)
	case max(r.Record.Level, feature.Oldest) < s.directory.Floor():
		return reply, api.Fail(api.Refused, "%v", &feature.TooOldError{Peer: "set " + r.Set, Level: r.Record.Level, Floor: s.directory.Floor()})
	case stored == r.Record:
		return reply, nil
	case !known && encrypted && !r.Encrypted:
		return reply, plainSetError(r.Set, s.name)
	case !known && len(sets) >= Max:
		return reply, api.Fail(api.Refused, "a location has at most %d sets", Max)
	}
	own, err := s.record()
	if err == nil && len(sets) < 2 {
		err = s.recordSecondSet(ctx)
	}
	if err != nil {
		return reply, err
	}
	if err = s.writeRecords(ctx, map[string]Record{s.name: own, r.Set: r.Record}); err == nil && !known {
		s.directory.Invalidate() // the observer may not have run yet
	}
	return reply, err
}

// secondSetKey names the document {ms} in _locations, which has the time at which a location has got its second set.
func secondSetKey(location string) string { return location + ":second-set" }

func (s *Set) recordSecondSet(ctx context.Context) error {
	doc := value.Object().With("ms", value.Int(s.env.Clock.WallMs()))
	return s.commitDirectory(ctx, fabric.NewWrite(fabric.Upsert, directory.LocationsCollection, secondSetKey(s.location.Name), doc))
}

// SeveralSinceMs returns that time, or 0.
func SeveralSinceMs(ctx context.Context, system *fabric.Fabric, location string) (int64, error) {
	stored, found, err := system.Get(ctx, directory.LocationsCollection, secondSetKey(location))
	if !found {
		return 0, err
	}
	doc, err := directory.DecodeEntry(stored)
	field, _ := doc.Get("ms")
	ms, _ := field.Int64()
	return ms, err
}

// AwaitsInitialSets reports whether the first set must not join a scope yet, because it would have to take them all.
func (s *Set) AwaitsInitialSets(ctx context.Context) bool {
	if s == nil || s.IsFurther() || s.cfg.InitialSets < 2 {
		return false
	}
	others := s.otherNames()
	if id, _, err := s.registry.Identity(); err != nil || id.HadInitialSets {
		return err != nil
	}
	ctx, cancel := context.WithTimeout(ctx, PlaceTimeout)
	defer cancel()
	if int64(len(others))+1 >= s.cfg.InitialSets {
		if _, errs := callEach[setCapacity](ctx, s, others, callCapacity, nil); cmp.Or(errs...) == nil {
			return s.registry.UpdateIdentity(func(id *registry.Identity) { id.HadInitialSets = true }) != nil
		}
	}
	s.initialWarning.Do(func() {
		s.log.Warn("this location copies no fabric until its sets run: start them, or lower machine.initial-sets", "sets", s.cfg.InitialSets)
	})
	return true
}

// attach introduces a further set to the first.
func (s *Set) attach(ctx context.Context) error {
	id, _, err := s.registry.Identity()
	if err != nil {
		return err
	}
	record, err := s.record()
	if err != nil {
		return err
	}
	encrypted, _ := s.db.Encryption()
	reply, err := Call[attachSetReply](ctx, s, registry.FirstSet, callAttachSet, attachSetRequest{s.name, record, id.Planet, encrypted})
	if err != nil {
		return err
	}
	if reply.Removed {
		return s.stopRemoved(id.SetID)
	}
	if reply.Replaced {
		return s.stopReplaced()
	}
	return s.registry.UpdateIdentity(func(id *registry.Identity) { id.Tenant, id.Planet = reply.Tenant, reply.Planet })
}

// openSystem gives a further set its passive copy of the system fabric. Only a set without a complete one needs the first set to start.
func (s *Set) openSystem(ctx context.Context, onTenant func(string)) error {
	if err := EnsureID(s.location, ""); err != nil {
		return err
	}
	if id, _, err := s.registry.Identity(); err != nil || s.registry.TimeAt(removedSetKey(id.SetID)) != 0 {
		return cmp.Or[error](err, RemovedError{})
	}
	reg, found, err := s.registry.Fabric(registry.SystemID)
	if found {
		err = s.saveListings(reg)
	}
	if found && err == nil {
		err = s.ResumePassive(reg)
	}
	warnAt := s.env.Clock.Monotonic() + setWaitTimeout/2
	for ; err == nil && s.scopes.ByID(registry.SystemID) == nil; err = env.Sleep(ctx, s.env.Clock, directory.CopyPollInterval) {
		failure := s.beginSystemCopy(ctx, onTenant)
		if errors.Is(failure, RemovedError{}) {
			return failure
		}
		if errors.Is(failure, ErrReplacementHeard) {
			return failure
		}
		if failure != nil && api.AsError(failure).Code == api.Refused {
			return fmt.Errorf("%w: machine.set: %w", datafolder.ErrConfiguration, failure)
		}
		if now := s.env.Clock.Monotonic(); now > warnAt {
			warnAt = now + setWaitTimeout/2
			s.log.Warn("this set waits for its copy of the system fabric", "from", s.cfg.FirstSet, "error", failure)
		}
	}
	return err
}

func (s *Set) beginSystemCopy(ctx context.Context, onTenant func(string)) error {
	if s.passive(registry.FabricName{Tenant: s.directory.Tenant(), Name: registry.SystemID}) != nil {
		return nil
	}
	if err := s.attach(ctx); err != nil {
		return err
	}
	id, _, err := s.registry.Identity()
	if err != nil {
		return err
	}
	onTenant(id.Tenant)
	_, err = s.keepPassive(registry.Registration{ID: registry.SystemID, Tenant: id.Tenant, Name: registry.SystemID}, registry.FirstSet)
	return err
}

// OpenFurther opens the system fabric and the scopes of a further set. A new set first passes the tenant of the planet's root to onTenant.
func (s *Set) OpenFurther(ctx context.Context, onTenant func(string)) error {
	if err := s.openSystem(ctx, onTenant); err != nil {
		return err
	}
	s.AwaitPassives(ctx) // the directory may have changed while this set was down
	if err := s.relistSaved(ctx); err != nil {
		return err
	}
	if err := s.CheckNotReplaced(ctx); err != nil {
		return err
	}
	regs, err := s.registry.Fabrics()
	if err != nil {
		return err
	}
	for _, reg := range registry.ParentsFirst(regs) {
		if reg.ID != registry.SystemID && (reg.Self != 0 || reg.Passive) {
			if err := s.ResumeAtStart(ctx, reg); err != nil {
				return err
			}
		}
	}
	return nil
}

// catchUpTimeout is how long a start waits for a passive copy that makes no progress.
const catchUpTimeout = time.Second

// AwaitPassives waits until the passive copies that requests read are current, unless their sources do not answer.
func (s *Set) AwaitPassives(ctx context.Context) {
	if s == nil {
		return
	}
	clock := s.env.Clock
	for _, entry := range s.passives.Range {
		p := entry.(*passiveCopy)
		for p.open.Load() != nil && !p.caughtUp.Load() && clock.Monotonic() < time.Duration(p.heardAt.Load())+catchUpTimeout {
			if env.Sleep(ctx, clock, directory.CopyPollInterval) != nil {
				return
			}
		}
	}
}
