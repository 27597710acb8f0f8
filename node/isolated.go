package node

import (
	"context"
	"errors"
	"net/http"

	"github.com/selvedge-db/selvedge/fabric/blockcache"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/restore"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/replication/plan"
)

// IsolatedCopy is a location that serves one fabric of a backup, and is reachable only from within this process. It opens no
// socket and runs no functions or pipelines, so it never contacts other locations or webhook receivers.
type IsolatedCopy struct {
	*Node
	// HTTP reaches the location. Its requests need no credentials, and have the rights of the tenant's root.
	HTTP *http.Client
}

// DetachErased ends the references of one collection to data subjects that other regions have erased. tenant and database are those of
// OpenIsolated. list returns the hashes of a region's erased subjects, and is called only for regions that a row refers to.
func (c *IsolatedCopy) DetachErased(ctx context.Context, tenant, database, collection string, list func(regionName string) ([]string, error)) (d Detached, err error) {
	parentName, _ := region.SplitFabric(database)
	parent, parentErr := c.Fabric(tenant, parentName)
	f, err := c.Fabric(tenant, database)
	if err = errors.Join(err, parentErr); err != nil {
		return d, err
	}
	return restore.DetachErased(ctx, parent, f, collection, list)
}

// OpenIsolated restores a fabric into the empty folder r.Data and serves it. The caller closes the copy and deletes the folder.
//
// Rows that only certain locations may hold are stored in a region, a hidden fabric beside the one that clients address (its parent). To
// restore both, pass the name from region.FabricName as database.
//
// Personal data that was erased after the backup must not come back, so the copy also applies the erasures in r.Erasures and those in the
// later backup r.Newest.
func (r Restorer) OpenIsolated(ctx context.Context, tenant, database string) (_ *IsolatedCopy, err error) {
	folder, err := restore.Restorer(r).Isolate(ctx, registry.FabricName{Tenant: tenant, Name: database})
	if err != nil {
		return nil, err
	}
	authority, err := mesh.NewRandomAuthority() // stretching a key would only delay the start
	if err != nil {
		return nil, err
	}
	cfg := DefaultConfig()
	cfg.Data, cfg.Encryption, cfg.Mesh.Key, cfg.Location.Name = folder.Data, folder.Encryption, NewEncryptionKey(), folder.Location
	cfg.Limits.fitInto(MachineResources(), folder.Data)
	// Start the location without a network, authentication or console. Its only client connects through an in-memory listener.
	e, listener := env.Real(), newPipeListener()
	e.Net = noNetwork{}
	n, err := start(ctx, cfg, shared{env: e, fs: disk.Real(), listener: listener, authority: authority, open: true, isolatedTenant: tenant, notables: newNotables(e.Clock),
		plans: replication.NewPlans(plan.Default()), stateCache: state.NewCache(cfg.Limits.StateCache), searchCache: blockcache.New(cfg.Limits.SearchCache),
		pages: func() map[string]http.Handler { return map[string]http.Handler{} }})
	if err != nil {
		return nil, err
	}
	return &IsolatedCopy{n, &http.Client{Transport: &http.Transport{DialContext: listener.dial, DisableKeepAlives: true, DisableCompression: true}}}, nil
}
