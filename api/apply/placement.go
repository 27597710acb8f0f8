package apply

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/migration"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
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
	return &definition.Placement{By: p.By, Here: p.Here, ShardBy: p.ShardBy, Shards: p.Shards, Keys: p.Keys}
}

func placementRequest(p *definition.Placement) *region.Placement {
	if p == nil {
		return nil
	}
	return &region.Placement{By: p.By, Here: p.Here, ShardBy: p.ShardBy, Shards: p.Shards, Keys: p.Keys}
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

// checkPlacedSeed refuses a seed document that names no region of the dry run.
func checkPlacedSeed(t *target, p *region.Placement, doc value.Value) error {
	if p == nil {
		return nil
	}
	key, err := migration.SeedKey(p, doc)
	if err == nil {
		name, _ := region.OfKey(key)
		_, err = t.service.Scopes.Find(t.call, name)
	}
	return err
}

// globalTwin creates a global collection with the schema of a placed one, because the regions of a dry run store nothing.
func globalTwin(ctx context.Context, t *target, coll *fabric.Collection) (string, error) {
	rules, _ := value.Parse([]byte(coll.Extra[schema.ExtraSchema]), value.DefaultLimits) // null without a schema
	name := "seed-" + digest([]byte(coll.Name))[:12]
	_, err := t.service.CreateCollection(ctx, t.call, api.CollectionRequest{Name: name, Type: uint8(coll.Type), Schema: rules})
	return name, err
}
