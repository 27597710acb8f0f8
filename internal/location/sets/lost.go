package sets

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// After a restore, the directory can assign a scope to a set that lacks it: the scope has moved to the restored set since the backup, or
// the directory is from before a move to the first set. If no other location can supply it, that set assigns it to Lost. A passive
// copy then continues (promote.go). Without one, requests fail until the operator restores a set that had the scope, or drops it.

const lostWarning = "no set has a copy of a fabric, region or shard, which `selvedge events` names: start all sets; if this lasts, restore a set from a backup that has it, or drop it"

// mayBeElsewhere reports whether a join has another location to ask.
func (s *Set) mayBeElsewhere(l listing.Listing) bool {
	for name := range s.network.Locations() {
		if name != s.location.Name && (l.Everywhere || l.Locations[name] || l.Anchor == name) {
			return true
		}
	}
	return false
}

// lacks reports whether this set should serve a scope, and neither has it nor can join it.
func (s *Set) lacks(ctx context.Context, catalog *Catalog, name registry.FabricName) bool {
	l := catalog.Listings[name]
	isExpected := catalog.Listed(name).Set == s.name && l.Locations[catalog.Location] && l.Name != registry.SystemID && !catalog.Lost[name]
	if !isExpected || s.served(name) != nil || s.withholds(name) || s.mayBeElsewhere(l) {
		return false
	}
	reg, registered, regErr := s.registry.Fabric(l.ID)
	traces, err := s.traces(ctx, l.ID)
	return cmp.Or(regErr, err) == nil && !traces.Holds && (!registered || s.claimOf(reg).Role == registry.RoleNone)
}

// markLost assigns the scopes that this set lacks to Lost, once all other sets have said that they have no claim.
func (s *Set) markLost(ctx context.Context) {
	catalog := s.catalog() // from before the survey, so that a move during it fails the assignment
	if slices.ContainsFunc(catalog.Names(), func(set string) bool { return !s.monitor.isUp(set) }) {
		return
	}
	var missing []listing.Listing
	for name, l := range catalog.Listings {
		if s.lacks(ctx, catalog, name) {
			missing = append(missing, l)
		}
	}
	if len(missing) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, ReportTimeout)
	defer cancel()
	survey := s.surveyClaims(ctx)
	for _, l := range missing {
		if len(survey.silent) > 0 || survey.best[l.ID].Role != registry.RoleNone {
			continue
		}
		a := l.AssignmentAt(catalog.Location)
		a.Set = Lost
		if err := s.assign(ctx, l, a); err != nil {
			s.log.Debug("a fabric is not listed as lost yet", "fabric", l.ID, "error", err)
		}
	}
}

// reportLost adds an event for each lost scope that its last result lacks. Each new owner of the first set thus names all of them.
func (s *Set) reportLost(ctx context.Context, reported map[registry.FabricName]bool) map[registry.FabricName]bool {
	catalog, next := s.catalog(), map[registry.FabricName]bool{}
	for name := range catalog.Lost {
		id := catalog.Listings[name].ID
		if next[name] = reported[name]; !next[name] && !s.IsFurther() && !s.mayHaveCopy(ctx, id) {
			next[name] = true
			s.log.Error("a fabric is lost: restore a set from a backup that has it, or drop it", "fabric", id)
			s.location.Note(local.Warn, "fabric", name.Tenant, "%s is lost: restore a set from a backup that has it, with --include if another set had it then, or drop it", name.Name)
		}
	}
	return next
}

// mayHaveCopy reports whether a set could continue a lost scope, or does not answer.
func (s *Set) mayHaveCopy(ctx context.Context, id string) bool {
	if slices.ContainsFunc(s.otherNames(), func(set string) bool { return !s.monitor.isUp(set) }) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, PlaceTimeout)
	defer cancel()
	own, err := s.traces(ctx, id)
	traces, errs := callEach[scopeTraces](ctx, s, s.otherNames(), callTraces, id)
	return cmp.Or(err, cmp.Or(errs...)) != nil || slices.ContainsFunc(append(traces, own), scopeTraces.hasCopy)
}

var errJoinRuns = errors.New("the join has yet to end")

// abandonJoin ends this set's attempt to join a lost scope that now belongs to another. Its registration would refuse a passive copy.
func (s *Set) abandonJoin(ctx context.Context, l listing.Listing) error {
	catalog := s.catalog()
	if !l.Locations[catalog.Location] || catalog.listedIn(l).Set == s.name || s.withholds(registry.FabricName{Tenant: l.Tenant, Name: l.Name}) || s.mayBeElsewhere(l) {
		return nil
	}
	cancel, unlock := s.members.LockJoins(l.ID) // only the caller's goroutine starts joins
	defer unlock()
	if traces, err := s.traces(ctx, l.ID); err != nil || traces.Holds || s.passive(registry.FabricName{Tenant: l.Tenant, Name: l.Name}) != nil {
		return err
	}
	if cancel != nil {
		cancel()
		return errJoinRuns
	}
	return s.registry.Remove(l.ID)
}
