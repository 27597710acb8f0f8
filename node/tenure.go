package node

import (
	"math"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/mesh"
)

// Replication and rooms know locations, and the transport knows replica sets. This file translates between them for each scope.

// tenure is the time for which one owner serves a scope. It outlasts moves between the machines of a set. To other locations each
// tenure is a new process, although the stream to them may stay up, so frames name the tenures of both ends in a mesh.Tag.
type tenure struct {
	epoch    uint64   // orders the tenures of different sets
	number   uint64   // orders those of one owner; zero in a location without sets, whose frames need no tag
	sessions sync.Map // the name of a location to its *peerSession
}

// peerSession says which set of another location a scope talks to.
type peerSession struct {
	location string
	target   atomic.Pointer[frameTarget]

	mu     waitlock.Mutex // held while a frame is delivered, so that none of an earlier tenure follows a reset
	epoch  uint64         // of the last frame
	origin clock.Origin   // the incarnation that epoch belongs to
	listed listedEndpoint // when the directory was last read
}

type frameTarget struct {
	endpoint string
	number   uint64 // of the tenure there; zero until it has sent a frame on this stream
	fabric   string // the scope's id with its tag
}

// beginTenure runs before the scope is registered. A scope that only changes its machine continues its tenure.
func (h *hosted) beginTenure() {
	n := h.node
	h.tenure = new(tenure)
	switch old := n.fabricByID(h.reg.ID); {
	case h.reg.Name == registry.SystemID || h.passive.Load():
	case n.shared.follower != nil:
		h.tenure.number = n.memories.forFabric(h.reg.ID).tenure.Load()
	case n.sets == nil:
	case old != nil && !old.passive.Load():
		h.tenure = old.tenure
	case n.sets.tenures.Load() > 0 || n.regions.endpointAddresses()[mesh.Endpoint(n.cfg.Location.Name, n.sets.name)] != "" || n.sets.isFurther():
		h.tenure.epoch, h.tenure.number = n.sets.copies.Copy(h.reg.Number).Status().Epoch, n.sets.tenures.Add(1)
		if listed := n.regions.setCatalog().listed(h.reg.FabricName()); listed.Set == n.sets.name {
			h.tenure.epoch = max(h.tenure.epoch, listed.Epoch)
		}
	}
}

// start returns the tenure's replication.Config.Start. A start number that returns would be taken for a second live process.
func (t *tenure) start(process uint64) uint64 {
	const spread = 0x9e3779b97f4a7c16 // even, so that the result is odd like process, and never zero
	return process + t.number*spread
}

func (t *tenure) find(location string) *peerSession {
	entry, _ := t.sessions.Load(location)
	s, _ := entry.(*peerSession)
	return s
}

func (h *hosted) session(location string) *peerSession {
	if s := h.tenure.find(location); s != nil {
		return s
	}
	s := &peerSession{location: location}
	s.setTarget(h, location, 0)
	entry, _ := h.tenure.sessions.LoadOrStore(location, s)
	return entry.(*peerSession)
}

func (s *peerSession) setTarget(h *hosted, endpoint string, number uint64) {
	tag := mesh.Tag{Epoch: h.tenure.epoch, From: h.tenure.number, To: number}
	s.target.Store(&frameTarget{endpoint, number, tag.AppendTo(h.reg.ID)})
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

// reset ends the session, and directs the next one. The caller holds s.mu.
func (s *peerSession) reset(h *hosted, endpoint string, number uint64) {
	h.node.memories.down(h.reg.ID, s.location)
	h.current().down(s.location)
	s.setTarget(h, endpoint, number)
}

// endpointAt returns the set that serves the scope at a location, as far as this one knows.
func (h *hosted) endpointAt(location string) string {
	if h.reg.Name == registry.SystemID {
		return location
	}
	if location == h.node.cfg.Location.Name && !h.passive.Load() {
		return h.node.cfg.endpoint()
	}
	if s := h.tenure.find(location); s != nil {
		return s.target.Load().endpoint
	}
	endpoints := h.node.regions.endpointsOf(h.reg.FabricName())
	return endpoints.at(location).name
}

// notePeer follows the directory for the location of a peer, and begins a session if the peer is up and serves the scope.
func (h *hosted) notePeer(endpoints *scopeEndpoints, peer string, isUp bool) {
	location := mesh.LocationOf(peer)
	if !endpoints.listing.Locations[location] && h.tenure.find(location) == nil {
		if isUp && peer == location {
			h.up(location, false)
		}
		return
	}
	s := h.session(location)
	s.mu.Lock()
	defer s.mu.Unlock()
	_, members := h.fabric.Known()
	if m, joined := members.ByName(location); joined && m.Origin != s.origin {
		if s.origin != 0 {
			s.epoch = 0 // a new incarnation may not know the moves of the last one
		}
		s.origin = m.Origin
	}
	if listed := endpoints.at(location); listed != s.listed && endpoints.listing.ID == h.reg.ID {
		if s.listed = listed; listed.epoch > s.epoch && listed.name != s.target.Load().endpoint {
			s.reset(h, listed.name, 0)
		}
	}
	if isUp && peer == s.target.Load().endpoint {
		h.up(location, false)
	}
}

// lose ends the session that used the stream to a peer, and reports whether there was one.
func (h *hosted) lose(peer string) bool {
	s := h.tenure.find(mesh.LocationOf(peer))
	if s == nil {
		h.down(peer)
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.target.Load().endpoint != peer {
		return false
	}
	s.reset(h, peer, 0)
	return true
}

// receive delivers a frame, unless it belongs to an earlier tenure of either end. A frame of a later one resets the session.
func (h *hosted) receive(peer string, tag mesh.Tag, frame mesh.Frame) {
	n, s := h.node, h.session(mesh.LocationOf(peer))
	s.mu.Lock()
	defer s.mu.Unlock()
	switch target := s.target.Load(); {
	case peer == target.endpoint && tag.From < target.number, peer != target.endpoint && tag.Epoch < s.epoch:
		return
	case peer != target.endpoint || tag.From != target.number:
		s.reset(h, peer, tag.From)
		h.current().up(s.location, true)
	}
	if s.epoch = tag.Epoch; len(frame.Payload) == 0 && tag != (mesh.Tag{}) {
		return
	}
	if tag.To != h.tenure.number {
		_ = h.send(s.location, mesh.Frame{Fabric: h.reg.ID}) // the tag alone tells the sender, whose next frame repeats this if it is lost
		return
	}
	if n.delegator != nil && h.reg.Name != registry.SystemID {
		n.memories.record(h, s.location, frame)
		h = h.current() // a move may have replayed the memory just before
	}
	if strings.HasPrefix(frame.Fabric, roomsPrefix) {
		h.heardOfRooms(s.location, frame.Payload)
		return
	}
	h.up(s.location, true)
	h.runner().Frame(s.location, frame.Payload)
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
	target := h.session(location).target.Load()
	f.Fabric = strings.TrimSuffix(f.Fabric, h.reg.ID) + target.fabric
	return h.node.streams.SendBehind(target.endpoint, f, waiting)
}
