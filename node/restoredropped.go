package node

import (
	"errors"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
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

// allErasures returns r.Erasures, and those of r.Dropped that apply to the backup. dropped has the regions of the latter.
func (r Restorer) allErasures(db kv.DB, regions []restoredRegion) (all map[RegionName][]string, dropped map[RegionName]bool, err error) {
	if len(r.Dropped) == 0 {
		return r.Erasures, nil, nil
	}
	reg, _, err := newRegistry(db).fabric(systemID)
	if err != nil {
		return nil, nil, err
	}
	system, err := fabric.OpenCore(db, fabric.Options{Number: reg.Number, Random: env.Real().Rand.Uint64})
	if err != nil {
		return nil, nil, err
	}
	directory := system.NewView(env.RealClock().WallMs())
	defer func() { err = errors.Join(err, directory.Close()) }()
	all, dropped = map[RegionName][]string{}, map[RegionName]bool{}
	maps.Copy(all, r.Erasures)
	for _, list := range r.Dropped {
		var live []string
		err := eachGeneration(directory, fabricName{list.Tenant, region.FabricName(list.Fabric, list.Region)}, func(d fabric.Document, doc value.Value) {
			l := listing.Of(d.Key, doc)
			live = append(live, l.CreationIDs(l.LiveFounders())...)
		})
		if err != nil {
			return nil, nil, err
		}
		if len(live) > 0 && !slices.ContainsFunc(live, func(id string) bool { return slices.Contains(list.Creations, id) }) {
			continue
		}
		var createdMs int64
		if i := slices.IndexFunc(regions, func(g restoredRegion) bool { return g.name == list.RegionName }); i >= 0 {
			createdMs = regions[i].core.Members().Created().Time.Millis()
		}
		hashes := slices.Clone(all[list.RegionName])
		for hash, closedMs := range list.ClosedMs {
			if closedMs == 0 || closedMs >= createdMs { // an earlier erasure belongs to an earlier creation
				hashes = append(hashes, hash)
			}
		}
		all[list.RegionName], dropped[list.RegionName] = hashes, true
	}
	return all, dropped, nil
}
