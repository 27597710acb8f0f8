package node

import (
	"cmp"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
)

// holdersOf returns a function that lists the locations that hold a fabric, each with its round-trip time from here. The fabric
// need not be at this location.
func holdersOf(n *Node) func(tenant, name string) ([]api.Near, error) {
	return func(tenant, name string) ([]api.Near, error) { return holders(n, tenant, name) }
}

func holders(n *Node, tenant, name string) ([]api.Near, error) {
	var list []api.Location
	if h, err := n.find(tenant, name); err == nil {
		list = n.locationsOf(h)
	} else {
		l, err := n.regions.reader().ByName(registry.FabricName{Tenant: tenant, Name: name}) // the fabric's newest entry in the directory of all fabrics
		if err != nil {
			return nil, err
		}
		if !l.Lives() {
			return nil, api.Fail(api.FabricNotFound, "fabric %q is at no location", name)
		}
		list = listedLocations(n, l)
	}
	here := mesh.Place{ID: n.cfg.Location.Name, Latitude: n.cfg.Location.Latitude, Longitude: n.cfg.Location.Longitude}
	endpoints := n.regions.endpointsOf(registry.FabricName{Tenant: tenant, Name: name})
	out := make([]api.Near, len(list))
	for i, l := range list {
		out[i].Location = l
		if l.Local {
			continue
		}
		links := n.transport.Links()
		trip := cmp.Or(links.Link(n.cfg.endpoint(), endpoints.At(l.Name).Name).RoundTrip, links.Link(here.ID, l.Name).RoundTrip)
		if trip == 0 { // not measured yet
			trip = mesh.RoundTrip(here, mesh.Place{ID: l.Name, Latitude: l.Latitude, Longitude: l.Longitude})
		}
		out[i].Milliseconds = ms(trip)
	}
	return out, nil
}
