package apply

import (
	"context"
	"regexp"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/migration"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
)

// Some rows may be stored only at certain locations, such as those of EU customers in Europe. A region is such a group of locations with its
// rows. A "placed" collection or stream has a placement: the rule that picks the region of each row. This file handles placements for an
// apply, which changes a fabric from its current configuration (have) to the one that a definition declares (want).

// placementOf converts a placement to its form in a definition. The region is picked by a field (By), by the location that receives the write
// (Here), or by a hash (ShardBy).
func placementOf(p *region.Placement) *definition.Placement {
	if p == nil {
		return nil
	}
	return &definition.Placement{By: p.By, Here: p.Here, ShardBy: p.ShardBy, Shards: p.Shards}
}

func placementRequest(p *definition.Placement) *region.Placement {
	if p == nil {
		return nil
	}
	return &region.Placement{By: p.By, Here: p.Here, ShardBy: p.ShardBy, Shards: p.Shards}
}

func checkPlacement(p *definition.Placement) error {
	if p == nil {
		return nil
	}
	return withPath(placementRequest(p).Validate(), "placement")
}

func placementDetails(p *definition.Placement) []string {
	if p == nil {
		return nil
	}
	return []string{"placement: " + string(encode(p))}
}

// placements returns the placements of the placed collections and streams by name.
func (c *contents) placements() map[string]*definition.Placement {
	out := map[string]*definition.Placement{}
	for name, coll := range c.Collections {
		if coll.Placement != nil {
			out[name] = coll.Placement
		}
	}
	for name, s := range c.Streams {
		if s.Placement != nil {
			out[name] = s.Placement
		}
	}
	return out
}

// sourceCollection maps the name of a change stream to that of its collection, and returns other names unchanged.
func sourceCollection(name string) string {
	if publisher, ok := rows.PublisherOf(name); ok {
		return publisher
	}
	return name
}

func (c *contents) isPlaced(name string) bool {
	return c.Collections[sourceCollection(name)].Placement != nil || c.Streams[name].Placement != nil
}

func (c *contents) usesRegions() bool { return len(c.Regions)+len(c.placements()) > 0 }

// introducesRegions reports whether a definition uses regions in a fabric that has none yet. Some location may then still run a release that
// does not support them.
func introducesRegions(have, want *contents) bool {
	return len(have.Regions) == 0 && want.usesRegions()
}

// shardsOf returns the names of the regions that serve as the shards of placements by hash.
func shardsOf(placements map[string]*definition.Placement) map[string]bool {
	shards := map[string]bool{}
	for _, p := range placements {
		for i := range p.Shards {
			shards[region.ShardName(i+1, p.Shards)] = true
		}
	}
	return shards
}

// refusePlacedQuery refuses a data migration in C8QL, the query language, that names a placed collection. Migrations cannot reach rows in
// regions.
func refusePlacedQuery(ctx context.Context, t *target, text string) error {
	parsed, err := t.service.ParseQuery(ctx, t.call, text)
	if err != nil {
		return err
	}
	for _, name := range parsed.Collections {
		if coll, ok := t.call.Fabric.Collection(name); ok && coll.Placement != nil {
			return api.Fail(api.BadParameter, "%q is stored in regions, and %s", name, migration.GlobalOnlyHint)
		}
	}
	return nil
}

var collectionName = regexp.MustCompile(`[\w-]+`)

// warnAboutPlacedNames warns about a migration in JavaScript or TypeScript. Only running it shows which collections it uses.
func (s *step) warnAboutPlacedNames(m migration.Migration, have, want *contents) {
	if m.Language == migration.C8QL || !want.usesRegions() && !have.usesRegions() {
		return
	}
	placed := slices.DeleteFunc(collectionName.FindAllString(m.Code, -1), func(word string) bool { return !want.isPlaced(word) && !have.isPlaced(word) })
	for _, name := range sortedSet(placed) {
		s.warnf("it stops the apply if it uses the placed %q, because %s", name, migration.GlobalOnlyHint)
	}
}
