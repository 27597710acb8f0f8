package redis

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/lease"
	"github.com/selvedge-db/selvedge/fabric"
)

type heldLease = lease.Held[interface{ Close() }]

// leased is a watch or a waiter.
type leased interface {
	Close()
	// observed returns the instance of the fabric whose changes it notices.
	observed() *fabric.Fabric
}

func ownerOf(c *api.Call) lease.Owner {
	return lease.Owner{Tenant: c.Tenant, Fabric: c.FabricName, User: c.Identity.Bearer()}
}

// take returns a nil lease if the id is unknown, or if the fabric was opened again.
func take[T leased](ctx context.Context, s *api.Service, c *api.Call, id string) (_ *heldLease, none T) {
	held, err := s.Connections.Take(ctx, ownerOf(c), id, true)
	if err != nil {
		return nil, none
	}
	item, ok := held.Item.(T)
	if !ok || item.observed() != c.Fabric {
		held.Drop()
		return nil, none
	}
	return held, item
}

// countKeys adds the memory of keys to that of a lease, and bounds it.
func countKeys(bytes *int, keys []string) error {
	const maxBytes, keyBytes = 256 << 10, 64
	for _, key := range keys {
		*bytes += len(key) + keyBytes
	}
	if *bytes > maxBytes {
		return api.Fail(api.ResourceLimit, "a connection may watch or wait for keys of %d bytes, with %d more for each: name fewer", maxBytes, keyBytes)
	}
	return nil
}

func errTooManyLeases() error {
	return api.Fail(api.TooManyOpen, "too many connections of the tenant watch keys or wait for them: end some")
}

// Release ends a watch or a waiter, unless it has ended.
func Release(s *api.Service, c *api.Call, id string) {
	if id != "" {
		_ = s.Connections.Drop(ownerOf(c), id) // it may have expired
	}
}
