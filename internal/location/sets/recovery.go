package sets

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/datafolder"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// The backups of a location's sets end at different times, so several can have a copy of one scope. A restored set starts with its scopes
// closed, compares its claims with those of all other sets, and opens the copies that win. It does so after its start, because only then
// does it answer other sets, for which the restore.Elections of other locations may wait.

// setRecovery is the state of a set whose store may be older than those of the others.
type setRecovery struct {
	undecided atomic.Bool            // the set was restored, and does not know yet which scopes it serves
	reason    atomic.Pointer[string] // why it is not ready; nil when all of those are open
	waiting   sync.Map               // registry.FabricName to *restoredScope
	movedOn   sync.Map               // registry.FabricName to the registry.ScopeClaim of another set, which the directory lacked at the start
	atStart   *claimSurvey
}

// restoredScope is a copy from a backup that is not open yet.
type restoredScope struct {
	id        string
	newest    clock.Time // its latest commit
	hadMember func(clock.Origin) bool
}

// isListedIn is false if the scope was dropped, even if it has been created again.
func (r *restoredScope) isListedIn(catalog *Catalog, name registry.FabricName) bool {
	l := catalog.Listings[name]
	return l.ID == r.id && (len(l.Founders) == 0 || slices.ContainsFunc(l.LiveFounders(), r.hadMember))
}

// BeginRecovery follows the opening of a store.
func (s *Set) BeginRecovery(id registry.Identity, data string) error {
	switch {
	case id.Replaced:
		return s.salvageReplaced(id)
	case !id.RestoredSet:
	case s == nil:
		return fmt.Errorf("%w: machine.name: missing: data folder %s is that of one replica set of several", datafolder.ErrConfiguration, data)
	default:
		s.recovery.undecided.Store(true)
		s.recovery.waitFor("the other sets")
	}
	return nil
}

func (r *setRecovery) waitFor(what string) (changed bool) {
	reason := "this set was restored from a backup, and waits for " + what
	old := r.reason.Swap(&reason)
	return old == nil || *old != reason
}

// RecoveryReason says why a restored set is not ready, or returns "".
func (s *Set) RecoveryReason() string {
	if s == nil {
		return ""
	}
	if reason := s.recovery.reason.Load(); reason != nil {
		return *reason
	}
	return ""
}

func (s *Set) IsUndecided() bool { return s != nil && s.recovery.undecided.Load() }

func (s *Set) restored(name registry.FabricName) *restoredScope {
	if s == nil {
		return nil
	}
	entry, _ := s.recovery.waiting.Load(name)
	r, _ := entry.(*restoredScope)
	return r
}

// IsRestoring reports whether a scope is in a backup that this set has not opened yet.
func (s *Set) IsRestoring(scope machineroute.Fabric) bool {
	return s.restored(registry.FabricName{Tenant: scope.Tenant, Name: scope.Name}) != nil
}

// withholds reports whether this set must neither join a scope that it does not have open, nor say that the scope is missing.
func (s *Set) withholds(name registry.FabricName) bool {
	if s == nil {
		return false
	}
	if rival, found := s.recovery.movedOn.Load(name); found {
		listed, exists := s.catalog().assigned[name]
		return exists && listed.Epoch < rival.(registry.ScopeClaim).Epoch
	}
	return s.IsUndecided() || s.restored(name) != nil
}

// postpone leaves a restored scope to recoverScopes.
func (s *Set) postpone(reg registry.Registration) error {
	core, err := fabric.OpenCore(s.db, fabric.Options{Number: reg.Number, Random: s.env.Rand.Uint64, Mixed: true})
	if err != nil {
		return err
	}
	members := core.Members()
	hadMember := func(o clock.Origin) bool { return members.IsZero() || members.StateOf(o) != 0 }
	s.recovery.waiting.Store(reg.FabricName(), &restoredScope{reg.ID, core.VisibleVector().Newest(), hadMember})
	return nil
}

// recoverScopes opens the scopes of a restored set.
func (s *Set) recoverScopes(ctx context.Context) {
	if !s.IsUndecided() {
		return
	}
	survey, err := s.decideClaims(ctx)
	for ; err != nil; survey, err = s.decideClaims(ctx) {
		if s.log.Debug("the restored scopes are not assigned yet", "error", err); env.Sleep(ctx, s.env.Clock, local.JoinRetry) != nil {
			return
		}
	}
	if s.IsFurther() {
		s.system.Load().open.Load().SetPlanetRestore(survey.planet)
	}
	s.recovery.undecided.Store(false)
	s.recovery.waitFor("its fabrics to open")
	s.owner.Nudge()
	if err := s.openRestored(ctx, survey); err == nil {
		s.markLost(ctx)
		s.recovery.reason.Store(nil)
	} else if ctx.Err() == nil {
		_ = s.owner.RestartOnError(err)
	}
}

// decideClaims deletes the copies that lose, and lists those that win. It succeeds once the directory assigns this set no scope that
// another set has won.
func (s *Set) decideClaims(ctx context.Context) (*claimSurvey, error) {
	catalog := s.catalog() // from before the survey, so that a move during it fails the assignment
	survey := s.surveyClaims(ctx)
	if len(survey.silent) > 0 {
		if s.recovery.waitFor("set " + strings.Join(survey.silent, ", set ") + ": start each, or replace one that is lost for good") {
			s.log.Warn(s.RecoveryReason())
		}
		return nil, ErrUnreachable
	}
	regs, err := s.registry.Fabrics()
	kept := map[string]bool{}
	for _, reg := range regs {
		var failure error
		kept[reg.ID], failure = s.decideClaim(ctx, reg, catalog, survey)
		err = errors.Join(err, failure)
	}
	var missing []registry.FabricName
	for name, l := range catalog.Listings {
		switch rival := survey.best[l.ID]; {
		case kept[l.ID] || catalog.Listed(name).Set != s.name || !l.Locations[catalog.Location]:
		case rival.Role != registry.RoleNone:
			return nil, fmt.Errorf("set %s has yet to list %s", rival.Set, l.ID)
		default:
			missing = append(missing, name)
		}
	}
	if err != nil {
		return nil, err
	}
	for _, name := range missing {
		s.log.Warn("no set has a copy of a fabric to serve: it is lost, unless a passive copy or another location has it", "fabric", catalog.Listings[name].ID)
		s.location.Note(local.Warn, "fabric", name.Tenant, "the backup of set %s lacks %s, which is lost unless another set or location has it", s.name, name.Name)
	}
	return survey, nil
}

func (s *Set) decideClaim(ctx context.Context, reg registry.Registration, catalog *Catalog, survey *claimSurvey) (kept bool, err error) {
	own, listed := s.claimOf(reg), catalog.Listed(reg.FabricName())
	isUncontested := listed.Set == s.name && survey.best[reg.ID].Role == registry.RoleNone
	if reg.Self == 0 && !reg.Passive && s.scopes.ByID(reg.ID) == nil { // an unfinished join, which reconciliation continues without an election
		if reg.Restored = false; isUncontested {
			return false, s.registry.Set(reg)
		}
		return false, s.DeleteCopy(reg)
	}
	if s.restored(reg.FabricName()) == nil {
		return !reg.Passive, nil
	}
	l, exists := catalog.Listings[reg.FabricName()]
	switch {
	case !exists && own.Role != registry.RoleNone:
		return false, fmt.Errorf("%s has just been listed", reg.ID)
	case !exists && reg.Role == registry.RoleServing, reg.Role == registry.RoleNone && isUncontested, reg.Name == registry.SystemID && !s.IsFurther():
		return true, nil // it continues as in a location of one set
	case own.Role == registry.RoleNone || registry.CompareClaims(own, survey.best[reg.ID]) < 0:
		defer s.recovery.waiting.Delete(reg.FabricName())
		return false, s.DeleteCopy(reg)
	}
	a := l.AssignmentAt(catalog.Location)
	if a.Set = s.promotionOf(reg, l, survey); a.Set != "" {
		if err := s.assign(ctx, l, a); err != nil {
			return false, err
		}
		survey.best[reg.ID] = registry.ScopeClaim{Role: registry.RolePassive} // its regions wait for it
		defer s.recovery.waiting.Delete(reg.FabricName())
		return true, s.DeleteCopy(reg)
	}
	if highest := max(own.Epoch, survey.epochs[reg.ID]); listed.Set != s.name || listed.Epoch < highest {
		a.Set, a.Epoch = s.name, max(highest, listed.Epoch)+1
		if err := s.assign(ctx, l, a); err != nil {
			return false, err
		}
	}
	if reg.Role != registry.RoleServing {
		s.location.Note(local.Warn, "fabric", reg.Tenant, "%s continues from a copy in the backup of set %s, which did not serve it then: "+
			"if writes are missing, restore the set again with --include", reg.Name, s.name)
	}
	reg.Role = registry.RoleServing
	return true, errors.Join(s.copies.Copy(reg.Number).Restore(a.Epoch), s.registry.Set(reg))
}

// promotionOf returns the assignment that lets a running set continue from its passive copy, if that is newer than the backup, or "".
func (s *Set) promotionOf(reg registry.Registration, l listing.Listing, survey *claimSurvey) string {
	switch {
	case !l.Locations[s.location.Name] || survey.newest[reg.ID] <= s.restored(reg.FabricName()).newest:
		return ""
	case reg.Alone || !s.mayBeElsewhere(l):
		return Lost
	case survey.planet != nil || s.scopes.ByID(registry.SystemID).Registration().Planet != nil:
		return "" // other locations may need the backup for their election, so the passive copy is salvaged instead
	}
	return Orphaned
}

// openRestored keeps the order that restore.Elections needs.
func (s *Set) openRestored(ctx context.Context, survey *claimSurvey) error {
	regs, err := s.registry.Fabrics()
	if err != nil {
		return err
	}
	for _, reg := range registry.ParentsFirst(regs) {
		if s.restored(reg.FabricName()) == nil {
			continue
		}
		for s.awaitsParent(reg, survey) {
			if err := env.Sleep(ctx, s.env.Clock, directory.CopyPollInterval); err != nil {
				return err
			}
		}
		if err := s.opener.ResumeRestored(ctx, reg); err != nil {
			return err
		}
		s.recovery.waiting.Delete(reg.FabricName())
		s.owner.Nudge()
	}
	return s.registry.UpdateIdentity(func(id *registry.Identity) { id.RestoredSet = false })
}

// awaitsParent reports whether the parent of a region is on its way from another set. The region's erasures need its definitions.
func (s *Set) awaitsParent(reg registry.Registration, survey *claimSurvey) bool {
	catalog := s.catalog()
	l, parent := catalog.Listings[reg.FabricName()], catalog.Listings[registry.FabricName{Tenant: reg.Tenant, Name: registry.RefOf(reg.Tenant, reg.Name).Fabric}]
	if !l.Locations[catalog.Location] || !parent.Locations[catalog.Location] || survey.best[parent.ID].Role == registry.RoleNone {
		return false
	}
	current, _ := s.keepParent(l) // the caller asks again
	return !current
}
