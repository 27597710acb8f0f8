package sets

import (
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/mesh"
)

// Replication and rooms know locations, and the transport knows replica sets. This file translates between them for each scope.

// Tenure is the time for which one owner serves a scope. It outlasts moves between the machines of a set. To other locations each
// tenure is a new process, although the stream to them may stay up, so frames name the tenures of both ends in a mesh.Tag.
type Tenure struct {
	id       string   // of the scope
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

// Receiver is the replication of a scope, which knows other locations only by their names.
type Receiver interface {
	Members() member.Table
	// Reachable says that the stream to a location is up, and Heard that the location has spoken of the scope.
	Reachable(location string)
	Heard(location string)
	// Reset ends the session with a location.
	Reset(location string)
	// SendTag sends an empty frame, which tells the tenure of this end.
	SendTag(location string)
	Deliver(location string, frame mesh.Frame)
}

// NewTenure returns that of a scope in a location without sets, or on a follower, which has the number from its owner.
func NewTenure(id string, number uint64) *Tenure { return &Tenure{id: id, number: number} }

// BeginTenure returns a new one for a scope that this set is about to serve.
func (s *Set) BeginTenure(scope registry.Named) *Tenure {
	t := &Tenure{id: scope.ID, epoch: s.copies.Copy(scope.Number).Status().Epoch, number: s.tenures.Add(1)}
	if listed := s.catalog().Listed(scope.FabricName()); listed.Set == s.name {
		t.epoch = max(t.epoch, listed.Epoch)
	}
	return t
}

// HasTenures reports whether this owner has begun one.
func (s *Set) HasTenures() bool { return s.tenures.Load() > 0 }

// Number orders the tenures of one owner.
func (t *Tenure) Number() uint64 { return t.number }

// Endpoint returns the set that the scope talks to at a location, or "" without a session.
func (t *Tenure) Endpoint(location string) string {
	if s := t.find(location); s != nil {
		return s.target.Load().endpoint
	}
	return ""
}

// Target returns the set that takes the frames for a location, and the scope's id with its tag.
func (t *Tenure) Target(location string) (endpoint, tagged string) {
	target := t.session(location).target.Load()
	return target.endpoint, target.fabric
}

// Start returns the tenure's replication.Config.Start. A start number that returns would be taken for a second live process.
func (t *Tenure) Start(process uint64) uint64 {
	const spread = 0x9e3779b97f4a7c16 // even, so that the result is odd like process, and never zero
	return process + t.number*spread
}

func (t *Tenure) find(location string) *peerSession {
	entry, _ := t.sessions.Load(location)
	s, _ := entry.(*peerSession)
	return s
}

func (t *Tenure) session(location string) *peerSession {
	if s := t.find(location); s != nil {
		return s
	}
	s := &peerSession{location: location}
	s.setTarget(t, location, 0)
	entry, _ := t.sessions.LoadOrStore(location, s)
	return entry.(*peerSession)
}

func (s *peerSession) setTarget(t *Tenure, endpoint string, number uint64) {
	tag := mesh.Tag{Epoch: t.epoch, From: t.number, To: number}
	s.target.Store(&frameTarget{endpoint, number, tag.AppendTo(t.id)})
}

// reset ends the session, and directs the next one. The caller holds s.mu.
func (s *peerSession) reset(t *Tenure, r Receiver, endpoint string, number uint64) {
	r.Reset(s.location)
	s.setTarget(t, endpoint, number)
}

// NotePeer follows the directory for the location of a peer, and begins a session if the peer is up and serves the scope.
func (t *Tenure) NotePeer(r Receiver, endpoints *Endpoints, peer string, isUp bool) {
	location := mesh.LocationOf(peer)
	if !endpoints.Listing.Locations[location] && t.find(location) == nil {
		if isUp && peer == location {
			r.Reachable(location)
		}
		return
	}
	s := t.session(location)
	s.mu.Lock()
	defer s.mu.Unlock()
	if m, joined := r.Members().ByName(location); joined && m.Origin != s.origin {
		if s.origin != 0 {
			s.epoch = 0 // a new incarnation may not know the moves of the last one
		}
		s.origin = m.Origin
	}
	if listed := endpoints.At(location); listed != s.listed && endpoints.Listing.ID == t.id {
		if s.listed = listed; listed.epoch > s.epoch && listed.Name != s.target.Load().endpoint {
			s.reset(t, r, listed.Name, 0)
		}
	}
	if isUp && peer == s.target.Load().endpoint {
		r.Reachable(location)
	}
}

// Lose ends the session that used the stream to a peer, and reports whether there was one.
func (t *Tenure) Lose(r Receiver, peer string) bool {
	s := t.find(mesh.LocationOf(peer))
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.target.Load().endpoint != peer {
		return false
	}
	s.reset(t, r, peer, 0)
	return true
}

// Receive delivers a frame, unless it belongs to an earlier tenure of either end. A frame of a later one resets the session.
func (t *Tenure) Receive(r Receiver, peer string, tag mesh.Tag, frame mesh.Frame) {
	s := t.session(mesh.LocationOf(peer))
	s.mu.Lock()
	defer s.mu.Unlock()
	switch target := s.target.Load(); {
	case peer == target.endpoint && tag.From < target.number, peer != target.endpoint && tag.Epoch < s.epoch:
		return
	case peer != target.endpoint || tag.From != target.number:
		s.reset(t, r, peer, tag.From)
		r.Heard(s.location)
	}
	if s.epoch = tag.Epoch; len(frame.Payload) == 0 && tag != (mesh.Tag{}) {
		return
	}
	if tag.To != t.number {
		r.SendTag(s.location)
		return
	}
	r.Deliver(s.location, frame)
}
