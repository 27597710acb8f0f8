package node

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/cluster/eviction"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
)

// The directory lacks the passive copies and the last handovers of a location, so a replacement asks its remaining sets.
const (
	methodSurveySet = "survey-set"       // callSurveySet for another location; it has no request
	callStranded    = "members.stranded" // a replaced set, as setCatalog.targetOf names it
)

// survivors is the union of what the remaining sets have.
type survivors struct {
	setSurvey
	silent []string
}

func (e *evictor) surveySurvivors(ctx context.Context, catalog *setCatalog) survivors {
	n := e.node
	ctx, cancel := context.WithTimeout(ctx, local.SurveyTimeout)
	defer cancel()
	sets := slices.DeleteFunc(catalog.names(), func(set string) bool { return set == e.request.Set })
	parts, errs := regionfeed.Each(sets, func(set string) (setSurvey, error) {
		switch {
		case catalog.location != n.cfg.Location.Name:
			return callAddress[setSurvey](ctx, n, n.regions.addressOfSet(catalog.location, set), methodSurveySet, nil)
		case n.sets == nil:
			return setSurvey{}, errSetUnreachable
		}
		return runInSet(ctx, n.sets, set, callSurveySet, surveyRequest{}, n.sets.serveSurvey)
	})
	var all survivors
	all.Report.Replicas, all.HandedTo, all.Copies = map[string]eviction.Replica{}, map[string]string{}, map[string]bool{}
	for i, part := range parts {
		if errs[i] != nil {
			all.silent = append(all.silent, sets[i])
		}
		maps.Copy(all.Report.Replicas, part.Report.Replicas)
		maps.Copy(all.HandedTo, part.HandedTo)
		maps.Copy(all.Copies, part.Copies)
	}
	return all
}

func answerSurveySet(ctx context.Context, n *Node, from string) ([]byte, error) {
	if !n.started.Load() || n.sets == nil || !everJoined(n.fabricByID(registry.SystemID).fabric.Status().Members, from) {
		return nil, &mesh.CallError{Code: cluster.CodeNotYet, Message: "it is starting, or does not know " + from}
	}
	reply, _ := n.sets.serveSurvey(ctx, surveyRequest{}) // it never fails
	return json.Marshal(reply)
}

// reportStranded is the step of a copy that has handed its scope to a set whose replacement it has missed.
func (s *replicaSet) reportStranded(ctx context.Context, target string) error {
	if !s.stranded.TryLock() { // one report covers all scopes
		return errIdle
	}
	defer s.stranded.Unlock()
	if _, err := runInSet(ctx, s, registry.FirstSet, callStranded, target, s.finishReplacement); err != nil {
		s.node.log.Warn("a fabric that was moving to a replaced set is not served yet", "target", target, "error", err)
	}
	return env.Sleep(ctx, s.node.env.Clock, time.Second) // each report surveys the planet
}

// finishReplacement runs on the first set. It repeats a replacement for the scopes that it has overlooked.
func (s *replicaSet) finishReplacement(ctx context.Context, set string) (any, error) {
	n, catalog := s.node, s.node.regions.setCatalog()
	key := formerSetKey(catalog.location, set)
	if _, id, hasSuccessor := strings.Cut(set, formerTargetSeparator); hasSuccessor {
		key = replacedSetKey(catalog.location, id)
	}
	_, isFormer, err := n.fabricByID(registry.SystemID).fabric.Get(ctx, directory.LocationsCollection, key)
	if _, exists := catalog.sets[set]; err != nil || exists || !isFormer {
		return nil, err
	}
	e := evictor{node: n, tenant: n.tenant, request: api.Eviction{Locations: []string{catalog.location}, Replace: true, Set: set}}
	writes, err := e.planSet(ctx, catalog)
	if err != nil || len(writes) == 0 {
		return nil, err
	}
	if err := e.run(ctx); err != nil {
		return nil, err
	}
	return nil, s.commitDirectory(ctx, writes...)
}
