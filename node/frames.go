package node

import (
	"math"
	"strings"

	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/mesh"
)

// This file passes the frames of a fabric between its replication and the transport, through its sets.Tenure.

// beginTenure runs before the scope is registered. A scope that only changes its machine continues its tenure.
func (h *hosted) beginTenure() {
	n := h.node
	h.tenure = sets.NewTenure(h.reg.ID, 0)
	switch old := n.fabricByID(h.reg.ID); {
	case h.reg.Name == registry.SystemID || h.passive.Load():
	case n.shared.follower != nil:
		h.tenure = sets.NewTenure(h.reg.ID, n.memories.forFabric(h.reg.ID).tenure.Load())
	case n.sets == nil:
	case old != nil && !old.passive.Load():
		h.tenure = old.tenure
	case n.sets.HasTenures() || n.regions.endpointAddresses()[mesh.Endpoint(n.cfg.Location.Name, n.sets.Name())] != "" || n.sets.IsFurther():
		h.tenure = n.sets.BeginTenure(h.reg)
	}
}

// current returns the instance that has replaced h in a move between machines, or h.
func (h *hosted) current() *hosted {
	if h.node.delegator != nil {
		if now := h.node.fabricByID(h.reg.ID); now != nil && now.tenure == h.tenure {
			return now
		}
	}
	return h
}

// endpointAt returns the set that serves the scope at a location, as far as this one knows.
func (h *hosted) endpointAt(location string) string {
	if h.reg.Name == registry.SystemID {
		return location
	}
	if location == h.node.cfg.Location.Name && !h.passive.Load() {
		return h.node.cfg.endpoint()
	}
	if endpoint := h.tenure.Endpoint(location); endpoint != "" {
		return endpoint
	}
	endpoints := h.node.regions.endpointsOf(h.reg.FabricName())
	return endpoints.At(location).Name
}

// send passes a frame of replication to the set that serves the scope at another location.
func (h *hosted) send(location string, f mesh.Frame) error {
	if h.node.shared.follower != nil {
		return h.node.streams.Send(location, f)
	}
	return h.sendBehind(location, f, math.MaxInt)
}

// sendBehind fails if more than waiting bytes are queued. The frames of a follower get their tags from the owner.
func (h *hosted) sendBehind(location string, f mesh.Frame, waiting int) error {
	if h.node.shared.follower != nil {
		return h.node.streams.SendBehind(location, f, waiting)
	}
	endpoint, tagged := h.tenure.Target(location)
	f.Fabric = strings.TrimSuffix(f.Fabric, h.reg.ID) + tagged
	return h.node.streams.SendBehind(endpoint, f, waiting)
}

// notePeer begins a session if a peer is up and serves the fabric.
func (h *hosted) notePeer(endpoints *sets.Endpoints, peer string, isUp bool) {
	h.tenure.NotePeer(frameReceiver{h}, endpoints, peer, isUp)
}

// lose ends the session that used the stream to a peer, and reports whether there was one.
func (h *hosted) lose(peer string) bool {
	if h.tenure.Endpoint(mesh.LocationOf(peer)) == "" {
		h.down(peer)
		return false
	}
	return h.tenure.Lose(frameReceiver{h}, peer)
}

// frameReceiver implements sets.Receiver.
type frameReceiver struct{ h *hosted }

func (r frameReceiver) Reachable(location string) { r.h.up(location, false) }
func (r frameReceiver) Heard(location string)     { r.h.current().up(location, true) }

func (r frameReceiver) Members() member.Table {
	_, members := r.h.fabric.Known()
	return members
}

func (r frameReceiver) Reset(location string) {
	r.h.node.memories.down(r.h.reg.ID, location)
	r.h.current().down(location)
}

func (r frameReceiver) SendTag(location string) {
	_ = r.h.send(location, mesh.Frame{Fabric: r.h.reg.ID}) // the sender's next frame repeats this if it is lost
}

func (r frameReceiver) Deliver(location string, frame mesh.Frame) {
	n, h := r.h.node, r.h
	if n.delegator != nil && h.reg.Name != registry.SystemID {
		n.memories.record(h, location, frame)
		h = h.current() // a move may have replayed the memory just before
	}
	if strings.HasPrefix(frame.Fabric, roomsPrefix) {
		h.heardOfRooms(location, frame.Payload)
		return
	}
	h.up(location, true)
	h.runner().Frame(location, frame.Payload)
}
