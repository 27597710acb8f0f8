package node

import (
	"github.com/selvedge-db/selvedge/compute/presence"
	"github.com/selvedge-db/selvedge/mesh"
)

// A room is a presence channel: a group of connected clients that see each other. Room frames share the queue of replication's
// control frames, but use a prefixed fabric id. A version without rooms has no fabric with that id and ignores them.
const (
	roomsPrefix           = "rooms/"
	maxQueuedControlBytes = 1 << 20 // room frames are refused above this backlog, which leaves the rest of the queue to replication
)

// roomsOf returns a function that finds the presence rooms of a fabric.
func roomsOf(n *Node) func(tenant, name string) (*presence.Rooms, error) {
	return func(tenant, name string) (*presence.Rooms, error) {
		h, err := n.find(tenant, name)
		if err != nil {
			return nil, err
		}
		return h.rooms.Load(), nil
	}
}

func (h *hosted) sendRoomFrame(to string, frame []byte) error {
	return h.sendBehind(to, mesh.Frame{Fabric: roomsPrefix + h.reg.ID, Class: mesh.Control, Payload: frame}, maxQueuedControlBytes)
}

// heardOfRooms delivers a peer's presence frame to the fabric's rooms, on whichever machine runs the fabric.
func (h *hosted) heardOfRooms(peer string, frame []byte) {
	if h.remote != nil {
		h.remote.relay(meshEvent{kind: roomFrame, peer: peer, payload: frame})
		return
	}
	if err := h.rooms.Load().Receive(peer, frame); err != nil {
		h.node.log.Warn("cannot decode a room frame", "fabric", h.reg.ID, "peer", peer, "error", err)
	}
}

// reachRooms tells the rooms which locations can be reached and take part in the fabric. The caller holds h.mu.
func (h *hosted) reachRooms() {
	rooms := h.rooms.Load()
	if rooms == nil { // replication starts first
		return
	}
	reachable := make(map[string]bool, len(h.told))
	for peer := range h.told { // the peers that were reported to replication as up
		if h.takesPart(peer) {
			reachable[peer] = true
		}
	}
	rooms.SetPeers(reachable)
}
