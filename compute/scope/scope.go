// Package scope tells user code (functions, stream processing jobs and materialized views) where it runs when data is geo-partitioned.
//
// Suppose that the fabric "shop" must keep European orders in Europe. They go to its region "eu": a child fabric that only some of
// the parent's locations, the region's members, store. "orders" is then a placed collection, and its placement is the rule that picks
// each row's region. A collection without a placement, say "products", is global and stays in the parent. A job that consumes orders
// runs in each of their regions, and looks up products in the parent. Its scope is the fabric in which it runs: one region, or the parent.
//
// The job's definition is stored only in the parent. A region and its parent replicate through separate logs, so a member can receive
// state that the job wrote elsewhere before it receives the definition.
package scope

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// DefiningFabric returns the fabric that stores the definitions of the user code that runs in f: the parent of a region, and otherwise f.
func DefiningFabric(f *fabric.Fabric) (*fabric.Fabric, error) {
	if f.Scope.Region == "" {
		return f, nil
	}
	// Here is false until the parent's data has been copied to this location.
	if parent := f.Scope.Parent(); parent != nil && parent.Here() {
		return parent, nil
	}
	return nil, errcode.Fail(errcode.RegionUnreachable, "this member of region %s does not have the global collections yet", f.Scope.Region)
}

// Placement returns the placement of a collection or stream, or nil if it is missing or has none.
func Placement(f *fabric.Fabric, name string) *region.Placement {
	if all := f.Schema(); all.HasPlaced() {
		if coll, ok := all.Collection(name); ok {
			return coll.Placement
		}
	}
	return nil
}

// RunsConsumers reports whether a stream's consumers run in f. They run in the regions of a placed stream, and otherwise in the parent.
func RunsConsumers(f *fabric.Fabric, stream string) bool {
	if p := Placement(f, stream); p != nil {
		return f.Scope.Region != "" && p.Includes(f.Scope.Region)
	}
	return f.Scope.Region == ""
}

// Regions lists the regions of a placement: either a fixed list (p.Here), or one region for each hash shard. It returns nil if
// a field of each row names the region (p.By), because that can be any.
func Regions(p *region.Placement) []string {
	names := slices.Clone(p.Here)
	for i := range p.Shards {
		names = append(names, region.ShardName(i+1, p.Shards))
	}
	return names
}

// Covers reports whether outer includes every region that inner can ever have.
func Covers(outer, inner *region.Placement) bool {
	outerHasAll, innerHasAll := outer.By != "", inner.By != ""
	return outerHasAll || !innerHasAll && !slices.ContainsFunc(Regions(inner), func(name string) bool { return !outer.Includes(name) })
}

// IsInParent reports whether f is a region that must look up a collection in its parent. It fails for a placed collection whose
// rows f does not store.
func IsInParent(f *fabric.Fabric, name string) (inParent bool, err error) {
	regionName := f.Scope.Region
	parent, err := DefiningFabric(f)
	if err != nil {
		return false, err
	}
	switch p := Placement(parent, name); {
	case p != nil && regionName == "":
		return false, errcode.Fail(errcode.WrongScope, "%s is stored in regions: name one in the header %s", errcode.Quote(name), region.Header)
	case p != nil && !p.Includes(regionName):
		return false, errcode.Fail(errcode.WrongScope, "%s is not placed in region %s", errcode.Quote(name), regionName)
	case p != nil || regionName == "":
		return false, nil
	}
	_, own := f.Collection(name)
	_, global := parent.Collection(name)
	return global && !own, nil
}

// Subject returns the prefix that identifies the person whom a row is about (the data subject): "eu:ana" for the key "eu:ana:42"
// or the document id "orders/eu:ana:42". It returns "" unless the key begins with the named region.
func Subject(regionName, key string) string {
	_, keyInID, _ := strings.Cut(key, "/")
	for _, candidate := range []string{key, keyInID} {
		if keyRegion, ok := region.OfKey(candidate); ok && keyRegion == regionName {
			subject, _ := region.SubjectOf(candidate)
			return strings.Clone(subject)
		}
	}
	return ""
}

// SubjectIn returns the first data subject of the named region that Subject finds in a top-level field of row, or "".
func SubjectIn(regionName string, row value.Value) string {
	for _, m := range row.Members() {
		if subject := Subject(regionName, m.Value.Str()); subject != "" {
			return subject
		}
	}
	return ""
}

// parentCheckInterval is how soon a watch notices that the parent was opened again, as after a move between machines.
const parentCheckInterval = 2 * time.Second

// WatchParent signals wake when the named collection changes in the parent of the region f. It also signals whenever it attaches to
// the parent, at first and after a reopening, because it may have missed changes. It returns when the context ends.
func WatchParent(ctx context.Context, clock env.Clock, f *fabric.Fabric, collection string, wake chan<- struct{}) {
	var watched *fabric.Observers
	stop := func() {}
	defer func() { stop() }()
	for {
		if parent, err := DefiningFabric(f); err == nil && parent.Observers() != watched {
			stop()
			watched = parent.Observers()
			stop = watched.Watch(collection, wake)
			select {
			case wake <- struct{}{}:
			default:
			}
		}
		if env.Sleep(ctx, clock, parentCheckInterval) != nil {
			return
		}
	}
}
