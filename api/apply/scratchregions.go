package apply

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
)

// scratchRegions fakes the regions of a fabric during a dry run. A region, such as "eu", stores the rows that only certain locations may
// hold. Before an apply changes a fabric to match a declared configuration, it tries the changes on an in-memory copy without data. The
// regions of that copy therefore have settings, but no storage.
type scratchRegions struct {
	location *scratchLocation

	mu   sync.Mutex
	list []regional.Info // sorted by name; replaced and never changed, because readers keep it
}

// reset replaces all regions by a sorted list.
func (d *scratchRegions) reset(list []regional.Info) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.list = list
}

// installPermissive installs the regions that c, the objects of the real fabric, declares or refers to. Each gets the most open policy for
// locations outside it (region.Forward), so that an object can be copied even if its region has since been dropped or restricted.
func (d *scratchRegions) installPermissive(c *contents) {
	all := sortedKeys(c.Regions)
	for _, p := range c.placements() {
		// p is the rule that assigns rows to regions. It may list them (Here). If it reads them from a field, at least one region must
		// exist.
		all = append(append(all, "any"), p.Here...)
	}
	var list []regional.Info
	for _, name := range sortedSet(all) {
		list = append(list, regional.Info{Region: region.Region{Name: name, Outside: region.Forward}})
	}
	d.reset(list)
}

// List implements regional.Directory.
func (d *scratchRegions) List(_, _ string) ([]regional.Info, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.list, nil
}

// URLs implements regional.Directory.
func (*scratchRegions) URLs(regional.Ref) []string { return nil }

// Open implements regional.Directory.
func (*scratchRegions) Open(_ context.Context, ref regional.Ref) (*fabric.Fabric, error) {
	return nil, api.Fail(api.RegionUnreachable, "a dry run does not reach the rows of region %s", ref.Region)
}

// Call implements regional.Directory. The empty reply to a check of definitions means that the region has found no problem. An
// api.RegionCall, whose name ends in a slash and a version, needs the region's data.
func (d *scratchRegions) Call(ctx context.Context, ref regional.Ref, method string, _ []byte) ([]byte, error) {
	if strings.Contains(method, "/") {
		_, err := d.Open(ctx, ref)
		return nil, err
	}
	return []byte("{}"), nil
}

// CallAt implements regional.Directory.
func (d *scratchRegions) CallAt(ctx context.Context, _ string, ref regional.Ref, method string, body []byte) ([]byte, error) {
	return d.Call(ctx, ref, method, body)
}

// Register implements regional.Directory.
func (*scratchRegions) Register(call.Endpoint) {}

// Create implements regional.Admin.
func (d *scratchRegions) Create(ctx context.Context, ref regional.Ref, settings regional.Change) error {
	return d.Update(ctx, ref, settings)
}

// Update implements regional.Admin. It adds a missing region.
func (d *scratchRegions) Update(_ context.Context, ref regional.Ref, change regional.Change) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.list = slices.Clone(d.list)
	localName := d.location.self.Name
	i, exists := slices.BinarySearchFunc(d.list, ref.Region, func(r regional.Info, name string) int { return strings.Compare(r.Name, name) })
	if !exists {
		everywhere := sortedSet(append([]string{localName}, d.location.others...))
		d.list = slices.Insert(d.list, i, regional.Info{Region: region.Region{Name: ref.Region, Locations: everywhere, Outside: region.Refuse}})
	}
	r := &d.list[i]
	if change.Locations != nil {
		r.Locations = sortedSet(change.Locations)
	}
	if change.Outside != nil {
		r.Outside = *change.Outside
	}
	if change.Public != nil {
		r.Public = change.Public
	}
	r.Member = slices.Contains(r.Locations, localName)
	return nil
}

// Drop implements regional.Admin.
func (d *scratchRegions) Drop(_ context.Context, ref regional.Ref, _ bool) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.list = slices.DeleteFunc(slices.Clone(d.list), func(r regional.Info) bool { return r.Name == ref.Region })
	return nil
}
