package restore

import (
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/value"
)

// A restore follows the moves of erased subjects, because no list has their names in a region that was dropped before the erasure.
//
// A region that was created again may have given a moved subject's old name to another person, and a restore cannot always tell that it
// was. An erasure closes the latest name first, so wherever a region that still exists has a list, only that list decides. Where no list
// decides and the name may have been reused, the subject stays, and is reported as undecided.

// movedErasures returns the later names of erased subjects.
func (r Restorer) movedErasures(store registry.Registry, regions []restoredRegion, erased listedErasures) (listedErasures, error) {
	moved := listedErasures{certain: map[RegionName][]string{}, possible: map[RegionName][]string{}}
	if len(erased.possible) == 0 {
		return moved, nil
	}
	recreated, err := r.recreatedRegions(store)
	lacksList := func(_, to RegionName) bool { _, listed := r.Erasures[to]; return !listed || erased.dropped[to] }
	// Only lists that have a dropped region show that they would also have the earlier creations of another.
	isCertain := func(from, to RegionName) bool {
		return lacksList(from, to) && (erased.dropped[from] || erased.dropped[to])
	}
	return moved, errors.Join(err,
		addLaterNames(moved.possible, regions, erased.possible, lacksList),
		addArrivals(moved.possible, store, regions, erased.possible, lacksList),
		addLaterNames(moved.certain, regions, erased.certain, isCertain),
		addArrivals(moved.certain, store, regions, erased.certain, func(from, to RegionName) bool { return !recreated[from] && isCertain(from, to) }))
}

// recreatedRegions returns the regions of which the lists or the backup know several creations.
func (r Restorer) recreatedRegions(store registry.Registry) (map[RegionName]bool, error) {
	recreated := map[RegionName]bool{}
	for _, list := range r.Dropped {
		if _, lives := r.Erasures[list.RegionName]; lives || len(list.Creations) > 1 {
			recreated[list.RegionName] = true
		}
	}
	system, _, err := store.Fabric(registry.SystemID)
	_ = directory.EachStored(store, system, directory.FabricsCollection, func(key string, doc value.Value) { // the start repairs or reports damage
		if l := listing.Of(key, doc); l.Recreated() {
			ref := registry.RefOf(l.Tenant, l.Name)
			recreated[RegionName{ref.Tenant, ref.Fabric, ref.Region}] = true
		}
	})
	return recreated, err
}

// addLaterNames follows the moves that the backup has of erased subjects.
func addLaterNames(moved map[RegionName][]string, regions []restoredRegion, erased map[RegionName][]string, follows func(from, to RegionName) bool) error {
	for len(erased) > 0 {
		next := map[RegionName][]string{}
		for _, g := range regions {
			state := subject.Open(g.core, g.name.Region, env.RealClock().WallMs())
			links, err := state.MovedTo(erased[g.name])
			if state.Close(); err != nil {
				return err
			}
			for _, l := range links {
				if name := (RegionName{g.name.Tenant, g.name.Fabric, l.Region}); follows(g.name, name) {
					next[name], moved[name] = append(next[name], l.Record), append(moved[name], l.Record)
				}
			}
		}
		erased = next
	}
	return nil
}

// addArrivals completes addLaterNames in the store of one replica set, which may lack the regions that the subjects have come through.
func addArrivals(moved map[RegionName][]string, store registry.Registry, regions []restoredRegion, erased map[RegionName][]string, follows func(from, to RegionName) bool) error {
	if id, _, err := store.Identity(); err != nil || !id.RestoredSet {
		return err
	}
	sorted := map[RegionName][]string{}
	for name, hashes := range erased {
		sorted[name] = slices.Sorted(slices.Values(hashes))
	}
	for _, g := range regions {
		state := subject.Open(g.core, g.name.Region, env.RealClock().WallMs())
		hashes, err := state.ArrivedFrom(func(l subject.Link) bool {
			from := RegionName{g.name.Tenant, g.name.Fabric, l.Region}
			_, found := slices.BinarySearch(sorted[from], l.Record)
			return found && follows(from, g.name)
		})
		if state.Close(); err != nil {
			return err
		}
		moved[g.name] = append(moved[g.name], hashes...)
	}
	return nil
}
