package sets

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/eviction"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
)

// callSurveySet asks a set for its part of the location's eviction.Report.
const callSurveySet = "members.survey"

// surveyAttempts is how often a survey is repeated for a scope that is between two sets.
const surveyAttempts = 5

// SurveyRequest asks a location for an eviction.Report.
type SurveyRequest struct {
	Targets []string `json:"targets"`
	Fabric  string   `json:"fabric,omitempty"` // an id; empty for all fabrics
	Set     string   `json:"set,omitempty"`    // see api.Eviction
}

// Survey is the answer of one set.
type Survey struct {
	Report    eviction.Report
	Inventory map[string]bool
	HandedTo  map[string]string // by id, the targets of handovers that the directory does not have
	Copies    map[string]bool   // the ids of complete passive copies
}

// inventory returns the ids of the scopes for which this set answers. The value is false for those that it has yet to join.
func (s *Set) inventory(served []Scope) map[string]bool {
	ids := map[string]bool{}
	for _, l := range s.catalog().Listings {
		if s.MayAdopt(l) {
			ids[l.ID] = false
		}
	}
	for _, h := range served {
		ids[h.Named().ID] = true
	}
	return ids
}

// missingFrom returns the scopes of this location that the inventories of its sets lack.
func (c *Catalog) missingFrom(inventory map[string]bool) (missing []listing.Listing) {
	for _, l := range c.Listings {
		if _, covered := inventory[l.ID]; !covered && l.Locations[c.Location] {
			missing = append(missing, l)
		}
	}
	return missing
}

// ServeSurvey describes this set.
func (s *Set) ServeSurvey(_ context.Context, r SurveyRequest) (Survey, error) {
	report, served := s.members.Describe(r)
	catalog := s.catalog()
	reply := Survey{report, s.inventory(served), map[string]string{}, map[string]bool{}}
	for _, entry := range s.passives.Range {
		p := entry.(*passiveCopy)
		status := p.copy.Status()
		if !status.Partial && !p.wasDropped(catalog) {
			reply.Copies[p.reg.ID] = true
		}
		if status.AwaitsTarget(catalog.Listed(p.reg.FabricName())) {
			reply.HandedTo[p.reg.ID] = catalog.targetOf(status)
		}
	}
	return reply, nil
}

// BuildReport answers a survey for the whole location.
func (s *Set) BuildReport(ctx context.Context, r SurveyRequest) eviction.Report {
	for attempt := 1; ; attempt++ {
		if report := s.survey(ctx, r); len(report.Unknown) == 0 || attempt == surveyAttempts || env.Sleep(ctx, s.env.Clock, directory.CopyPollInterval) != nil {
			return report
		}
	}
}

func (s *Set) survey(ctx context.Context, r SurveyRequest) eviction.Report {
	parts, _ := callEach[Survey](ctx, s, s.otherNames(), callSurveySet, r) // the scopes of a silent set are in no inventory
	all, _ := s.ServeSurvey(ctx, r)
	for _, part := range parts {
		maps.Copy(all.Report.Replicas, part.Report.Replicas)
		maps.Copy(all.Inventory, part.Inventory)
		maps.Copy(all.HandedTo, part.HandedTo)
		all.Report.Up = append(all.Report.Up, part.Report.Up...)
	}
	report, catalog := all.Report, s.catalog()
	report.Up, report.Unknown = slices.Compact(slices.Sorted(slices.Values(report.Up))), map[string]string{}
	for _, l := range catalog.missingFrom(all.Inventory) {
		if r.Fabric == "" || r.Fabric == l.ID {
			report.Unknown[l.ID] = cmp.Or(all.HandedTo[l.ID], catalog.listedIn(l).Set)
		}
	}
	return report
}

// callEvicted asks a set for Members.EvictedAmong.
const callEvicted = "mesh.evicted"

// EvictedElsewhere is Members.EvictedAmong for the scopes of other sets. It skips those that do not answer, because the caller asks again.
func (s *Set) EvictedElsewhere(ctx context.Context, origins map[string]clock.Origin) (ids []string) {
	catalog, bySet := s.catalog(), map[string]map[string]clock.Origin{}
	for name, l := range catalog.Listings {
		if set := catalog.Listed(name).Set; origins[l.ID] != 0 && set != s.name && s.scopes.ByID(l.ID) == nil {
			if bySet[set] == nil {
				bySet[set] = map[string]clock.Origin{}
			}
			bySet[set][l.ID] = origins[l.ID]
		}
	}
	ctx, cancel := context.WithTimeout(ctx, witnessTimeout/2)
	defer cancel()
	for set, asked := range bySet {
		evicted, _ := Call[[]string](ctx, s, set, callEvicted, asked)
		ids = append(ids, evicted...)
	}
	return ids
}
