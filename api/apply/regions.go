package apply

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/region"
)

// This file compares the regions that a definition declares with those of the target fabric, and plans the changes. A region is a
// geo-partition: "eu" might hold the rows that only Frankfurt and Paris may store. The placement of a collection assigns its rows to
// regions: by a field, by the location that writes them (Here), or by a hash, in which case each shard is a region.
// A region's policy Outside says what may pass through other locations: nothing (Refuse), aggregates, or whole rows (Forward).
// Public lists the fields whose values may leave with aggregates.

func (t *target) regions() api.Regions { return api.Regions{Service: t.service, Call: t.call} }

func (t *target) readRegions(_ context.Context, c *contents) error {
	c.Regions = map[string]definition.Region{}
	regions, err := t.regions().List()
	for _, r := range regions {
		c.Regions[r.Name] = regionOf(r.Region)
	}
	return err
}

// locations names the members of the fabric, and the locations that are joining it. Both come from one MeshState: a location
// stops joining when its admission is sequenced, but Fabric.Membership has it only after the sync.
func (t *target) locations(ctx context.Context) []string {
	state, _ := t.service.MeshState(ctx, t.call) // it fails only for a dropped fabric
	names := append([]string{t.service.Local().Name}, state.Joining...)
	for _, l := range state.Locations {
		if l.State != "evicting" {
			names = append(names, l.Name)
		}
	}
	return sortedSet(names)
}

// regionOf returns the normal form of a region.
func regionOf(r region.Region) definition.Region {
	return definition.Region{Locations: orEmpty(sortedSet(r.Locations)), Outside: string(omitDefault(r.Outside, region.Refuse)), Public: sortedSet(r.Public)}
}

func normalizeRegion(name string, r definition.Region) (definition.Region, error) {
	r = regionOf(region.Region{Locations: r.Locations, Outside: policyOf(r), Public: r.Public})
	return r, cmp.Or(region.CheckName(name), regionChange(definition.Region{}, r).Check(), withPath(regional.Change{Locations: r.Locations}.Check(), "locations"))
}

func policyOf(r definition.Region) region.Policy {
	return cmp.Or(region.Policy(r.Outside), region.Refuse)
}

// regionChange returns the update between two regions. It omits unchanged locations, because only root may set them in an update.
func regionChange(from, to definition.Region) regional.Change {
	change := regional.Change{Outside: new(policyOf(to)), Public: orEmpty(to.Public)}
	if !slices.Equal(from.Locations, to.Locations) {
		change.Locations = to.Locations
	}
	return change
}

// regionPlanner adds the steps that turn the existing regions (plan.have) into the declared ones (plan.want).
type regionPlanner struct {
	plan       *plan
	locations  []string                         // the fabric's locations
	placements map[string]*definition.Placement // the fabric's placements after the plan
	shards     map[string]bool                  // the shards that those placements imply
}

func (r regionPlanner) addSteps(ctx context.Context) {
	p := r.plan
	if len(p.have.Regions)+len(p.want.Regions) == 0 {
		return
	}
	var final contents
	final.Collections = objectsAfter(p, kindCollection, p.have.Collections, p.want.Collections)
	final.Streams = objectsAfter(p, kindStream, p.have.Streams, p.want.Streams)
	r.locations, r.placements = p.target.locations(ctx), final.placements()
	r.shards = shardsOf(r.placements)
	for _, s := range planUpserts(p, kindRegion, "regions", p.have.Regions, p.want.Regions) {
		r.planUpsert(s)
		if r.shards[s.Name] && policyOf(p.want.Regions[s.Name]) != region.Forward {
			s.warnf("it is a shard, and without outside: forward only its members answer for its rows")
		}
	}
	r.planDrops()
}

// planDrops drops the regions that are no longer declared, except for shards that are in use.
func (r regionPlanner) planDrops() {
	p := r.plan
	removable := maps.Clone(p.have.Regions)
	maps.DeleteFunc(removable, func(name string, _ definition.Region) bool { return r.shards[name] })
	noneLeft := len(r.shards)+len(objectsAfter(p, kindRegion, p.have.Regions, p.want.Regions)) == 0
	for _, s := range planRemovals(p, kindRegion, "regions", removable, p.want.Regions) {
		for _, name := range sortedKeys(r.placements) {
			if noneLeft || slices.Contains(r.placements[name].Here, s.Name) {
				p.problems.addf(s.path, "the placement of %q needs this region: keep the region, or remove both", name)
			}
		}
		s.Destructive = "all documents, messages and erasure receipts in it are lost"
		s.setRun(phaseRemoveRegions, "dropRegion", func(ctx context.Context, t *target) error { return t.regions().Drop(ctx, s.Name, false) })
	}
}

// planUpsert completes the step that creates or updates a region.
func (r regionPlanner) planUpsert(s *step) {
	p := r.plan
	have, want := p.have.Regions[s.Name], p.want.Regions[s.Name]
	change := regionChange(have, want)
	for _, name := range without(change.Locations, r.locations) {
		p.problems.addf([]string{"regions", s.Name, "locations"}, "the fabric is at %s, and not at %q: correct the name, or add the location with `selvedge fabric locations`", strings.Join(r.locations, ", "), name)
	}
	if s.Action == definition.Create {
		s.Details = []string{"locations: " + strings.Join(want.Locations, ", "), "outside: " + string(policyOf(want))}
		if len(want.Public) > 0 {
			s.Details = append(s.Details, "public: "+strings.Join(want.Public, ", "))
		}
		s.setRun(phaseRegions, "createRegion", func(ctx context.Context, t *target) error { return t.regions().Create(ctx, s.Name, change) })
	} else {
		s.warnAboutExposure(have, want)
		s.setRun(phaseRegions, "updateRegion", func(ctx context.Context, t *target) error {
			if change.Locations != nil && !p.target.call.Identity.Root() { // checked here, because a dry run calls Update as root
				return api.Fail(api.Forbidden, "only the user root may change the locations of region %s", s.Name)
			}
			return t.regions().Update(ctx, s.Name, change)
		})
	}
	for _, field := range want.Public {
		if name, _, _ := strings.Cut(field, "."); !isEventStream(name) && p.want.kindOf(name) == "" && p.have.kindOf(name) == "" {
			s.warnf("%s is public, but no collection or stream %q is declared", field, name)
		}
	}
}

// warnAboutExposure spells out where the data of a region goes after an update.
func (s *step) warnAboutExposure(have, want definition.Region) {
	if added := without(want.Locations, have.Locations); len(added) > 0 {
		s.warnf("all its data is copied to %s", strings.Join(added, ", "))
	}
	if removed := without(have.Locations, want.Locations); len(removed) > 0 {
		s.warnf("its data is deleted at %s, after a remaining member has it", strings.Join(removed, ", "))
	}
	switch before, after := policyOf(have), policyOf(want); {
	case before != region.Forward && after == region.Forward:
		s.warnf("its rows may now pass through locations outside it")
	case before == region.Refuse && after == region.Aggregates:
		s.warnf("counts, sums and averages of its rows may now leave it")
		have.Public = nil // they had no effect
	}
	if added := without(want.Public, have.Public); len(added) > 0 && policyOf(want) == region.Aggregates {
		s.warnf("the values of %s may now leave it", strings.Join(added, ", "))
	}
}

func without(list, others []string) []string {
	excluded := setOf(others)
	return slices.DeleteFunc(slices.Clone(list), func(item string) bool { return excluded[item] })
}

// omitImpliedShards removes the shards that the placements would create with the same settings, unless they are managed, that
// is, declared by an apply.
func (c *contents) omitImpliedShards(locations []string, managed map[definition.Object]bool) {
	placements := c.placements()
	implied := shardsOf(placements)
	for _, placement := range placements {
		for _, name := range placement.Here {
			delete(implied, name)
		}
	}
	maps.DeleteFunc(c.Regions, func(name string, r definition.Region) bool {
		return implied[name] && !managed[object(kindRegion, name)] && equalJSON(r, definition.Region{Locations: locations, Outside: string(region.Forward)})
	})
}

// checkPipelines redeploys the pipelines (streaming SQL programs) in the dry run's empty copy of the fabric if regions change.
// A new policy may forbid the output that an unchanged pipeline sends out of a region.
func (r *dryRun) checkPipelines(ctx context.Context, declared map[string]definition.Pipeline) {
	if !slices.ContainsFunc(r.plan.steps, func(s *step) bool { return s.phase == phaseRegions }) {
		return
	}
	for _, name := range sortedKeys(declared) {
		request := pipelines.DeployRequest{Name: name, Text: declared[name].Program, Active: trueIfNil(declared[name].Active), HasDefaults: true}
		r.plan.problems.add(errorOf(pipelines.Of(r.copy.service).Deploy(ctx, r.copy.call, request)), "pipelines", name)
	}
}
