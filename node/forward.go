package node

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
)

// A location that is added to a fabric accepts requests before it has copied the data, and forwards them to locations that have it
// (holders); see package locationroute. Requests to the system fabric are not forwarded, because authentication needs a local copy of it.
// That fabric also stores the directory: the replicated catalogue of all locations, and of the fabrics that each should hold.

// startForwarding sets up forwarding for the open fabric h. It is called when a copy of the fabric begins, before replication starts.
func (h *hosted) startForwarding() {
	n := h.node
	system := n.fabricByID(registry.SystemID)
	if h.reg.ID == registry.SystemID || system == nil {
		return
	}
	// A location can have several machines. A new catalog version makes the others look the fabric up again, and learn that they cannot serve it.
	defer n.catalog.Add(1)
	if f := h.forwarder.Load(); f != nil {
		f.Restart()
		return
	}
	var router *locationroute.Router
	if ref := h.reg.Ref(); ref.Region != "" {
		router = n.regions.routers.Of(ref)
	}
	h.forwarder.Store(locationroute.New(locationroute.Config{ID: h.reg.ID, Fabric: h.fabric, System: system.fabric, Clock: n.env.Clock,
		Router: router, HasLeft: h.hasLeft,
		Holders: func() []mesh.Peer { return h.nearestHolders(system.fabric) },
		Call: func(ctx context.Context, to mesh.Peer, body []byte) ([]byte, error) {
			if to.Address == "" {
				_, planet := system.fabric.Known()
				m, exists := planet.ByName(to.Name)
				if !exists {
					return nil, mesh.ErrUnsent
				}
				to.Address = n.addressOf(m)
			}
			return n.transport.CallPooled(ctx, n.regions.servingPeer(h.reg.FabricName(), to), locationroute.Method, body)
		},
		Go: func(work func(context.Context)) {
			if n.ctx.Err() == nil {
				n.go_(work)
			}
		}}))
	n.copied.Store(registry.FabricName{Tenant: h.reg.Tenant, Name: h.reg.Name}, h)
}

// forwardersOf returns the lookup of a fabric's forwarder, which is nil if the fabric needs none. The lookup runs on every request, so
// it first checks the set of fabrics that startForwarding has recorded.
func forwardersOf(n *Node) func(tenant, name string) *locationroute.Forwarder {
	return func(tenant, name string) *locationroute.Forwarder {
		entry, _ := n.copied.Load(registry.FabricName{Tenant: tenant, Name: name})
		h, copied := entry.(*hosted)
		if !copied || h.forwarder.Load().Idle() {
			return nil
		}
		if found, _ := n.find(tenant, name); found != h { // the name belongs to another fabric that is also here
			return nil
		}
		return h.forwarder.Load()
	}
}

// nearestHolders lists the fabric's other locations that are up and not known to be copying it, the nearest first.
func (h *hosted) nearestHolders(system *fabric.Fabric) (out []mesh.Peer) {
	n := h.node
	candidates, _ := holders(n, h.reg.Tenant, h.reg.Name) // none when the fabric was dropped
	slices.SortStableFunc(candidates, func(a, b api.Near) int { return cmp.Compare(a.Milliseconds, b.Milliseconds) })
	_, members := system.Known()
	for _, l := range candidates {
		if m, ok := members.ByName(l.Name); ok && l.State == "up" && !l.Local && !l.Copying {
			out = append(out, mesh.Peer{Name: l.Name, Address: n.addressOf(m)})
		}
	}
	return out
}

// forwardedHandler returns the handler of requests that other locations forward here.
func forwardedHandler(n *Node) locationroute.Holder {
	serve := func(ctx context.Context, r *locationroute.Request) *locationroute.Reply {
		if r.Command != nil {
			return n.web.backend.ReceiveForCopy(ctx, r)
		}
		return n.web.server.ServeForwarded(ctx, r)
	}
	return locationroute.Holder{Serve: serve, Find: func(id string) (replica, system *fabric.Fabric) {
		h := n.fabricByID(id)
		if h == nil || h.passive.Load() || !n.started.Load() || h.isCopying() || h.isOldCopy() {
			return nil, nil
		}
		if found, _ := n.find(h.reg.Tenant, h.reg.Name); found != h {
			return nil, nil
		}
		return h.fabric, n.fabricByID(registry.SystemID).fabric
	}}
}

// isCopying reports whether this location cannot serve the fabric from its own copy yet.
func (h *hosted) isCopying() bool { return !h.fabric.Here() || !h.forwarder.Load().Local() }

// maxAnnouncedCopies bounds the fabrics that the directory lists as being copied to one location.
const maxAnnouncedCopies = 64

// copiesUnderWay returns the space-separated ids of the fabrics being copied here, which this location announces in the
// directory. It is empty for locations that share a process, because they inspect each other directly.
func copiesUnderWay(n *Node) string {
	var ids []string
	for _, h := range n.all() {
		if h.registered.Load().Joining && n.shared.node == nil {
			ids = append(ids, h.reg.ID)
		}
	}
	slices.Sort(ids)
	return strings.Join(ids[:min(len(ids), maxAnnouncedCopies)], " ")
}

// markCopying flags the locations in list that are up but have no complete copy of a fabric. A location in this process is inspected
// directly. For another, the replication link to it decides, because the directory lags by seconds. Without a link, its announcement in
// the directory (in places) decides.
func markCopying(n *Node, id string, endpointAt func(location string) string, places map[string]place, list []api.Location) []api.Location {
	linked := map[string]bool{}
	if h := n.fabricByID(id); h != nil {
		for _, p := range h.runner().Status().Peers {
			if p.Connected && (id != registry.SystemID || places[p.Name].URL == "") { // a location that has announced its URL already has the system fabric
				linked[p.Name] = p.Joining
			}
		}
	}
	for i := range list {
		l := &list[i]
		copying, known := linked[l.Name]
		endpoint := endpointAt(l.Name)
		if local := n.ownerInProcess(endpoint); local != nil {
			replica := local.fabricByID(id)
			copying = replica == nil || replica.isCopying()
		} else if !known {
			copying = slices.Contains(strings.Fields(places[endpoint].Copying), id)
		}
		l.Copying = copying && l.State == "up"
	}
	return list
}

// listedLocations returns a fabric's locations from its directory entry l. It is for fabrics whose own membership list is not stored here.
func listedLocations(n *Node, l listing.Listing) []api.Location {
	list := slices.DeleteFunc(n.AllLocations(), func(at api.Location) bool { return !l.Locations[at.Name] })
	endpoints := n.regions.endpointsOf(registry.FabricName{Tenant: l.Tenant, Name: l.Name})
	endpointAt := func(location string) string { return endpoints.At(location).Name }
	if endpoints.Addresses != nil {
		peers := n.streams.Peers()
		for i := range list {
			if at := &list[i]; at.State != "evicting" {
				at.State = cmp.Or(streamState(peers, endpointAt(at.Name)), at.State)
			}
		}
	}
	return markCopying(n, l.ID, endpointAt, n.places(), list)
}
