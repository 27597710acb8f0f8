// Package regional finds and calls the locations that store the geo-partitioned rows of a fabric.
//
// Some rows may be stored only at certain locations, such as those of European customers in Frankfurt and Paris. They go into a region, here
// "eu". A fabric replicates to all its locations, so a region is implemented as a separate, hidden fabric with its own list of locations,
// its members. The fabric that clients address is the region's parent, and keeps the rows without such a restriction.
package regional

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/scope/call"
)

// These types belong to package call, which declares the calls to regions.
type (
	Ref     = call.Ref
	Info    = call.Info
	Inbound = call.Inbound
	Handler = call.Handler
)

// Directory gives the API access to regions: it lists them, opens local copies and makes RPCs to their members.
type Directory interface {
	call.Registry
	call.Transport
	// Open returns the local copy of a region, with the collection definitions of the parent's local copy. It may be a read replica.
	// Open fails if another replica set of this location serves the region.
	Open(context.Context, Ref) (*fabric.Fabric, error)
	// Call runs a handler at the nearest reachable member, which may be this location. A call whose outcome is unknown is not repeated.
	Call(ctx context.Context, ref Ref, method string, body []byte) ([]byte, error)
}

// SetDirectory is implemented by the Directory of a location that can have several replica sets.
type SetDirectory interface {
	// SetURL returns the address of the set that serves a region of this location, or "" if the sets have no addresses of their own.
	SetURL(Ref) string
}
