package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/cluster/eviction"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/regioncall"
)

// replaceSet is EvictFromPlanet for one set.
func (e *Evictor) replaceSet(ctx context.Context) (fabrics []api.EvictedFabric, err error) {
	s, location, set := e.service, e.request.Locations[0], e.request.Set
	isHere, system := location == s.Name, s.Replicas.ByID(registry.SystemID).fabric
	if !isHere && set != registry.FirstSet {
		return e.askLocation(ctx, location)
	}
	catalog := &sets.Catalog{Location: location}
	if catalog.Sets, err = sets.Read(system, location); err != nil {
		return nil, err
	}
	if _, exists := catalog.Sets[set]; !exists {
		return nil, api.Fail(api.BadParameter, "location %s has no set %.64q, or only one set: correct the name, or leave it out to replace the location", location, set)
	}
	if isHere && (set == registry.FirstSet || s.Sets != nil && s.Machines.IsSetUp(set)) {
		return nil, api.Fail(api.Refused, "set %s of location %s is running: only a set that is lost for good can be replaced", set, location)
	}
	writes, err := e.planSet(ctx, catalog)
	if err != nil || e.request.DryRun {
		return e.result(), err
	}
	if set == registry.FirstSet { // before the eviction, which lets its successor join
		writes = append(writes, sets.VacateFirst(location, catalog.Sets[set].ID)...)
		if _, err := system.Commit(ctx, fabric.Transaction{Writes: writes}); err != nil {
			return nil, err
		}
		return e.result(), e.Run(ctx)
	}
	if err := e.Run(ctx); err != nil {
		return nil, err
	}
	return e.result(), sets.Retire(ctx, system, location, map[string]sets.Record{set: catalog.Sets[set]}, writes)
}

func (e *Evictor) askLocation(ctx context.Context, location string) ([]api.EvictedFabric, error) {
	reply, err := replaceSetCall.Send(ctx, planetMembers{e.service}, location, e.request)
	if err != nil {
		return nil, api.Fail(api.Refused, "location %s has not confirmed the replacement of its set %s: %v", location, e.request.Set, err).
			WithHelp("Repeat the request when its first set runs. If that is lost too, replace it first.")
	}
	return reply.Value, reply.Err
}

// planSet is plan for the scopes of one set. It returns the writes that take them from the set.
func (e *Evictor) planSet(ctx context.Context, catalog *sets.Catalog) (writes []fabric.Write, err error) {
	remaining := e.surveySurvivors(ctx, catalog) // first, because a source forgets a handover once it is listed
	listings, err := e.service.Directory().Listings()
	if err != nil {
		return nil, err
	}
	fabrics := e.fabricsInScope(listings)
	survey := e.survey(ctx, fabrics)
	delete(survey.Reports, catalog.Location)
	e.silentSets, e.localLosses = remaining.Silent, map[string]string{}
	isAffected := func(l listing.Listing) bool {
		return remaining.Lack(l, catalog, e.request.Set)
	}
	for _, r := range survey.Reports { // a silent set elsewhere matters only if it shares a scope
		maps.DeleteFunc(r.Unknown, func(id string, _ string) bool { return !isAffected(listings[id]) })
	}
	reasons := survey.Objections()
	refused := len(reasons) > 0
	for _, l := range fabrics {
		if !isAffected(l) {
			continue
		}
		step := survey.Plan(l.ID, l.Locations)
		switch {
		case l.Name == registry.SystemID: // only the first set can serve it
		case step.Outcome == eviction.Lost:
			if writes = append(writes, sets.Reassign(l, catalog.Location, sets.Lost)); remaining.Copies[l.ID] {
				step.Outcome = eviction.Kept
			}
		case l.Locations[catalog.Location]:
			writes = append(writes, sets.Reassign(l, catalog.Location, sets.Orphaned))
		case e.request.Set != registry.FirstSet:
			writes = append(writes, sets.Reassign(l, catalog.Location, sets.Unassigned))
		}
		if step.Outcome != "" {
			e.Steps = append(e.Steps, EvictionStep{step, l})
			e.localLosses[l.ID] = e.describeLocalLoss(l, remaining.Copies[l.ID])
			refused = refused || step.Outcome == eviction.Blocked
		}
	}
	if refused {
		return nil, api.Fail(api.Refused, "%s", strings.Join(append(reasons, e.warnings(e.Steps)...), "; "))
	}
	return writes, nil
}

// describeLocalLoss says what other locations cannot bring back of a scope. They do not even have the names of local data.
func (e *Evictor) describeLocalLoss(l listing.Listing, hasCopy bool) string {
	const advice = "To keep them, restore the set from a backup instead of replacing it"
	const ifCutOff = "A set that is only cut off goes on acknowledging writes, and saves them in salvage files when it returns"
	title := e.describeFabric(l) + " at " + e.request.Locations[0]
	switch {
	case hasCopy && l.Name == registry.SystemID:
		return fmt.Sprintf("%s gets its local collections of documents and its local subscriptions of global streams back from another set. Its local streams and "+
			"time series go only to a salvage file there. The subscriptions of local streams, MQTT sessions and the state of local pipelines are lost. %s", title, advice)
	case hasCopy:
		return fmt.Sprintf("%s keeps the local data of a copy in another set, which may lack the last unreplicated writes. %s", title, ifCutOff)
	}
	doubt := ""
	if len(e.silentSets) > 0 {
		doubt = fmt.Sprintf(", unless a set that does not answer (%s) has a copy", strings.Join(e.silentSets, ", "))
	}
	return fmt.Sprintf("%s loses its local collections, local streams, local subscriptions, MQTT sessions and unreplicated writes%s. "+
		"Only the lost set knows whether it has any. %s. %s", title, doubt, advice, ifCutOff)
}

// runningTargets returns the targets of an eviction that this location hears from. If set is not empty, only that set counts.
func (s *Service) runningTargets(targets []string, set string) []string {
	if set == "" || len(targets) == 0 {
		return filterUp(targets, s.Replicas.ByID(registry.SystemID).Heard())
	}
	endpoint := registry.EndpointOf(targets[0], set)
	if slices.ContainsFunc(s.Network.Peers(), func(p mesh.PeerStatus) bool { return p.Name == endpoint && p.State == "up" }) {
		return []string{endpoint}
	}
	return nil
}

func (e *Evictor) surveySurvivors(ctx context.Context, catalog *sets.Catalog) sets.Survivors {
	ctx, cancel := context.WithTimeout(ctx, local.SurveyTimeout)
	defer cancel()
	if catalog.Location != e.service.Name {
		return sets.SurvivorsAt(ctx, e.service.Location, e.service.Network, catalog, e.request.Set)
	}
	return e.service.Sets.Survivors(ctx, catalog, e.request.Set)
}

func (s *Service) answerReplaceSet(ctx context.Context, _ string, request api.Eviction) (r regioncall.Result[[]api.EvictedFabric], _ error) {
	if !s.Process.HasStarted() || s.Sets.IsFurther() || !slices.Equal(request.Locations, []string{s.Name}) {
		return r, errors.New("its first set is starting, or has another address")
	}
	r.Value, r.Err = s.EvictFromPlanet(ctx, request)
	return r, nil
}

func (s *Service) answerSurveySet(ctx context.Context, _ string, _ call.None) (sets.Survey, error) {
	if !s.Process.HasStarted() || s.Sets == nil {
		return sets.Survey{}, errStarting()
	}
	return s.Sets.ServeSurvey(ctx, sets.SurveyRequest{})
}
