package erasure

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/mesh"
)

// DroppedList is an item of the reply to GET /erasures/dropped.
type DroppedList struct {
	Tenant    string                 `json:"tenant"`
	Fabric    string                 `json:"fabric"`
	Region    string                 `json:"region"`
	Creations []string               `json:"dropped"`
	Problem   string                 `json:"problem,omitempty"`
	Records   []subject.ClosedRecord `json:"result"`
}

// ListDropped returns the erasures that the locations of the parent have kept of its dropped regions.
func (s *Service) ListDropped(ctx context.Context, ref call.Ref) ([]DroppedList, error) {
	parent, err := s.Find(ref.Tenant, ref.Fabric)
	if err == nil {
		err = s.Regions.AwaitCreations(ctx, s.Regions.Seen()) // updates the catalog
	}
	catalog := s.Regions.Catalog()
	if err := cmp.Or(err, catalog.Err(ref.Tenant)); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, mesh.TimeLeft(ctx, env.RealClock())/2) // leaves time for the reply
	defer cancel()
	locations := directory.NamesOfMembers(parent.Fabric().Status().Members.Remaining())
	names := slices.Sorted(slices.Values(catalog.Dropped(ref.Tenant, ref.Fabric)))
	lists, errs := regionfeed.Each(names, func(name string) (DroppedList, error) { return s.collectKept(ctx, ref, name, locations) })
	// A region without creations belonged to an earlier fabric with the parent's name.
	return slices.DeleteFunc(lists, func(l DroppedList) bool { return len(l.Creations) == 0 }), cmp.Or(errs...)
}

// collectKept asks all locations, because the listing names only the members of the last creation.
func (s *Service) collectKept(ctx context.Context, ref call.Ref, name string, locations []string) (DroppedList, error) {
	ref.Region = name
	list := DroppedList{Tenant: ref.Tenant, Fabric: ref.Fabric, Region: name, Records: []subject.ClosedRecord{}}
	old, dropped, err := s.Directory().Drops(ref)
	if err != nil {
		return list, err
	}
	kept, errs := regionfeed.Each(locations, func(location string) (KeptErasures, error) { return s.fetchKept(ctx, ref, location) })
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
