package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/location/erasure"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/replication/physical"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// A scope that has moved to a set after the backup is in the backup of its former set, which has since deleted its own copy. Restorer.Include
// restores that set into a temporary folder, with all erasures, and takes the scope from there. The claims at the start decide as for any
// other restored copy, so it cannot displace one that runs.

const (
	includeFolder     = "other-set"
	includeBatchBytes = 4 << 20
)

// runIncluding is Run with Include.
func (r Restorer) runIncluding(ctx context.Context) (discarded []pebble.Tail, err error) {
	missing, sets := slices.Clone(r.Include), slices.Sorted(maps.Keys(r.histories))
	if r.Include = nil; r.Plan == nil {
		if sets, err = setsOfFolder(r.Backup); err != nil {
			return nil, err
		}
	}
	if r.Set == "" || len(sets) < 2 {
		return nil, errors.New("--include needs --set, and a backup of several sets: pass the folder that has the folders of the sets")
	}
	if discarded, err = r.Run(ctx); err != nil {
		return nil, err
	}
	for _, set := range sets {
		if set != r.Set && len(missing) > 0 {
			var failure error
			if missing, failure = r.includeFrom(ctx, set, missing); failure != nil { // another set may have them
				err = errors.Join(err, fmt.Errorf("set %s: %w", set, failure))
			}
		}
	}
	if len(missing) > 0 {
		err = errors.Join(fmt.Errorf("no other set of the backup has served %s: correct the name, or use another backup", strings.Join(missing, ", ")), err)
		return nil, errors.Join(err, emptyFolder(disk.Real(), r.Data))
	}
	return discarded, nil
}

// includeFrom returns the names that are still missing.
func (r Restorer) includeFrom(ctx context.Context, set string, names []string) (missing []string, err error) {
	r.point.Generation = "" // each set has its own
	other, err := r.selectSet(ctx, set)
	if err != nil {
		return names, err
	}
	var regions []RestoredRegion
	other.Data, other.OnMissing, other.OnRegion = filepath.Join(r.Data, includeFolder), nil, func(g RestoredRegion) { regions = append(regions, g) }
	defer func() { err = errors.Join(err, disk.Real().RemoveAll(other.Data)) }()
	if _, err := other.Run(ctx); err != nil {
		return names, err
	}
	from, err := r.Encryption.Open(other.Data, pebble.Options{})
	if err != nil {
		return names, err
	}
	defer func() { _ = from.Close() }() // it was only read
	to, err := r.Encryption.Open(r.Data, pebble.Options{})
	if err != nil {
		return names, err
	}
	id, _, idErr := registry.New(to).Identity()
	regs, err := registry.New(from).Fabrics()
	missing, err = slices.Clone(names), errors.Join(idErr, err)
	for _, reg := range regs {
		isNamed := func(name string) bool {
			return name == reg.Tenant+"/"+reg.Name || name == reg.Name && reg.Tenant == id.Tenant
		}
		if err != nil || reg.Role < registry.RoleHandedOver || reg.Name == registry.SystemID || !slices.ContainsFunc(missing, isNamed) {
			continue
		}
		err, missing = includeScope(reg, registry.New(from), registry.New(to)), slices.DeleteFunc(missing, isNamed)
		for _, g := range regions {
			if ref := registry.RefOf(reg.Tenant, reg.Name); r.OnRegion != nil && g.RegionName == (RegionName{ref.Tenant, ref.Fabric, ref.Region}) {
				r.OnRegion(g)
			}
		}
	}
	if err == nil {
		err = erasure.OfflineFiles(to, r.Data).RunAndUnlist(ctx, machine.PurgeRequest{})
	}
	if err = errors.Join(err, to.Close()); err != nil {
		return names, err
	}
	return missing, nil
}

func physicalStore(r registry.Registry) (*physical.Store, error) {
	id, _, err := r.Identity()
	if err != nil {
		return nil, err
	}
	return physical.Open(physical.Config{DB: r.DB, Set: registry.SetOfEndpoint(id.Location), Env: env.Real()})
}

// includeScope copies a scope between two restored stores. The registration comes last, so an interrupted copy is never opened.
func includeScope(reg registry.Registration, from, to registry.Registry) error {
	source, sourceErr := physicalStore(from)
	target, targetErr := physicalStore(to)
	own, registered, err := to.Fabric(reg.ID)
	if err = errors.Join(sourceErr, targetErr, err); err != nil {
		return err
	}
	old, epoch := layout.Prefix(reg.Number), source.Copy(reg.Number).Status().Epoch
	if registered { // a passive copy, or one that an earlier move has left
		if registry.CompareClaims(registry.ScopeClaim{Epoch: target.Copy(own.Number).Status().Epoch, Role: own.Role}, registry.ScopeClaim{Epoch: epoch, Role: reg.Role}) >= 0 {
			return nil
		}
		if err := removeCopy(to, own, target.Copy(own.Number)); err != nil {
			return err
		}
	}
	if reg.Number, err = to.NextNumber(); err != nil {
		return err
	}
	it, err := from.DB.Scan(old, layout.End(old))
	if err != nil {
		return err
	}
	prefix, batch, size := layout.Prefix(reg.Number), to.DB.NewBatch(), 0
	for err == nil && it.Next() {
		batch.Set(slices.Concat(prefix, it.Key()[len(old):]), it.Value())
		if size += len(it.Key()) + len(it.Value()); size >= includeBatchBytes {
			err = to.Apply(batch)
			batch, size = to.DB.NewBatch(), 0
		}
	}
	if err = errors.Join(err, it.Close(), to.Apply(batch), target.Copy(reg.Number).Restore(epoch)); err != nil {
		return err
	}
	return to.Set(reg)
}
