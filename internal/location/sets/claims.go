package sets

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// A set that starts from a backup, or from an old copy of its disk, may have scopes that have moved on. The directory can be as old,
// so the set also asks the others what they have.

// callClaims asks a set for its setClaims.
const callClaims = "claims"

type setClaims struct {
	Scopes map[string]registry.ScopeClaim // by ID
	Planet *cluster.PlanetRestore         // from the first set; see registration
}

func (s *Set) claims() (setClaims, error) {
	regs, err := s.registry.Fabrics()
	all := setClaims{Scopes: map[string]registry.ScopeClaim{}}
	for _, reg := range regs {
		if reg.ID == registry.SystemID {
			all.Planet = reg.Planet
		} else {
			all.Scopes[reg.ID] = s.claimOf(reg)
		}
	}
	return all, err
}

func (s *Set) claimOf(reg registry.Registration) registry.ScopeClaim {
	status, catalog := s.copies.Copy(reg.Number).Status(), s.catalog()
	claim, listed := registry.ScopeClaim{Set: s.name, Epoch: status.Epoch}, catalog.Listed(reg.FabricName())
	switch waiting := s.restored(reg.FabricName()); {
	case waiting != nil:
		if waiting.isListedIn(catalog, reg.FabricName()) && (reg.Name != registry.SystemID || !s.IsFurther()) {
			claim.Role = reg.Role
		}
	case status.AwaitsTarget(listed):
		claim.Role = registry.RoleHandedOver
	case status.Serving && !status.IsSuperseded(listed) && (reg.Self != 0 || reg.Passive):
		if claim.Role = registry.RoleRunning; listed.Set == s.name {
			claim.Epoch = max(claim.Epoch, listed.Epoch) // a creation or a join writes its epoch only to the directory
		}
	}
	if p := s.passive(reg.FabricName()); p != nil && p.reg.ID == reg.ID && !p.wasDropped(catalog) && p.isRead() {
		if h := p.open.Load(); h != nil {
			claim.Newest = h.Fabric().Core().VisibleVector().Newest()
		}
	}
	return claim
}

// claimSurvey has the answers of the other sets.
type claimSurvey struct {
	best   map[string]registry.ScopeClaim // by ID
	epochs map[string]uint64              // the highest of any copy
	newest map[string]clock.Time          // see registry.ScopeClaim.Newest
	planet *cluster.PlanetRestore
	silent []string
}

func (s *Set) surveyClaims(ctx context.Context) *claimSurvey {
	sets := s.catalog().Names()
	replies, failures := make([]setClaims, len(sets)), make([]error, len(sets))
	var calls sync.WaitGroup
	for i, set := range sets {
		if set != s.name {
			calls.Go(func() {
				s.awaitContact(ctx, set)
				replies[i], failures[i] = Call[setClaims](ctx, s, set, callClaims, nil)
			})
		}
	}
	calls.Wait()
	survey := &claimSurvey{best: map[string]registry.ScopeClaim{}, epochs: map[string]uint64{}, newest: map[string]clock.Time{}}
	for i, reply := range replies {
		if survey.planet = cmp.Or(survey.planet, reply.Planet); failures[i] != nil {
			survey.silent = append(survey.silent, sets[i])
		}
		for id, claim := range reply.Scopes {
			survey.newest[id] = max(survey.newest[id], claim.Newest)
			if survey.epochs[id] = max(survey.epochs[id], claim.Epoch); registry.CompareClaims(claim, survey.best[id]) > 0 {
				survey.best[id] = claim
			}
		}
	}
	return survey
}

// ResumeAtStart opens a scope of a set whose store may be older than those of the others.
func (s *Set) ResumeAtStart(ctx context.Context, reg registry.Registration) error {
	if reg.ID == registry.SystemID || s.IsPassive(reg) {
		return s.opener.Resume(ctx, reg)
	}
	if reg.Restored && s.recovery.undecided.Load() {
		return s.postpone(reg)
	}
	if s.HasOthers() && !s.cfg.Takeover && s.recovery.atStart == nil {
		s.recovery.atStart = s.surveyClaims(ctx)
	}
	rival := cmp.Or(s.recovery.atStart, new(claimSurvey)).best[reg.ID]
	if s.isSuperseded(reg) {
		return s.DeleteCopy(reg)
	}
	if rival.Role == registry.RoleRunning && rival.Epoch > s.claimOf(reg).Epoch {
		s.recovery.movedOn.Store(reg.FabricName(), rival)
		return s.DeleteCopy(reg)
	}
	return s.opener.Resume(ctx, reg)
}

// isSuperseded reports whether a copy takes itself for the serving one, although the directory has a later handover.
func (s *Set) isSuperseded(reg registry.Registration) bool {
	if !s.HasOthers() {
		return false
	}
	catalog, status := s.catalog(), s.copies.Copy(reg.Number).Status()
	return status.Serving && catalog.Listings[reg.FabricName()].ID == reg.ID && status.IsSuperseded(catalog.Listed(reg.FabricName()))
}

// DeleteCopy deletes a scope that is not open.
func (s *Set) DeleteCopy(reg registry.Registration) error {
	s.log.Info("deleting an outdated copy of a fabric that this set does not serve", "fabric", reg.ID)
	reg.Passive, reg.Joining = true, true // a start after a crash finishes the removal
	if err := s.registry.Set(reg); err != nil {
		return err
	}
	return s.addPassive(reg).remove()
}

// dropIfSuperseded closes a scope that was opened while no set could say that it has moved on. h may be nil.
func (s *Set) dropIfSuperseded(ctx context.Context, l listing.Listing, h Scope) bool {
	if h == nil || !s.isSuperseded(*h.Registration()) {
		return false
	}
	defer s.mover.Pin(l.ID)()
	if h = s.served(h.Named().FabricName()); h == nil || !s.isSuperseded(*h.Registration()) {
		return true
	}
	if errors.Is(s.Announce(ctx), ErrReplacementHeard) { // its copy may be the newer one, which the next start salvages
		return true
	}
	s.log.Error("this set has served an outdated copy of a fabric that another set serves", "fabric", l.ID)
	s.members.SalvageAndDrop(ctx, l.ID)
	batch := s.db.NewBatch()
	batch.DeleteRange(registry.UnsentPrefix(l.ID), layout.End(registry.UnsentPrefix(l.ID))) // the serving copy has most of these commits
	_ = s.owner.RestartOnError(s.registry.Apply(batch))
	return true
}
