package sets

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/cluster/eviction"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/scope/call"
)

// The directory lacks the passive copies and the last handovers of a location, so a replacement asks its remaining sets.
const callStranded = "members.stranded" // a replaced set, as setCatalog.targetOf names it

// Survivors is the union of what the remaining sets have.
type Survivors struct {
	Report   eviction.Report
	HandedTo map[string]string // as in Survey, like the next
	Copies   map[string]bool
	Silent   []string
}

// Lack reports whether a scope has gone with a lost set.
func (all *Survivors) Lack(l listing.Listing, catalog *Catalog, lost string) bool {
	_, survives := all.Report.Replicas[l.ID]
	set := cmp.Or(all.HandedTo[l.ID], catalog.listedIn(l).Set)
	// The record of a first set loses its id at the first attempt, after which a repeated request finds the longer name.
	isVacated := catalog.Sets[lost].ID == "" && strings.HasPrefix(set, lost+formerTargetSeparator)
	return !survives && (set == lost || isVacated)
}

// SurvivorsAt asks the sets of another location, except for a lost one.
func SurvivorsAt(ctx context.Context, here local.Host, network Network, catalog *Catalog, lost string) Survivors {
	return surveyRemaining(catalog, lost, func(set string) (Survey, error) {
		return SurveySetCall.Send(ctx, here, network.AddressOfSet(catalog.Location, set), call.None{})
	})
}

// Survivors is SurvivorsAt for this location.
func (s *Set) Survivors(ctx context.Context, catalog *Catalog, lost string) Survivors {
	return surveyRemaining(catalog, lost, func(set string) (Survey, error) {
		if s == nil {
			return Survey{}, ErrUnreachable
		}
		return runInSet(ctx, s, set, callSurveySet, SurveyRequest{}, s.ServeSurvey)
	})
}

func surveyRemaining(catalog *Catalog, lost string, ask func(set string) (Survey, error)) Survivors {
	sets := slices.DeleteFunc(catalog.Names(), func(set string) bool { return set == lost })
	parts, errs := regionfeed.Each(sets, ask)
	var all Survivors
	all.Report.Replicas, all.HandedTo, all.Copies = map[string]eviction.Replica{}, map[string]string{}, map[string]bool{}
	for i, part := range parts {
		if errs[i] != nil {
			all.Silent = append(all.Silent, sets[i])
		}
		maps.Copy(all.Report.Replicas, part.Report.Replicas)
		maps.Copy(all.HandedTo, part.HandedTo)
		maps.Copy(all.Copies, part.Copies)
	}
	return all
}

// reportStranded is the step of a copy that has handed its scope to a set whose replacement it has missed.
func (s *Set) reportStranded(ctx context.Context, target string) error {
	if !s.stranded.TryLock() { // one report covers all scopes
		return errIdle
	}
	defer s.stranded.Unlock()
	if _, err := runInSet(ctx, s, registry.FirstSet, callStranded, target, s.finishReplacement); err != nil {
		s.log.Warn("a fabric that was moving to a replaced set is not served yet", "target", target, "error", err)
	}
	return env.Sleep(ctx, s.env.Clock, time.Second) // each report surveys the planet
}

// finishReplacement runs on the first set. It repeats a replacement for the scopes that it has overlooked.
func (s *Set) finishReplacement(ctx context.Context, set string) (any, error) {
	catalog := s.catalog()
	key := formerKey(catalog.Location, set)
	if _, id, hasSuccessor := strings.Cut(set, formerTargetSeparator); hasSuccessor {
		key = replacedSetKey(catalog.Location, id)
	}
	_, isFormer, err := s.directory.System().Get(ctx, directory.LocationsCollection, key)
	if _, exists := catalog.Sets[set]; err != nil || exists || !isFormer {
		return nil, err
	}
	writes, err := s.members.EvictSet(ctx, catalog, set)
	if err != nil || len(writes) == 0 {
		return nil, err
	}
	return nil, s.commitDirectory(ctx, writes...)
}
