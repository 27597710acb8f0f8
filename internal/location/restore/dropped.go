package restore

import (
	"errors"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/value"
)

// DroppedErasures lists the erased subjects of the dropped regions with one name. A later region of that name may have given the
// subjects' names to other people, so the list applies only to a backup of one of its creations.
type DroppedErasures struct {
	RegionName
	Creations []string
	ClosedMs  map[string]int64 // the time of each erasure by its hash, or zero if it is unknown
}

// listedErasures has hashes of erased names by region. A region that was created again may have given a name to another person, so a
// restore erases only the certain ones, and leaves the others to the operator.
type listedErasures struct {
	certain  map[RegionName][]string // the person in the backup was erased
	possible map[RegionName][]string // it includes the certain ones
	dropped  map[RegionName]bool     // the regions that were dropped after the backup
}

// allErasures returns r.Erasures, and those of r.Dropped that apply to the backup.
func (r Restorer) allErasures(db kv.DB, regions []restoredRegion) (all listedErasures, err error) {
	all = listedErasures{map[RegionName][]string{}, map[RegionName][]string{}, map[RegionName]bool{}}
	maps.Copy(all.certain, r.Erasures)
	maps.Copy(all.possible, r.Erasures)
	if len(r.Dropped) == 0 {
		return all, nil
	}
	reg, _, err := registry.New(db).Fabric(registry.SystemID)
	if err != nil {
		return all, err
	}
	system, err := fabric.OpenCore(db, fabric.Options{Number: reg.Number, Random: env.Real().Rand.Uint64})
	if err != nil {
		return all, err
	}
	view := system.NewView(env.RealClock().WallMs())
	defer func() { err = errors.Join(err, view.Close()) }()
	for _, list := range r.Dropped {
		var live, known []string // creations in the backup
		name := list.RegionName
		err := directory.EachGeneration(view, registry.FabricName{Tenant: list.Tenant, Name: region.FabricName(list.Fabric, list.Region)}, func(d fabric.Document, doc value.Value) {
			l := listing.Of(d.Key, doc)
			live, known = append(live, l.CreationIDs(l.LiveFounders())...), append(known, l.CreationIDs(slices.Collect(maps.Keys(l.Founders)))...)
		})
		if err != nil {
			return all, err
		}
		if len(live) > 0 && !slices.ContainsFunc(live, func(id string) bool { return slices.Contains(list.Creations, id) }) {
			continue
		}
		var createdMs int64
		if i := slices.IndexFunc(regions, func(g restoredRegion) bool { return g.name == name }); i >= 0 {
			createdMs = regions[i].core.Members().Created().Time.Millis()
		}
		var hashes []string
		for hash, closedMs := range list.ClosedMs {
			if closedMs == 0 || closedMs >= createdMs { // an earlier erasure belongs to an earlier creation
				hashes = append(hashes, hash)
			}
		}
		if !all.dropped[name] { // the list of the live region can be that of a later creation
			all.certain[name], all.dropped[name] = nil, true
		}
		all.possible[name] = slices.Concat(all.possible[name], hashes)
		if hasLater := slices.ContainsFunc(list.Creations, func(id string) bool { return !slices.Contains(known, id) }); !hasLater {
			all.certain[name] = append(all.certain[name], hashes...)
		}
	}
	return all, nil
}
