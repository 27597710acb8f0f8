package definitiontest

import "github.com/selvedge-db/selvedge/api/definition"

// AddRegions adds random regions at some of a fabric's locations, and collections and a stream that are placed in them.
func AddRegions(rng Source, d *definition.Definition, locations ...string) {
	g := &generator{rng: rng}
	regions := g.subset("eu", "us")
	for _, name := range regions {
		put(&d.Regions, name, definition.Region{Locations: append(g.subset(locations...), pick(g, locations...)),
			Outside: pick(g, "", "refuse", "aggregates", "forward"), Public: g.subset("patients.ward", "patients.n")})
	}
	placements := map[string]*definition.Placement{"carts": {ShardBy: "user", Shards: 2}}
	if g.rarely() {
		placements["carts"].ShardBy = "_key"
	}
	for _, name := range regions {
		placements["patients"], placements["visits-"+name] = &definition.Placement{By: "region"}, &definition.Placement{Here: []string{name}}
	}
	for _, name := range g.subset("carts", "patients", "visits-eu", "visits-us") {
		if placements[name] != nil {
			put(&d.Collections, name, definition.Collection{Placement: placements[name], Events: g.flip(), Indexes: g.indexes(),
				Invariants: definition.Invariants{Check: g.subset("n >= 0")}})
		}
	}
	if len(regions) > 0 && g.flip() {
		put(&d.Streams, "pulses", definition.Stream{Placement: &definition.Placement{By: "_key"}, Retention: pick(g, "", "48h")})
	}
}
