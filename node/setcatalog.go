package node

import (
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/value"
)

// This file reads what the directory says of replica sets. Followers and single machines need that too.

// setDirectory implements sets.Directory.
type setDirectory struct{ d *regionDirectory }

func (s setDirectory) Catalog() *sets.Catalog           { return s.d.setCatalog() }
func (s setDirectory) Invalidate()                      { s.d.version.Add(1) }
func (s setDirectory) System() *fabric.Fabric           { return s.d.system.Load().fabric }
func (s setDirectory) HasData() bool                    { return s.d.hasSystemData() }
func (s setDirectory) Tenant() string                   { return s.d.node.tenant }
func (s setDirectory) Floor() uint32                    { return s.d.node.floorLevel() }
func (s setDirectory) HasParent(l listing.Listing) bool { return s.d.hasParent(l) }

func (s setDirectory) Regions(tenant, parent string) ([]regional.Info, error) {
	return s.d.List(tenant, parent)
}

// setCatalog returns the current state of the directory, or the last one that could be read.
func (d *regionDirectory) setCatalog() *sets.Catalog {
	if d.node.shared.sets != nil {
		d.catalog()
	}
	return d.node.shared.sets.Get()
}

// updateSetCatalog is part of each rebuild of the regionCatalog.
func (d *regionDirectory) updateSetCatalog(latest map[registry.FabricName]listing.Listing) {
	n := d.node
	if n.shared.sets == nil {
		return
	}
	records, err := sets.Read(d.system.Load().fabric, n.cfg.Location.Name)
	if err != nil {
		return
	}
	if !n.sets.IsFurther() && n.shared.follower == nil && sets.AreOfPredecessor(n.registry, records) {
		records = nil
	}
	n.shared.sets.Store(sets.NewCatalog(n.cfg.Location.Name, records, latest))
	for name := range records {
		if owned := n.shared.owned; owned != nil {
			owned.Machine.Sets().IsUp(name) // begins to poll it
		}
	}
}

// otherSet implements machineroute.Config.OtherSet.
func (n *Node) otherSet(f machineroute.Fabric) string {
	name, own := registry.FabricName{Tenant: f.Tenant, Name: f.Name}, n.cfg.Machine.setName()
	if n.sets != nil {
		return n.sets.OtherSet(name)
	}
	catalog := n.regions.setCatalog()
	if len(catalog.Sets) == 0 && own == registry.FirstSet {
		return ""
	}
	h, listed := n.named(name), catalog.Listed(name)
	if runsHere := h != nil && !h.passive.Load() && h.remote == nil; runsHere || listed.Set == own {
		return ""
	}
	return listed.Set
}

// isInOtherSet reports whether a listed scope belongs at this location, and another set serves it.
func (n *Node) isInOtherSet(l listing.Listing) bool {
	return l.Locations[n.cfg.Location.Name] && n.routes.OtherSet(sets.ScopeOfListing(l).Route()) != ""
}

// addFabricsOfOtherSets completes a list of this set's fabrics.
func (n *Node) addFabricsOfOtherSets(list []api.FabricInfo, tenant string) []api.FabricInfo {
	catalog, has := n.regions.setCatalog(), map[string]bool{}
	if len(catalog.Sets) == 0 {
		return list
	}
	for _, f := range list {
		has[f.Name] = true
	}
	if system := n.fabricByID(registry.SystemID); system.reg.Tenant == tenant && !has[registry.SystemID] {
		list = append(list, system.info(n.systemListing(tenant)))
	}
	for name, l := range catalog.Listings {
		if l.Tenant != tenant || l.IsRegion() || has[l.Name] || !l.Locations[catalog.Location] {
			continue
		}
		if !n.isInOtherSet(l) && n.named(name) == nil { // it may have moved here since the list was made
			continue
		}
		list = append(list, api.FabricInfo{Tenant: tenant, Name: l.Name, Metadata: l.Metadata, Everywhere: l.Everywhere || l.Name == registry.SystemID,
			Locations: slices.Sorted(maps.Keys(l.Locations)), Regions: n.regions.fabricNames(name)})
	}
	return list
}

// setAddresses implements machine.Config.SetAddresses.
func (h *machineHost) setAddresses(set string) []string {
	addresses := strings.Fields(h.shared.sets.Get().Sets[set].Peers)
	if set == registry.FirstSet {
		addresses = append(addresses, h.cfg.Machine.FirstSet...)
		slices.Sort(addresses)
	}
	return slices.Compact(addresses)
}

// SetURL implements regional.SetDirectory.
func (d *regionDirectory) SetURL(ref regional.Ref) string {
	records := d.setCatalog().Sets
	address := records[d.node.ServingSet(ref.Tenant, ref.FabricName())].URL
	if u, err := url.Parse(address); err != nil || u.Hostname() == "" || net.ParseIP(u.Hostname()).IsUnspecified() {
		return ""
	}
	for _, other := range records {
		if other.URL != address {
			return address
		}
	}
	return ""
}

// endpointAddresses returns the mesh addresses of all sets of the planet.
func (d *regionDirectory) endpointAddresses() map[string]string {
	return d.peerSets.Addresses(setDirectory{d}, func(doc value.Value) { d.node.meshNet.updateAlternates(placeOf(doc)) })
}

func (d *regionDirectory) endpointsOf(scope registry.FabricName) sets.Endpoints {
	if scope.Name == registry.SystemID {
		return sets.Endpoints{}
	}
	addresses := d.endpointAddresses()
	if len(addresses) == 0 {
		return sets.Endpoints{}
	}
	return sets.Endpoints{Listing: d.catalog().latest[scope], Addresses: addresses}
}

// servingPeer replaces a location by the set that serves a scope there.
func (d *regionDirectory) servingPeer(scope registry.FabricName, location mesh.Peer) mesh.Peer {
	endpoints := d.endpointsOf(scope)
	if name := endpoints.At(location.Name).Name; name != location.Name {
		return mesh.Peer{Name: name, Address: d.node.address(name, endpoints.Addresses[name])}
	}
	return location
}

// wantedEndpoints returns the sets that the scope needs a link to.
func (h *hosted) wantedEndpoints() (names []string) {
	n, locations := h.node, h.neighbours()
	endpoints := n.regions.endpointsOf(h.reg.FabricName())
	if endpoints.Addresses == nil {
		return locations
	}
	if listed := endpoints.Listing.Locations; len(listed) <= n.shared.plans.Mesh() { // concurrent founders are not in each other's member tables yet
		locations = slices.AppendSeq(slices.Clone(locations), maps.Keys(listed))
	}
	for _, location := range locations {
		if location != n.cfg.Location.Name {
			names = append(names, endpoints.At(location).Name)
			if endpoint := h.tenure.Endpoint(location); endpoint != "" {
				names = append(names, endpoint)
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
