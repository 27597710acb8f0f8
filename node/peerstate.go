package node

import (
	"slices"

	"github.com/selvedge-db/selvedge/mesh"
)

// This file describes other locations to users, who see locations and never their replica sets.

// inProcessAt returns the scope as a location of this process serves it, or nil.
func (h *hosted) inProcessAt(location string) *hosted {
	if location == h.node.cfg.Location.Name {
		return h
	}
	if other := h.node.ownerInProcess(h.endpointAt(location)); other != nil {
		return other.fabricByID(h.reg.ID)
	}
	return nil
}

// allInProcess returns the scope at each location of this process that has it.
func (h *hosted) allInProcess() (all []*hosted) {
	if h.node.shared.nodes == nil {
		return []*hosted{h}
	}
	for _, first := range h.node.shared.nodes() {
		if other := h.inProcessAt(first.cfg.Location.Name); other != nil {
			all = append(all, other)
		}
	}
	return all
}

// ownerInProcess is inProcess for a replica set.
func (n *Node) ownerInProcess(endpoint string) *Node {
	if endpoint == n.cfg.endpoint() {
		return n
	}
	if n.shared.node == nil {
		return nil
	}
	return n.shared.node(endpoint)
}

// linkBetween returns the link that carries the scope's frames from one location to another.
func (h *hosted) linkBetween(from, to string) mesh.Link {
	return h.node.transport.Links().Link(h.endpointAt(from), h.endpointAt(to))
}

// streamState returns "up" or "down" for a further set that this one has or wants a stream to, and otherwise "".
func streamState(peers []mesh.PeerStatus, endpoint string) string {
	switch i := slices.IndexFunc(peers, func(p mesh.PeerStatus) bool { return p.Name == endpoint }); {
	case i < 0 || mesh.LocationOf(endpoint) == endpoint:
		return ""
	case peers[i].State == "up":
		return "up"
	}
	return "down"
}

// isStale reports whether h is a passive copy whose source is down, so that it learns nothing of other locations.
func (h *hosted) isStale() bool {
	return h.remote != nil && h.remote.passive != nil && !h.node.shared.owned.Machine.Sets().IsUp(h.remote.passive.ServingSet())
}

// describePeer names the other end of a stream in events.
func describePeer(endpoint string) string {
	if location := mesh.LocationOf(endpoint); location != endpoint {
		return "set " + endpoint[len(location)+1:] + " of " + location
	}
	return endpoint
}
