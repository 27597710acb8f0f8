package node

import (
	"bytes"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/compute/presence"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/replication"
)

// streamMemories keeps, by fabric id, what must survive when a fabric moves to another machine of this location, for example to balance load.
//
// "Stream" here is the connection to a peer (another location), not a message stream. The Raft leader of this location's machines holds these
// connections, and they stay open during a move. So peers do not resend what they told the fabric's old machine. The new machine starts a new
// runner of the replication protocol on the same connections, and a rising number, the generation, tells the runners apart.
type streamMemories struct{ byID sync.Map }

// streamMemory is the connection state of one fabric.
type streamMemory struct {
	generation atomic.Uint32             // the last replication.Config.Generation given out
	tenure     atomic.Uint64             // on a delegate: the number of the owner's tenure
	confirmed  atomic.Bool               // fabric.Report.Confirmed of the machine that ran the fabric last
	presence   presence.Mirror           // which clients of the peers are online in which channels (rooms)
	refusal    atomic.Pointer[meshEvent] // a peer's last fatal refusal to replicate, as when this location was removed from the fabric
}

func (m *streamMemories) forFabric(id string) *streamMemory {
	entry, ok := m.byID.Load(id)
	if !ok {
		entry, _ = m.byID.LoadOrStore(id, new(streamMemory))
	}
	return entry.(*streamMemory)
}

// nextGeneration returns the generation for a new replication runner, or 0 if the fabric has never moved.
func (m *streamMemories) nextGeneration(id string) uint32 {
	if entry, ok := m.byID.Load(id); !ok || entry.(*streamMemory).generation.Load() == 0 {
		return 0
	}
	return m.forFabric(id).generation.Add(1)
}

// isConfirmed reports whether a fabric that is opened by a move need not ask other locations if this one was evicted. The location
// has stayed connected to them, so it would have heard.
func (m *streamMemories) isConfirmed(id string) bool {
	entry, ok := m.byID.Load(id)
	return ok && entry.(*streamMemory).confirmed.Load() && entry.(*streamMemory).refusal.Load() == nil
}

// reserveGeneration returns the value at which another machine starts its counter when it takes the fabric. It also skips the
// next value, which nextGeneration will return there.
func (m *streamMemory) reserveGeneration() uint32 { return m.generation.Add(2) - 1 }

// generationsExhausted reports whether the fabric must stop moving away. The last generations are kept for runners on the leader.
func (m *streamMemory) generationsExhausted() bool {
	return m.generation.Load() > replication.MaxGeneration-1000
}

// forget keeps only the generation of a dropped fabric, because its id may return on the same connections.
func (m *streamMemories) forget(id string) {
	generation := m.forFabric(id).generation.Load()
	if m.byID.Delete(id); generation > 0 {
		m.forFabric(id).generation.Store(generation)
	}
}

// down forgets the presence of a peer whose connection has ended.
func (m *streamMemories) down(id, peer string) {
	if entry, ok := m.byID.Load(id); ok {
		entry.(*streamMemory).presence.Down(peer)
	}
}

// record saves the state in a peer's frame that replay needs. Call it before the fabric h receives the frame.
func (m *streamMemories) record(h *hosted, peer string, frame mesh.Frame) {
	if strings.HasPrefix(frame.Fabric, roomsPrefix) {
		_ = m.forFabric(h.reg.ID).presence.Receive(peer, frame.Payload) // a malformed frame is logged when the fabric gets it
		return
	}
	if frame.Class != mesh.Control {
		return
	}
	message, _ := replication.Decode(frame.Payload)
	if r, ok := message.(replication.Refuse); ok && r.Reason.Fatal() && r.Origin == h.registered.Load().Self {
		m.forFabric(h.reg.ID).refusal.Store(&meshEvent{peer: peer, payload: bytes.Clone(frame.Payload)})
	}
}

// replay delivers the saved presence and refusal to a fabric that has just moved, as if the peers had sent them again.
func (m *streamMemory) replay(h *hosted) {
	m.presence.Replay(h.heardOfRooms)
	if e := m.refusal.Load(); e != nil {
		h.runner().Frame(e.peer, e.payload)
	}
}
