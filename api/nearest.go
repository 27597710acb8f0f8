package api

import (
	"cmp"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/mesh"
)

// Near is a location that holds a fabric, and how far away it is.
type Near struct {
	Location
	Milliseconds float64 // round trip: as this location measures it, or estimated from the caller's point
}

// rank puts locations that are still copying the fabric, and so forward requests, behind those that answer them.
func (n *Near) rank() int {
	if n.Copying {
		return 1
	}
	return 0
}

// Point is where a caller is, in degrees.
type Point struct{ Latitude, Longitude float64 }

// Nearest lists the reachable locations that hold a fabric of the caller,
// ordered by their distance to a point or, if that is nil, to this location.
// Locations that are still copying the fabric come last. The fabric need not be
// at this location, and any right in it suffices.
func Nearest(s *Service, c *Call, fabric string, to *Point) ([]Near, error) {
	fabric = cmp.Or(fabric, SystemFabric)
	rights, err := s.access.Rights(c.Identity, fabric)
	if err != nil {
		return nil, AsError(err)
	}
	if fabric != SystemFabric && rights.Nothing() {
		return nil, NoFabric(fabric)
	}
	list, err := s.holders(c.Tenant, fabric) // the locations that store the fabric
	if err != nil {
		return nil, AsError(err)
	}
	list = slices.DeleteFunc(list, func(n Near) bool { return n.State != "up" })
	if to != nil {
		point := mesh.Place{Latitude: to.Latitude, Longitude: to.Longitude}
		for i := range list {
			place := mesh.Place{ID: list[i].Name, Latitude: list[i].Latitude, Longitude: list[i].Longitude}
			list[i].Milliseconds = float64(mesh.RoundTrip(point, place)) / float64(time.Millisecond)
		}
	}
	slices.SortStableFunc(list, func(a, b Near) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(a.Milliseconds, b.Milliseconds))
	})
	return list, nil
}
