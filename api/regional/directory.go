// Package regional finds and calls the locations that store the geo-partitioned rows of a fabric.
//
// Some rows may be stored only at certain locations, such as those of European customers in Frankfurt and Paris. They go into a region, here
// "eu". A fabric replicates to all its locations, so a region is implemented as a separate, hidden fabric with its own list of locations,
// its members. The fabric that clients address is the region's parent, and keeps the rows without such a restriction.
package regional

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
)

// Ref names a region. Fabric is its parent.
type Ref struct{ Tenant, Fabric, Region string }

// Info is a region as this location knows it.
type Info struct {
	region.Region
	Member bool // this location holds the region
	// Creations tells the region from dropped ones of its name. It has several ids after concurrent creations.
	Creations []string
	// RecreatedMs is 0, or a time by which the region had replaced a dropped one.
	RecreatedMs int64
}

// Inbound is a call that has arrived at a member.
type Inbound struct {
	Ref
	Fabric   *fabric.Fabric // the region's own fabric
	From     string         // the calling location
	Outsider bool           // the calling location is not a member of the region
	Body     []byte
}

// Handler answers the calls of one method.
type Handler func(context.Context, Inbound) ([]byte, error)

// Directory gives the API access to regions: it lists them, opens local copies and makes RPCs to their members.
type Directory interface {
	// List returns the regions of a fabric sorted by name, or nil. It does not allocate, and the result must not be changed.
	// An error is retryable, and means that the result may lack regions.
	List(tenant, fabric string) ([]Info, error)
	// URLs returns the addresses of a region's members, the nearest first.
	URLs(Ref) []string
	// Open returns the local copy of a region, with the collection definitions of the parent's local copy. It may be a read replica.
	// Open fails if another replica set of this location serves the region.
	Open(context.Context, Ref) (*fabric.Fabric, error)
	// Call runs a handler at the nearest reachable member, which may be this location. A call whose outcome is unknown is not repeated.
	Call(ctx context.Context, ref Ref, method string, body []byte) ([]byte, error)
	// CallAt runs a handler at one member. It is Call if the location is empty.
	CallAt(ctx context.Context, location string, ref Ref, method string, body []byte) ([]byte, error)
	// Handle registers the handler of a method.
	Handle(method string, h Handler)
}

// SetDirectory is implemented by the Directory of a location that can have several replica sets.
type SetDirectory interface {
	// SetURL returns the address of the set that serves a region of this location, or "" if the sets have no addresses of their own.
	SetURL(Ref) string
}
