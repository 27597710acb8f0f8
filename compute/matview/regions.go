package matview

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/compute/materialized"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
)

// This file handles materialized views over geo-partitioned ("placed") collections. Say that European orders may be stored only in
// Europe. They live in a region, a child fabric at the permitted locations, and the collection's placement is the rule that assigns
// rows to regions. A view of those orders must stay there too, so each region maintains it over its own rows. The main ("parent") fabric
// has only the view's definition, and an empty collection whose placement routes reads to the regions.

// PlacementOf returns the placement of a query's rows, which is nil if it reads no placed collection.
func PlacementOf(f *fabric.Fabric, text string) (*region.Placement, error) {
	if !f.Schema().HasPlaced() {
		return nil, nil
	}
	plan, err := materialized.Analyse(text)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(plan.Reads, func(name string) bool { return scope.Placement(f, name) != nil })
	if i < 0 {
		return nil, nil
	}
	source, first := plan.Reads[i], scope.Placement(f, plan.Reads[i])
	if plan.ReadsAnyCollection || plan.Traverses {
		return nil, fmt.Errorf("%s is stored in regions, where a materialized query names each collection in a FOR: leave out traversals and functions such as DOCUMENT", source)
	}
	for _, name := range plan.Reads {
		if p := scope.Placement(f, name); p == nil || !scope.Covers(p, first) || !scope.Covers(first, p) {
			return nil, fmt.Errorf("%s is not stored in the same regions as %s: leave it out, and join it when you read the rows", name, source)
		}
	}
	if first.By != "" { // a field chooses the region of a source row; result keys begin with their region
		return &region.Placement{By: region.KeyField}, nil
	}
	return &region.Placement{Here: scope.Regions(first)}, nil // rows stay in the region in which they are written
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
	all := Definitions(parent)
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

// Unbuilt lists the materialized queries whose first build has not finished in this region. Creating a query waits only for the parent fabric.
func (v *Views) Unbuilt() (names []string) {
	if v.cfg.Fabric.Scope.Region == "" {
		return nil
	}
	parent, err := scope.DefiningFabric(v.cfg.Fabric)
	if err != nil {
		return nil
	}
	catalogue, _ := parent.Collection(Catalogue)
	if v.builtCatalogue.Load() == catalogue {
		return nil
	}
	defined, err := v.definitions()
	for name, d := range defined {
		if w := v.find(name); w == nil || w.definition.Query != d.Query || !w.status.get().Complete {
			names = append(names, name)
		}
	}
	if names == nil && err == nil {
		v.builtCatalogue.Store(catalogue)
	}
	return names
}

// runInParent creates the empty collection that routes reads of the view to the regions.
func (v *view) runInParent(ctx context.Context) error {
	if _, err := v.ensureCollection(ctx); err != nil {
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
		if v.definition.Placement != nil && scope.Placement(v.fabric, name) == nil {
			return fmt.Errorf("the region does not have the collection %s yet", name)
		}
	}
	return nil
}
