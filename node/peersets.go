package node

import (
	"maps"
	"slices"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
)

// This file reads from the directory which replica set of another location serves a scope. Every location needs that, also one of a
// single machine. An endpoint is the name of a set in the mesh.

// peerSets caches the records of all replica sets of the planet.
type peerSets struct {
	version atomic.Uint64 // grows with each change of the locations' records
	cached  atomic.Pointer[peerSetRecords]
}

type peerSetRecords struct {
	version   uint64
	addresses map[string]string // by mesh.Endpoint
}

// exist reports whether the last reading has found any set.
func (p *peerSets) exist() bool {
	c := p.cached.Load()
	return c != nil && len(c.addresses) > 0
}

// endpointAddresses returns the mesh addresses of all sets. It is empty while no location has a second one.
func (d *regionDirectory) endpointAddresses() map[string]string {
	last, version := d.peerSets.cached.Load(), d.peerSets.version.Load()
	if (last == nil || last.version != version) && d.hasSystemData() {
		addresses := map[string]string{}
		v := d.system.Load().fabric.View()
		defer func() { _ = v.Close() }()
		err := v.Each(directory.LocationsCollection, "", false, func(entry fabric.Document) bool {
			if mesh.LocationOf(entry.Key) == entry.Key {
				return true
			}
			if doc, err := directory.DecodeEntry(entry); err == nil { // an unreadable set counts as not yet announced
				p := placeOf(doc)
				addresses[p.Name] = p.Address
				d.node.meshNet.updateAlternates(p)
			}
			return true
		})
		if err == nil {
			last = &peerSetRecords{version, addresses}
			d.peerSets.cached.Store(last)
		}
	}
	if last == nil {
		return nil
	}
	return last.addresses
}

// scopeEndpoints is what the directory says of one scope. It is zero on a planet without sets.
type scopeEndpoints struct {
	listing   listing.Listing
	addresses map[string]string
}

// listedEndpoint is the set that the directory names for a scope at one location.
type listedEndpoint struct {
	name  string
	epoch uint64
}

func (d *regionDirectory) endpointsOf(scope registry.FabricName) scopeEndpoints {
	if scope.Name == registry.SystemID {
		return scopeEndpoints{}
	}
	addresses := d.endpointAddresses()
	if len(addresses) == 0 {
		return scopeEndpoints{}
	}
	return scopeEndpoints{d.catalog().latest[scope], addresses}
}

func (e *scopeEndpoints) at(location string) listedEndpoint {
	if e.addresses == nil {
		return listedEndpoint{name: location}
	}
	a := e.listing.AssignmentAt(location)
	if _, exists := e.addresses[mesh.Endpoint(location, a.Set)]; !exists {
		a.Set = registry.FirstSet
	}
	return listedEndpoint{registry.EndpointOf(location, a.Set), a.Epoch}
}

// servingPeer replaces a location by the set that serves a scope there.
func (d *regionDirectory) servingPeer(scope registry.FabricName, location mesh.Peer) mesh.Peer {
	endpoints := d.endpointsOf(scope)
	if name := endpoints.at(location.Name).name; name != location.Name {
		return mesh.Peer{Name: name, Address: d.node.address(name, endpoints.addresses[name])}
	}
	return location
}

// wantedEndpoints returns the sets that the scope needs a link to.
func (h *hosted) wantedEndpoints() (names []string) {
	n, locations := h.node, h.neighbours()
	endpoints := n.regions.endpointsOf(h.reg.FabricName())
	if endpoints.addresses == nil {
		return locations
	}
	if listed := endpoints.listing.Locations; len(listed) <= n.shared.plans.Mesh() { // concurrent founders are not in each other's member tables yet
		locations = slices.AppendSeq(slices.Clone(locations), maps.Keys(listed))
	}
	for _, location := range locations {
		if location != n.cfg.Location.Name {
			names = append(names, endpoints.at(location).name)
			if s := h.tenure.find(location); s != nil {
				names = append(names, s.target.Load().endpoint)
			}
		}
	}
	return names
}

// addWantedSets adds the addresses of the further sets that this one needs a link to.
func addWantedSets(n *Node, known map[string]string) {
	for _, h := range n.all() {
		if h.reg.Name == registry.SystemID {
			continue
		}
		addresses := n.regions.endpointAddresses()
		if len(addresses) == 0 {
			return
		}
		for _, name := range h.wantedEndpoints() {
			if address, isSet := addresses[name]; isSet {
				known[name] = address
			}
		}
	}
}
