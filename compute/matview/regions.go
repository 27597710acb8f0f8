package matview

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute/materialized"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
)

// This file handles materialized views over geo-partitioned ("placed") collections. Say that European orders may be stored only in
// Europe. They live in a region, a child fabric at the permitted locations, and the collection's placement is the rule that assigns
// rows to regions. A view of those orders must stay there too, so each region maintains it over its own rows. The main ("parent") fabric
// has only the view's definition, and an empty collection whose placement routes reads to the regions.
//
// A view that combines the documents of different shards, or with AcrossRegions those of different regions, is global instead (spanning.go).

// sourceField stands for the sharding field of a view whose rows lie in the shards of their documents, but not by their own keys.
const sourceField = "(source)"

// Layout says where the rows of a view are.
type Layout struct {
	Placement     *region.Placement // nil if they are global
	PerRegion     bool              // groups, limits and joins end at the border of each region
	CrossesScopes bool              // the view is not simply its query run in each region or shard alone
}

// LayoutOf returns the layout that a definition has with the collections of a parent fabric.
func LayoutOf(f *fabric.Fabric, d *Definition) (Layout, error) {
	if !f.Schema().HasPlaced() {
		return Layout{}, nil
	}
	plan, err := Analyse(f, d.Query)
	if err != nil {
		return Layout{}, err
	}
	var placed []*fabric.Collection
	for _, name := range plan.Reads {
		if coll, exists := f.Collection(name); exists && coll.Placement != nil {
			placed = append(placed, coll)
		}
	}
	if len(placed) == 0 {
		return Layout{CrossesScopes: d.AcrossRegions}, nil
	}
	first, locality := placed[0].Placement, materialized.Combined
	if len(placed) == 1 {
		if locality = plan.LocalityOf(placed[0].Name); !placed[0].HoldsDocuments() {
			locality = min(locality, materialized.PerDocument)
		}
	}
	if !slices.ContainsFunc(placed, func(coll *fabric.Collection) bool { return coll.Placement.ShardBy == "" }) {
		return layoutOverShards(d, plan, placed, locality), nil
	}
	if d.AcrossRegions && locality == materialized.Combined {
		return Layout{CrossesScopes: true}, nil
	}
	for _, coll := range placed {
		if !scope.Covers(coll.Placement, first) || !scope.Covers(first, coll.Placement) {
			return Layout{}, fmt.Errorf("%s is not stored in the same regions as %s, so without acrossRegions no region can join them", coll.Name, placed[0].Name)
		}
	}
	layout := Layout{Placement: &region.Placement{Here: scope.Regions(first)}, PerRegion: locality == materialized.Combined,
		CrossesScopes: len(placed) < len(plan.Reads) || plan.ReadsUnnamed()}
	if first.By != "" { // a field chooses the region of a source row; result keys begin with their region
		layout.Placement = &region.Placement{By: region.KeyField}
	}
	return layout, nil
}

// layoutOverShards leaves rows in their shards, with keys such as s1of3:@Oslo, where programs may rely on that and the result is right:
// for groups by the sharding field, and for stored definitions.
func layoutOverShards(d *Definition, plan *materialized.Plan, sources []*fabric.Collection, locality materialized.Locality) Layout {
	first, fields := sources[0].Placement, map[string]string{}
	for _, coll := range sources {
		if coll.Placement.Shards == first.Shards && len(coll.Placement.Concurrent) == 0 {
			fields[coll.Name] = coll.Placement.ShardBy
		}
	}
	layout := Layout{Placement: shardsOfRows(first, locality), CrossesScopes: true}
	splits, groups := plan.SplitsByShard(fields)
	if !splits || d.AcrossRegions {
		return layout
	}
	if isStored := d.Placement != nil && d.Placement.Here != nil; layout.Placement == nil && (groups || isStored) {
		layout.Placement, layout.CrossesScopes = &region.Placement{Here: scope.Regions(first)}, false
	}
	return layout
}

// shardsOfRows keeps rows in the shards of their documents if they have their keys, so that both forms of a key find them.
func shardsOfRows(source *region.Placement, locality materialized.Locality) *region.Placement {
	switch {
	case locality == materialized.OneToOne && source.ShardBy == region.KeyField:
		return &region.Placement{ShardBy: region.KeyField, Shards: source.Shards}
	case locality >= materialized.DocumentKeys:
		return &region.Placement{ShardBy: sourceField, Shards: source.Shards}
	}
	return nil
}

// correctedDefinitions is Definitions, but replaces the list of shards with which earlier versions computed a result in each shard.
func correctedDefinitions(parent *fabric.Fabric) map[string]Definition {
	all := Definitions(parent)
	for name, d := range all {
		if d.Placement == nil || d.Placement.Here == nil {
			continue
		}
		if layout, err := LayoutOf(parent, &d); err == nil && layout.CrossesScopes {
			d.Placement = layout.Placement
			all[name] = d
		}
	}
	return all
}

// These stand for several regions in the result of regionsRead.
const (
	allRegions = "*"
	allShards  = "*shards"
)

// regionsRead lists the regions whose rows a definition may copy into the parent.
func (d *Definition) regionsRead(parent *fabric.Fabric) []string {
	plan, err := Analyse(parent, d.Query)
	if err != nil {
		return nil
	}
	return d.regionsOfPlan(parent, plan)
}

func (d *Definition) regionsOfPlan(parent *fabric.Fabric, plan *materialized.Plan) (names []string) {
	if d.Placement != nil {
		return nil
	}
	if plan.ReadsUnnamed() {
		if d.AcrossRegions {
			return []string{allRegions}
		}
		names = append(names, allShards)
	}
	for _, source := range plan.Reads {
		first := scope.Placement(parent, source)
		if first == nil {
			continue
		}
		for _, p := range append(slices.Clip(first.Concurrent), first) {
			if p.By != "" {
				return []string{allRegions}
			}
			names = append(names, scope.Regions(p)...)
		}
	}
	return names
}

// covers reports whether an element of regionsRead stands for a region.
func covers(element, regionName string) bool {
	_, isShard := region.CutShard(regionName)
	return element == regionName || element == allRegions || element == allShards && isShard
}

func (d *Definition) readsRegion(parent *fabric.Fabric, regionName string) bool {
	return slices.ContainsFunc(d.regionsRead(parent), func(element string) bool { return covers(element, regionName) })
}

// hasRead reports whether an option of a collection says that a view has read a region. The catalogue has those of all views for good.
// The local collection of a view has those of its present rows, which its definition no longer tells once a source is dropped.
func hasRead(f *fabric.Fabric, collection, regionName string) bool {
	if coll, ok := f.Collection(collection); ok {
		for option, text := range coll.Extra {
			if element, ok := strings.CutPrefix(option, readOption); ok && text != "" && covers(element, regionName) {
				return true
			}
		}
	}
	return false
}

// noteRegions records for hasRead the regions that a spanning view is about to read.
func (v *view) noteRegions(ctx context.Context) error {
	options := map[string]string{}
	if coll, ok := v.fabric.Collection(v.name); ok {
		for _, element := range v.definition.regionsOfPlan(v.fabric, v.plan) {
			if coll.Extra[readOption+element] == "" {
				options[readOption+element] = "1"
			}
		}
	}
	return v.setOptions(ctx, options)
}

// forgetRegions undoes noteRegions, once all rows come from the view's own scope.
func (v *view) forgetRegions(ctx context.Context) error {
	var options map[string]string
	if coll, ok := v.fabric.Collection(v.name); ok {
		for option, text := range coll.Extra {
			if text == "" || !strings.HasPrefix(option, readOption) {
				continue
			}
			if options == nil {
				options = map[string]string{}
			}
			options[option] = ""
		}
	}
	return v.setOptions(ctx, options)
}

func (v *view) setOptions(ctx context.Context, options map[string]string) error {
	if len(options) == 0 {
		return nil
	}
	return v.fabric.SchemaUpdate(ctx, fabric.SetProperties(v.name, fabric.Properties{Extra: options}))
}

// MayHaveCopied reports whether a present or former global materialized query may have stored values of a region in the parent.
func MayHaveCopied(parent *fabric.Fabric, regionName string) bool {
	for name, d := range correctedDefinitions(parent) { // first, because a drop replaces a definition by the options below
		if d.readsRegion(parent, regionName) || hasRead(parent, name, regionName) {
			return true
		}
	}
	return hasRead(parent, Catalogue, regionName)
}

// changeOptions returns the options that replace the definition of a name by text, which encodes next or is empty for a drop. They
// record the regions that both definitions read.
func changeOptions(parent *fabric.Fabric, name, text string, next *Definition) map[string]string {
	options := map[string]string{queryOption + name: text}
	if !parent.Schema().HasPlaced() { // no query reads another scope
		return options
	}
	var read []string
	if former, ok := correctedDefinitions(parent)[name]; ok {
		read = former.regionsRead(parent)
	}
	if next != nil {
		read = append(read, next.regionsRead(parent)...)
	}
	for _, element := range read {
		options[readOption+element] = "1"
	}
	return options
}

func (d *Definition) placement() string {
	if d.Placement == nil {
		return ""
	}
	return d.Placement.String()
}

// definitions returns the materialized queries that have a collection in this fabric or region.
func (v *Views) definitions() (map[string]Definition, error) {
	parent, err := scope.DefiningFabric(v.cfg.Fabric)
	if err != nil {
		return nil, err
	}
	all := correctedDefinitions(parent)
	if regionName := v.cfg.Fabric.Scope.Region; regionName != "" {
		maps.DeleteFunc(all, func(_ string, d Definition) bool { return d.Placement == nil || !d.Placement.Includes(regionName) })
	}
	return all, nil
}

// FollowParent calls notify whenever the parent's definitions of materialized queries change, so that the region reconciles its
// views. The definitions are stored as options of the collection Catalogue. It watches until Close.
func (v *Views) FollowParent(notify func()) {
	wake := make(chan struct{}, 1)
	v.work.Go(func() { scope.WatchParent(v.ctx, v.cfg.Clock, v.cfg.Fabric, Catalogue, wake) })
	v.work.Go(func() {
		for {
			select {
			case <-wake:
				v.schema.Store(nil) // the region's own schema may be unchanged, so forget that it was handled
				notify()
			case <-v.ctx.Done():
				return
			}
		}
	})
}

// runInParent creates the empty collection that routes reads of the view to the regions.
func (v *view) runInParent(ctx context.Context) error {
	if _, err := v.ensureCollection(ctx); err != nil {
		return err
	}
	if err := v.markBuilt(ctx); err != nil {
		return err
	}
	v.status.update(func(s *State) {
		*s = State{Complete: true, Progress: 100, Because: "each region maintains its rows; the header " + region.Header + " shows their state"}
	})
	return nil
}

// checkSourcesInRegion fails until the definitions of the query's source collections have been copied from the parent to the region.
func (v *view) checkSourcesInRegion() error {
	for _, name := range v.plan.Reads {
		if v.plan.ReadsViews && !isCollection(v.fabric, name) { // a dropped view or link is left to the query
			continue
		}
		if v.definition.Placement != nil && scope.Placement(v.fabric, name) == nil && !v.isElsewhere(name) {
			return fmt.Errorf("the region does not have the collection %s yet", name)
		}
	}
	return nil
}
