package definitiontest

import "github.com/selvedge-db/selvedge/api/definition"

// AddRegions adds random regions to d, the declared contents of a fabric. A region is a geo-partition that only some of the
// given locations store. AddRegions also adds collections and a stream whose Placement chooses each row's region: by a field
// (By), by the location that receives the write (Here), or by a hash (ShardBy).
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
