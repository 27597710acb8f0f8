package call

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
)

// Ref names a region, or without Region its parent. Fabric is the parent.
type Ref struct{ Tenant, Fabric, Region string }

// FabricName returns the name of the region's own fabric, or without a region that of the parent.
func (r Ref) FabricName() string {
	if r.Region == "" {
		return r.Fabric
	}
	return region.FabricName(r.Fabric, r.Region)
}

// Info is a region as this location knows it.
type Info struct {
	region.Region
	Member bool // this location holds the region
	// Creations tells the region from dropped ones of its name. It has several ids after concurrent creations.
	Creations []string
	// RecreatedMs is 0, or a time by which the region had replaced a dropped one.
	RecreatedMs int64
}

// Inbound is a call that has arrived.
type Inbound struct {
	Ref
	Fabric   *fabric.Fabric // the scope's own fabric; nil for the targets Machine and Location
	From     string         // the calling location, as its certificate names it
	Local    bool           // the calling location is this one
	Outsider bool           // the calling location is not a member of the region
	Body     []byte         // nil once it is decoded

	// Info is the region as of the check of the policy. It is zero unless the target is Region.
	Info Info
	// Leaves says that the reply passes through a location outside the region: the calling one, one behind it, or this one.
	Leaves bool
}

// MayShow reports whether the region's policy lets the reply have some data.
func (in *Inbound) MayShow(data region.Data) bool { return !in.Leaves || in.Info.Releases(data) }

// Handler is the form in which a Registry sees a handler.
type Handler func(context.Context, Inbound) ([]byte, error)

// Endpoint is a declared call with its handler. Only Call.Handle and HandleAs make one.
type Endpoint struct {
	declaration Declaration
	serve       Handler
}

// Declaration returns what the call declares.
func (e Endpoint) Declaration() Declaration { return e.declaration }

// Serve checks a call against its declaration, and answers it.
func (e Endpoint) Serve(ctx context.Context, in Inbound) ([]byte, error) { return e.serve(ctx, in) }

// Regions is a location's own copy of the definitions of regions.
type Regions interface {
	// List returns the regions of a fabric sorted by name, or nil. It does not allocate, and the result must not be changed.
	// An error is retryable, and means that the result may lack regions.
	List(tenant, fabric string) ([]Info, error)
	// URLs returns the addresses of a region's members, the nearest first.
	URLs(Ref) []string
}

// Registry is the receiving side of a location.
type Registry interface {
	Regions
	// Register passes the calls of a method to an endpoint.
	Register(Endpoint)
}

// Transport is the sending side of a location.
type Transport interface {
	// CallAt carries a call to one member, or for an empty location to the nearest that it can reach, which may be this one.
	CallAt(ctx context.Context, location string, ref Ref, method string, body []byte) ([]byte, error)
}

// Declined is the error of a call that has certainly not run, so another member may be asked.
type Declined string

func (d Declined) Error() string { return string(d) }

// ErrNotMember declines a call at a location that has left the region.
const ErrNotMember = Declined("is no longer a member")
