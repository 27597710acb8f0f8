package api

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/api/regionschema"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// Declarations validates new constraints (Promises), and tracks constraints and indexes until they are ready. A placed collection keeps
// its rows in geo-partitions (regions) such as "eu". The caller's fabric, their parent, has only its schema, so Declarations asks them.
type Declarations struct{ regions *regionschema.Definitions }

func openDeclarations(cfg *Config) Declarations {
	return Declarations{regionschema.New(cfg.Regions, cfg.Env.Clock)}
}

func (Declarations) parent(c *Call) regionschema.Parent {
	return regionschema.Parent{Tenant: c.Tenant, Fabric: c.FabricName}
}

// Check refuses new constraints that existing documents violate and, in a placed collection, new bounded counters on fields in use.
func (d Declarations) Check(ctx context.Context, c *Call, name string, change fabric.Properties) error {
	if coll, ok := c.Fabric.Collection(name); ok && coll.DefinitionOnly() {
		return d.regions.Check(ctx, c.Fabric, d.parent(c), coll, change)
	}
	if change.Declaration == nil {
		return nil
	}
	return c.Fabric.Promises().CheckDeclaration(ctx, name, change.Declaration)
}

func (d Declarations) awaitActive(ctx context.Context, c *Call, name string) {
	if coll, ok := c.Fabric.Collection(name); ok && coll.DefinitionOnly() {
		d.regions.AwaitActive(ctx, d.parent(c), coll)
		d.regions.AwaitSpanning(ctx, c.Fabric, coll)
		return
	}
	c.Fabric.Promises().AwaitActive(ctx, name)
}

// awaitIndex waits until regions have filled a new index. The index stays marked as building if a region cannot be reached.
func (d Declarations) awaitIndex(ctx context.Context, c *Call, name string, x *IndexInfo) {
	if coll, ok := c.Fabric.Collection(name); ok && coll.DefinitionOnly() {
		x.Building = !d.regions.AwaitIndex(ctx, d.parent(c), coll, x.Name)
	}
}

// describe fills in the states that regions report. Without it, a placed collection appears to have pending constraints and unbuilt indexes.
func (d Declarations) describe(ctx context.Context, c *Call, v *fabric.View, infos []CollectionInfo) {
	d.describeRegions(ctx, c, v, infos)
	describeSpanningKeys(ctx, c, v, infos)
	for i := range infos {
		describeProgress(c, v, &infos[i])
	}
}

// describeProgress adds how far this location is with the pending promises. That tells about the number of documents, so a caller who
// may not read them all does not get it.
func describeProgress(c *Call, v *fabric.View, info *CollectionInfo) {
	coll, ok := v.Collection(info.Name)
	isPending := func(s schema.State) bool { return !s.Active }
	if !ok || coll.DefinitionOnly() || !slices.ContainsFunc(info.Promised.States, isPending) || c.Rights != nil && !c.Rights.Collection(info.Name).SeesAll() {
		return
	}
	documents, err := v.Estimate(coll)
	if err != nil {
		return // the description is complete without it
	}
	info.Promised.Progress = map[string]int64{}
	for _, s := range info.Promised.States {
		if percent, ok := c.Fabric.Promises().Progress(coll, s.Name, documents); ok && isPending(s) {
			info.Promised.Progress[s.Name] = percent
		}
	}
}

// describeSpanningKeys shows a unique key as pending if it holds in each shard or region, but is not known to hold across them.
func describeSpanningKeys(ctx context.Context, c *Call, v *fabric.View, infos []CollectionInfo) {
	var spanning []*fabric.Collection
	for i := range infos {
		if coll, ok := v.Collection(infos[i].Name); ok && coll.Promises.Spanning(coll.Placement) != nil {
			spanning = append(spanning, coll)
		}
	}
	if spanning == nil {
		return
	}
	reports := regionschema.DescribeSpanning(ctx, c.Fabric, spanning)
	for i := range infos {
		promised := &infos[i].Promised
		for k := range promised.States {
			s := &promised.States[k]
			report, spans := reports[[2]string{infos[i].Name, s.Name}]
			if !spans || report.Active {
				continue
			}
			if s.Active, s.Since = false, 0; c.Rights != nil && !c.Rights.Collection(infos[i].Name).SeesAll() {
				continue
			}
			s.Broken.Count, s.Broken.Keys = s.Broken.Count+report.Duplicates, slices.Concat(s.Broken.Keys, report.Keys)
			if p, ok := promised.Regions[s.Name]; ok {
				withBroken := func(regions []string) []string {
					return slices.Compact(slices.Sorted(slices.Values(slices.Concat(regions, report.BrokenIn))))
				}
				promised.Regions[s.Name] = regionschema.Promise{PendingIn: withBroken(p.PendingIn), BrokenIn: withBroken(p.BrokenIn)}
			}
		}
	}
}

func (d Declarations) describeRegions(ctx context.Context, c *Call, v *fabric.View, infos []CollectionInfo) {
	var placedCollections []*fabric.Collection
	for i := range infos {
		if coll, ok := v.Collection(infos[i].Name); ok && coll.DefinitionOnly() && len(infos[i].Promised.States)+len(coll.Indexes) > 0 {
			placedCollections = append(placedCollections, coll)
		}
	}
	if placedCollections == nil {
		return
	}
	states := d.regions.Describe(ctx, d.parent(c), placedCollections)
	for i := range infos {
		info := &infos[i]
		state, ok := states[info.Name]
		if !ok {
			continue
		}
		info.Promised.Regions = state.Promises
		for k := range info.Promised.States {
			s := &info.Promised.States[k]
			p := state.Promises[s.Name]
			if s.ConflictsWith == "" {
				s.Active, s.Since = p.Active, p.Since
			}
			if c.Rights != nil && !c.Rights.Collection(info.Name).SeesAll() {
				p.BrokenIn = nil // it names the regions whose documents violate the constraint
				state.Promises[s.Name] = p
			}
		}
		for k := range info.Indexes {
			info.Indexes[k].Building = state.Building[info.Indexes[k].Name]
		}
	}
}
