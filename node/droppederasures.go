package node

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
)

// droppedList is an item of the reply to GET /erasures/dropped.
type droppedList struct {
	Tenant    string                 `json:"tenant"`
	Fabric    string                 `json:"fabric"`
	Region    string                 `json:"region"`
	Creations []string               `json:"dropped"`
	Problem   string                 `json:"problem,omitempty"`
	Records   []subject.ClosedRecord `json:"result"`
}

// listDropped replies with the erasures that the locations of the parent have kept of its dropped regions.
func (c regionChange) listDropped(ctx context.Context) error {
	n := c.node
	parent, err := n.find(c.ref.Tenant, c.ref.Fabric)
	if err == nil {
		err = n.regions.AwaitCreations(ctx, c.system().Seen()) // updates the catalog
	}
	catalog := n.regions.catalog()
	if err := cmp.Or(err, catalog.clientError(c.ref.Tenant)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, mesh.TimeLeft(ctx, realClock())/2) // leaves time for the reply
	defer cancel()
	locations := directory.NamesOfMembers(parent.fabric.Status().Members.Remaining())
	names := slices.Sorted(slices.Values(catalog.dropped[registry.FabricName{Tenant: c.ref.Tenant, Name: c.ref.Fabric}]))
	lists, errs := regionfeed.Each(names, func(name string) (droppedList, error) { return c.collectKept(ctx, name, locations) })
	// A region without creations belonged to an earlier fabric with the parent's name.
	*c.reply = slices.DeleteFunc(lists, func(l droppedList) bool { return len(l.Creations) == 0 })
	return cmp.Or(errs...)
}

// collectKept asks all locations, because the listing names only the members of the last creation.
func (c regionChange) collectKept(ctx context.Context, name string, locations []string) (droppedList, error) {
	c.ref.Region = name
	list := droppedList{Tenant: c.ref.Tenant, Fabric: c.ref.Fabric, Region: name, Records: []subject.ClosedRecord{}}
	old, dropped, err := c.node.regions.drops(c.ref)
	if err != nil {
		return list, err
	}
	kept, errs := regionfeed.Each(locations, func(location string) (keptErasures, error) { return c.fetchKept(ctx, location) })
	closedMs := map[string]int64{}
	var silent []string
	for i, location := range locations {
		if errs[i] != nil {
			silent = append(silent, location)
		}
		list.Creations = append(list.Creations, kept[i].MemberOf...)
		for hash, erased := range kept[i].Names {
			closedMs[hash] = max(closedMs[hash], erased.ClosedMs)
		}
	}
	for _, id := range old.CreationIDs(dropped) {
		if !slices.Contains(list.Creations, id) {
			list.Creations, list.Problem = append(list.Creations, id), "no location has kept all its erasures: also use a list from before the drop"
		}
	}
	if len(silent) > 0 {
		list.Problem = "no answer from " + strings.Join(silent, ", ") + ": export it again later, or also use an earlier list"
	}
	slices.Sort(list.Creations)
	list.Creations = slices.Compact(list.Creations)
	for _, hash := range slices.Sorted(maps.Keys(closedMs)) {
		list.Records = append(list.Records, subject.ClosedRecord{Record: hash, ClosedMs: closedMs[hash]})
	}
	return list, nil
}
