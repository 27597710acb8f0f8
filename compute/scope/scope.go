// Package scope tells functions, pipelines and materialized queries where they run: in a fabric or in its regions.
//
// A region is a child fabric that only some locations of its parent, the region's members, hold. A placed collection keeps its rows in
// the regions that its placement selects. A scope is the parent or one region.
//
// Definitions are stored in the parent alone. A region and its parent have separate logs, so a member can see the state that
// another member has stored before it sees the definition.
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

// DefiningFabric returns the fabric that has the definitions for f: the parent of a region, and otherwise f.
func DefiningFabric(f *fabric.Fabric) (*fabric.Fabric, error) {
	if f.Scope.Region == "" {
		return f, nil
	}
	if parent := f.Scope.Parent(); parent != nil && parent.Here() { // Here is false until the parent's data has been copied to this location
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

// RunsConsumers reports whether f is a scope in which the consumers of a stream run.
func RunsConsumers(f *fabric.Fabric, stream string) bool {
	if p := Placement(f, stream); p != nil {
		return f.Scope.Region != "" && p.Includes(f.Scope.Region)
	}
	return f.Scope.Region == ""
}

// Regions lists the regions of a placement: those that it names (p.Here), and its hash shards. It returns nil if the placement includes every region.
func Regions(p *region.Placement) []string {
	names := slices.Clone(p.Here)
	for i := range p.Shards {
		names = append(names, region.ShardName(i+1, p.Shards))
	}
	return names
}

// Covers reports whether outer includes every region that inner can ever have. A placement that reads the region from a field (By)
// includes all regions.
func Covers(outer, inner *region.Placement) bool {
	return outer.By != "" || inner.By == "" && !slices.ContainsFunc(Regions(inner), func(name string) bool { return !outer.Includes(name) })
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

// Subject returns the data subject (the person whom a row is about) in a key or an _id. It returns "" unless the key belongs to the named region.
func Subject(regionName, key string) string {
	_, ofID, _ := strings.Cut(key, "/")
	for _, candidate := range []string{key, ofID} {
		if of, ok := region.OfKey(candidate); ok && of == regionName {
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

// WatchParent is Observers.Watch for the parent of a region. It returns when the context ends.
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
