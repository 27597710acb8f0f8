package restore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk/encrypted"
	"github.com/selvedge-db/selvedge/internal/location/datafolder"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/node/backup"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// Isolated is a data folder that has only one fabric of a backup, and those that it needs.
type Isolated struct {
	Data       string
	Encryption datafolder.Encryption
	Location   string // whose backup it is
}

// Isolate restores one fabric or region into the empty folder r.Data, or into one below it.
func (r Restorer) Isolate(ctx context.Context, name registry.FabricName) (_ *Isolated, err error) {
	if several, err := r.resolveSet(ctx); err != nil {
		return nil, err
	} else if several {
		return r.isolateFromSets(ctx, name)
	}
	// Alone keeps the restored location from resuming replication with the others. r.Plan, if set, says which snapshot and log to download.
	if r.Alone, r.isolated = true, &name; r.Plan != nil {
		r.Encryption = datafolder.Encryption{Key: encrypted.NewKey()} // a throwaway key: files left by a killed process are unreadable
		if r.filter, err = fabricFilter(ctx, r.Plan, name); err != nil {
			return nil, err
		}
	}
	if _, err := r.Run(ctx); err != nil {
		return nil, err
	}
	db, err := r.Encryption.Open(r.Data, pebble.Options{})
	if err != nil {
		return nil, err
	}
	location, err := keepOnly(registry.New(db), name, r.leastRole)
	if err = errors.Join(err, db.Close()); err != nil {
		return nil, err
	}
	return &Isolated{r.Data, r.Encryption, location}, nil
}

// neededBy reports whether requests to the named fabric need g, the store's record of a local fabric. They do if g is that fabric, its
// parent, or a system fabric with its users.
func neededBy(g registry.Registration, name registry.FabricName) bool {
	return g.ID == registry.SystemID || g.Tenant == name.Tenant && (g.Name == name.Name || g.Name == registry.RefOf(name.Tenant, name.Name).Fabric || g.Name == registry.SystemID)
}

// fabricFilter leaves out the other fabrics of a snapshot, so that their chunks are not downloaded.
func fabricFilter(ctx context.Context, p *backup.Plan, name registry.FabricName) (backup.Filter, error) {
	unwanted, err := prefixesOf(ctx, p, func(reg registry.Registration) bool { return !neededBy(reg, name) })
	return unwanted.filter, err
}

// prefixesOf returns the key prefixes of the selected fabrics of a snapshot.
func prefixesOf(ctx context.Context, p *backup.Plan, selects func(registry.Registration) bool) (fabricPrefixes, error) {
	db := memory.New(memory.Options{})
	defer func() { _ = db.Close() }()
	registrations := func(first, last []byte) bool { // selects the key range that lists the fabrics
		return bytes.Compare(first, registry.FabricEnd) < 0 && bytes.Compare(last, registry.FabricSpace) >= 0
	}
	if err := p.WithoutLog().Restore(ctx, db, registrations, func(int64, int64) {}); err != nil {
		return nil, err
	}
	regs, err := registry.New(db).Fabrics()
	selected := fabricPrefixes{}
	for _, reg := range regs {
		selected[string(layout.Prefix(reg.Number))] = selects(reg)
	}
	return selected, err
}

// keepOnly unregisters the fabrics that the named one does not need, and returns the name of the location.
func keepOnly(r registry.Registry, name registry.FabricName, least registry.CopyRole) (location string, err error) {
	regs, err := r.Fabrics()
	if err != nil {
		return "", err
	}
	qualifies := func(reg registry.Registration) bool {
		return reg.FabricName() == name && cmp.Or(reg.Role, registry.RoleServing) >= least
	}
	if least != registry.RoleNone && !slices.ContainsFunc(regs, qualifies) {
		return "", errOtherSet
	}
	if !slices.ContainsFunc(regs, func(reg registry.Registration) bool { return reg.ID == registry.SystemID }) {
		return "", errors.New("the fabric _system was being copied at the time of the backup: use another time or location")
	}
	found, batch := false, r.DB.NewBatch()
	for _, reg := range regs {
		if !neededBy(reg, name) {
			batch.Delete(append(bytes.Clone(registry.FabricSpace), reg.ID...))
			continue
		}
		if err := checkComplete(r, reg); err != nil {
			return "", err
		}
		found = found || name == registry.FabricName{Tenant: reg.Tenant, Name: reg.Name}
	}
	if ref := registry.RefOf(name.Tenant, name.Name); !found && ref.Region != "" {
		return "", fmt.Errorf("the backup has no region %s of the fabric %s: use the backup of one of its members", ref.Region, ref.Fabric)
	}
	if !found {
		return "", fmt.Errorf("the backup has no fabric %s of the tenant %s: use another time, or the backup of a location that had it", name.Name, name.Tenant)
	}
	id, _, err := r.Identity()
	return id.Location, errors.Join(err, r.Apply(batch))
}

// checkComplete refuses a fabric that would wait for its data from other locations.
func checkComplete(r registry.Registry, reg registry.Registration) error {
	core, err := fabric.OpenCore(r.DB, fabric.Options{Number: reg.Number, Random: env.Real().Rand.Uint64})
	// The fabric is incomplete if it was still being copied to this location, has no replica id, or knows no replicas.
	if err == nil && (reg.Joining || reg.Self == 0 || len(core.Members().Counted()) == 0) {
		err = fmt.Errorf("the fabric %s was being copied or removed at the time of the backup: use another time or location", reg.Name)
	}
	return err
}
