package node

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/cluster/eviction"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/local"
)

// callSurveySet asks a set for its part of the location's eviction.Report.
const callSurveySet = "members.survey"

// surveyAttempts is how often a survey is repeated for a scope that is between two sets.
const surveyAttempts = 5

type setSurvey struct {
	Report    eviction.Report
	Inventory map[string]bool
	HandedTo  map[string]string // by id, the targets of handovers that the directory does not have
	Copies    map[string]bool   // the ids of complete passive copies
}

// inventory returns the ids of the scopes for which this set answers. The value is false for those that it has yet to join.
func (s *replicaSet) inventory(served []*hosted) map[string]bool {
	ids := map[string]bool{}
	for _, l := range s.node.regions.setCatalog().listings {
		if s.mayAdopt(l) {
			ids[l.ID] = false
		}
	}
	for _, h := range served {
		ids[h.reg.ID] = true
	}
	return ids
}

// missingFrom returns the scopes of this location that the inventories of its sets lack.
func (c *setCatalog) missingFrom(inventory map[string]bool) (missing []listing.Listing) {
	for _, l := range c.listings {
		if _, covered := inventory[l.ID]; !covered && l.Locations[c.location] {
			missing = append(missing, l)
		}
	}
	return missing
}

func (s *replicaSet) serveSurvey(_ context.Context, r surveyRequest) (setSurvey, error) {
	served, catalog := s.node.all(), s.node.regions.setCatalog()
	reply := setSurvey{r.describe(s.node, served), s.inventory(served), map[string]string{}, map[string]bool{}}
	for _, entry := range s.passives.Range {
		p := entry.(*passiveCopy)
		status := p.copy.Status()
		if !status.Partial && !p.wasDropped(catalog) {
			reply.Copies[p.reg.ID] = true
		}
		if status.AwaitsTarget(catalog.listed(p.reg.FabricName())) {
			reply.HandedTo[p.reg.ID] = catalog.targetOf(status)
		}
	}
	return reply, nil
}

// buildReport answers a survey for the whole location.
func (r *surveyRequest) buildReport(n *Node) eviction.Report {
	if !n.sets.hasOthers() {
		return r.describe(n, n.all())
	}
	ctx, cancel := context.WithTimeout(n.ctx, local.SurveyTimeout*2/3)
	defer cancel()
	for attempt := 1; ; attempt++ {
		if report := n.sets.survey(ctx, *r); len(report.Unknown) == 0 || attempt == surveyAttempts || env.Sleep(ctx, n.env.Clock, directory.CopyPollInterval) != nil {
			return report
		}
	}
}

func (s *replicaSet) survey(ctx context.Context, r surveyRequest) eviction.Report {
	parts, _ := callSets[setSurvey](ctx, s, s.otherNames(), callSurveySet, r) // the scopes of a silent set are in no inventory
	all, _ := s.serveSurvey(ctx, r)
	for _, part := range parts {
		maps.Copy(all.Report.Replicas, part.Report.Replicas)
		maps.Copy(all.Inventory, part.Inventory)
		maps.Copy(all.HandedTo, part.HandedTo)
		all.Report.Up = append(all.Report.Up, part.Report.Up...)
	}
	report, catalog := all.Report, s.node.regions.setCatalog()
	report.Up, report.Unknown = slices.Compact(slices.Sorted(slices.Values(report.Up))), map[string]string{}
	for _, l := range catalog.missingFrom(all.Inventory) {
		if r.Fabric == "" || r.Fabric == l.ID {
			report.Unknown[l.ID] = cmp.Or(all.HandedTo[l.ID], catalog.listedIn(l).Set)
		}
	}
	return report
}
