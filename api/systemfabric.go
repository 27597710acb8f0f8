package api

import (
	"cmp"
	"context"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
)

// systemPollInterval is the time between two checks for a tenant's fabric _system.
const systemPollInterval = 20 * time.Millisecond

// awaitSystemFabric waits for a tenant's default database, _system, whose copy can reach a location after the tenant's record.
func awaitSystemFabric(ctx context.Context, s *Service, c *Call, e *Envelope) (*fabric.Fabric, error) {
	tenant := c.Tenant
	for {
		if err := route(ctx, s, c, e); err != nil { // fails if the request must now be forwarded, because this location has begun to copy the fabric
			return nil, err
		}
		f, err := s.planet.Fabric(tenant, SystemFabric)
		if err == nil && f.Here() { // the local copy has arrived
			return f, nil
		}
		if _, tenantErr := s.tenancy().Get(tenant); tenantErr != nil {
			return nil, cmp.Or(err, tenantErr)
		}
		if err := sleepForSystemFabric(ctx, s, tenant); err != nil {
			return nil, err
		}
	}
}

// sleepForSystemFabric waits between two checks for a tenant's fabric _system. It fails when ctx ends.
func sleepForSystemFabric(ctx context.Context, s *Service, tenant string) error {
	if env.Sleep(ctx, s.clock, systemPollInterval) != nil {
		return Fail(ReadOnly, "tenant %s is new at this location, and its fabric _system is not available here yet", quote(tenant))
	}
	return nil
}
