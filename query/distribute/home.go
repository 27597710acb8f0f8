package distribute

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/region"
)

// footprint does partition pruning. A "placed" collection is partitioned into regions, each stored at its own locations, and a row's key
// tells its region, as in "eu:42". The planner needs the regions that a query may touch to decide where it runs.
// A reference to another row that is followed at run time adds no region, because the executor refuses one that leaves the region.
type footprint struct {
	*analysis
	regions map[string]bool
}

// regionsTouched returns the sorted regions of a normalized query. A region that a write names is listed even if it does not exist.
func regionsTouched(body *ast.Block, a *analysis) []string {
	if a.Confined { // the caller has selected a single region
		return []string{a.Regions[0].Name}
	}
	f := footprint{a, map[string]bool{}}
	eachOperation(body.Ops, f.addOperation)
	ast.WalkBlock(body, nil, func(e ast.Expr) bool {
		if a.mayScanUnknown(e) { // it may scan a collection that is named only at run time
			f.addAll(nil)
		} else if l := a.lookupOf(e); l != nil { // a call of DOCUMENT on a collection that is partitioned by region
			for _, key := range l.keys {
				name, _ := l.collection.Placement.RegionOfKey(key.Str()) // no row has a key without a region
				if _, exists := a.policies[name]; exists {
					f.regions[name] = true
				}
			}
		}
		return true
	})
	return slices.Sorted(maps.Keys(f.regions))
}

// addAll adds every region that p, the partitioning rule of a collection, can assign rows to. A nil p adds all regions.
func (f footprint) addAll(p *region.Placement) {
	for _, r := range f.Regions {
		if p == nil || p.Includes(r.Name) {
			f.regions[r.Name] = true
		}
	}
}

func (f footprint) addOperation(o ast.Operation, following []ast.Operation) {
	switch o := o.(type) {
	case *ast.For:
		c := f.rowOf[o.Var]
		needsAll := f.sharesStatistics.Has(o.Var) || f.mixesPlacements
		// A loop adds nothing if its collection is not partitioned, or if a filter ties its rows to the region of an earlier row.
		if c == nil || !needsAll && f.colocated(o, following) {
			return
		}
		for _, r := range f.Regions {
			// Prune a region if a filter after the loop is false for all of its rows.
			if f.hasRows(c, r.Name) && (needsAll || !slices.ContainsFunc(rowwisePrefix(following), conditionFolder{f.analysis, r.Name, o.Var}.rejectsAllRows)) {
				f.regions[r.Name] = true
			}
		}
	case *ast.Modify:
		f.addWrite(o.Into.Name, cmp.Or(o.Key, o.Doc), o.Kind == ast.Insert)
	case *ast.Upsert:
		f.addWrite(o.Into.Name, o.Search, false)
	default:
		if w := walkOf(o, f.analysis); !w.followable { // a graph traversal whose next edges may be in several regions
			f.addAll(nil)
		} else if w.start != "" {
			f.regions[w.start] = true
		}
	}
}

// addWrite adds the regions of target, which is a key or a document.
func (f footprint) addWrite(collection string, target ast.Expr, insert bool) {
	c := f.placedCollection(collection)
	if c == nil {
		return
	}
	p := c.Placement
	// If target depends on a loop over a constant list, eachBinding tries each item of that list.
	f.eachBinding(target, func() {
		key := f.fieldOf(target, "_key")
		if !insert && f.addKey(p, target) || f.addKey(p, key) || f.addPlacingField(p, target) {
			return
		}
		// With the rule Here, a new row goes to the first of the listed regions that this location stores.
		if i := slices.IndexFunc(p.Here, func(name string) bool { return slices.Contains(f.MemberRegions, name) }); insert && i >= 0 {
			f.regions[p.Here[i]] = true
			return
		}
		f.addAll(p)
	})
}

// fieldOf returns the expression for a field of a document that is written. For a MERGE call the result is a guess, which the
// write verifies when it runs.
func (f footprint) fieldOf(doc ast.Expr, name string) ast.Expr {
	if merge, ok := f.resolve(doc).(*ast.Call); ok && merge.Name == "MERGE" {
		for _, arg := range slices.Backward(merge.Args) {
			if v, known := f.constant(attribute(arg, name)); !known || !v.IsNull() {
				return attribute(arg, name)
			}
		}
	}
	return attribute(doc, name)
}

// addKey adds the region of a key, and reports whether the key determines one.
func (f footprint) addKey(p *region.Placement, key ast.Expr) bool {
	// In FOR o IN orders REMOVE o._key IN orders, the loop already adds the regions. That holds for any field of a row that names
	// the row's region (a locator), but not for one that is hashed to choose a shard.
	if l, ok := f.locatorOf(key); ok && l.shards == 0 {
		return true
	}
	v, _ := f.constant(key)
	keys := p.WholeKeys(v.Str()[strings.IndexByte(v.Str(), '/')+1:])
	if len(keys) > 1 {
		return false
	}
	name, err := p.RegionOfKey(keys[0])
	if err == nil {
		f.regions[name] = true
	}
	return err == nil
}

// addPlacingField is addKey for the placing field (the partition key) of a document.
func (f footprint) addPlacingField(p *region.Placement, doc ast.Expr) bool {
	if p.Field() == "" || p.By == region.KeyField {
		return false
	}
	field := f.fieldOf(doc, p.Field())
	if l, ok := f.locatorOf(field); ok && l.shards == p.Shards {
		return true
	}
	v, _ := f.constant(field)
	name, err := p.RegionOfValue(v)
	if err == nil {
		f.regions[name] = true
	}
	return err == nil
}
