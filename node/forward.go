package node

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/forwarding"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/mesh"
)

// While a fabric is copied to this location, other locations answer the requests for it: see package forwarding. The system fabric is the
// exception, because without it nobody can be authenticated.

// startForwarding is called when a copy of the fabric begins, before replication starts.
func (h *hosted) startForwarding() {
	n := h.node
	system := n.fabricByID(systemID)
	if h.reg.ID == systemID || system == nil {
		return
	}
	if f := h.forwarder.Load(); f != nil {
		f.Restart()
		return
	}
	h.forwarder.Store(forwarding.New(forwarding.Config{ID: h.reg.ID, Fabric: h.fabric, System: system.fabric, Clock: n.env.Clock,
		Holders: func() []mesh.Peer { return h.nearestHolders(system.fabric) },
		Call: func(ctx context.Context, to mesh.Peer, body []byte) ([]byte, error) {
			return n.transport.CallKept(ctx, to, forwarding.Method, body)
		},
		Go: func(work func(context.Context)) {
			if n.ctx.Err() == nil {
				n.go_(work)
			}
		}}))
	n.copied.Store(fabricName{h.reg.Tenant, h.reg.Name}, h)
}

// forwardersOf finds the forwarder of a fabric, nil when the fabric needs none. It is called for every request.
func forwardersOf(n *Node) func(tenant, name string) *forwarding.Forwarder {
	return func(tenant, name string) *forwarding.Forwarder {
		entry, _ := n.copied.Load(fabricName{tenant, name})
		h, copied := entry.(*hosted)
		if !copied || h.forwarder.Load().Idle() {
			return nil
		}
		if found, _ := n.find(tenant, name); found != h { // an earlier fabric of that name is still here
			return nil
		}
		return h.forwarder.Load()
	}
}

// nearestHolders lists the fabric's other locations that are up and not known to be copying it, the nearest first.
func (h *hosted) nearestHolders(system *fabric.Fabric) (out []mesh.Peer) {
	n := h.node
	near, _ := holders(n, h.reg.Tenant, h.reg.Name) // none when the fabric was dropped
	slices.SortStableFunc(near, func(a, b api.Near) int { return cmp.Compare(a.Milliseconds, b.Milliseconds) })
	_, members := system.Known()
	for _, l := range near {
		if m, ok := members.ByName(l.Name); ok && l.State == "up" && !l.Local && !l.Copying {
			out = append(out, mesh.Peer{Name: l.Name, Address: n.addressOf(m)})
		}
	}
	return out
}

// holderOf is this location as it answers requests that others forward.
func holderOf(n *Node) forwarding.Holder {
	return forwarding.Holder{Serve: n.web.server.ServeForwarded, Find: func(id string) (held, system *fabric.Fabric) {
		h := n.fabricByID(id)
		if h == nil || !n.started.Load() || h.copying() {
			return nil, nil
		}
		if found, _ := n.find(h.reg.Tenant, h.reg.Name); found != h {
			return nil, nil
		}
		return h.fabric, n.fabricByID(systemID).fabric
	}}
}

// copying says that this location cannot serve the fabric from its own copy yet.
func (h *hosted) copying() bool { return !h.fabric.Here() || !h.forwarder.Load().Local() }

// maxAnnounced bounds the fabrics that the directory lists as being copied to one location.
const maxAnnounced = 64

// copiesUnderWay is what the directory says of the fabrics that are being copied here: their ids, with spaces between them. Locations of
// one process ask each other instead.
func copiesUnderWay(n *Node) string {
	var ids []string
	for _, h := range n.all() {
		if h.registered.Load().Joining && n.shared.node == nil {
			ids = append(ids, h.reg.ID)
		}
	}
	slices.Sort(ids)
	return strings.Join(ids[:min(len(ids), maxAnnounced)], " ")
}

// markCopying notes which of a fabric's locations have no complete copy. The directory says so within seconds, and a link at once.
func markCopying(n *Node, id string, places map[string]place, list []api.Location) []api.Location {
	linked := map[string]bool{}
	if h := n.fabricByID(id); h != nil {
		for _, p := range h.runner().Status().Peers {
			if p.Connected && (id != systemID || places[p.Name].URL == "") { // a location has the system fabric when it announces itself
				linked[p.Name] = p.Joining
			}
		}
	}
	for i := range list {
		l := &list[i]
		copying, known := linked[l.Name]
		if local := n.inProcess(l.Name); local != nil {
			there := local.fabricByID(id)
			copying = there == nil || there.copying()
		} else if !known {
			copying = slices.Contains(strings.Fields(places[l.Name].Copying), id)
		}
		l.Copying = copying && l.State == "up"
	}
	return list
}

// listedLocations are the locations of a fabric by the directory, for a fabric whose table of members is not here.
func listedLocations(n *Node, l listing.Listing) []api.Location {
	return markCopying(n, l.ID, n.places(), slices.DeleteFunc(n.AllLocations(), func(at api.Location) bool { return !l.Locations[at.Name] }))
}
