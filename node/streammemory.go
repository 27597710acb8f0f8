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

// streamMemories has a streamMemory for each fabric that can move, by id. Other locations see no end of their streams at a move,
// so they repeat nothing for the fabric's next machine.
type streamMemories struct{ byID sync.Map }

// streamMemory is what must outlast the replication runner and the rooms of one machine.
type streamMemory struct {
	generation atomic.Uint32 // see replication.Config
	guests     presence.Mirror
	refusal    atomic.Pointer[meshEvent] // the last frame that ends this location's incarnation
}

func (m *streamMemories) of(id string) *streamMemory {
	entry, ok := m.byID.Load(id)
	if !ok {
		entry, _ = m.byID.LoadOrStore(id, new(streamMemory))
	}
	return entry.(*streamMemory)
}

// nextGeneration returns the generation for a new runner, which is 0 until the fabric has moved.
func (m *streamMemories) nextGeneration(id string) uint32 {
	if entry, ok := m.byID.Load(id); !ok || entry.(*streamMemory).generation.Load() == 0 {
		return 0
	}
	return m.of(id).generation.Add(1)
}

// reserveGeneration returns a generation whose successor only a delegate will use.
func (m *streamMemory) reserveGeneration() uint32 { return m.generation.Add(2) - 1 }

// exhausted keeps some generations for the runners that the owner starts.
func (m *streamMemory) exhausted() bool { return m.generation.Load() > replication.MaxGeneration-1000 }

// forget keeps only the generation of a dropped fabric, because its id may return on the same streams.
func (m *streamMemories) forget(id string) {
	generation := m.of(id).generation.Load()
	if m.byID.Delete(id); generation > 0 {
		m.of(id).generation.Store(generation)
	}
}

func (m *streamMemories) down(peer string) {
	for _, entry := range m.byID.Range {
		entry.(*streamMemory).guests.Down(peer)
	}
}

// record looks at a frame before the fabric gets it.
func (m *streamMemories) record(h *hosted, peer string, frame mesh.Frame) {
	if strings.HasPrefix(frame.Fabric, roomsPrefix) {
		_ = m.of(h.reg.ID).guests.Receive(peer, frame.Payload) // the rooms report a malformed frame
		return
	}
	if frame.Class != mesh.Control {
		return
	}
	message, _ := replication.Decode(frame.Payload)
	if r, ok := message.(replication.Refuse); ok && r.Reason.Fatal() && r.Origin == h.registered.Load().Self {
		m.of(h.reg.ID).refusal.Store(&meshEvent{peer: peer, payload: bytes.Clone(frame.Payload)})
	}
}

// replay tells a fabric that has moved what its last machine knew, or has missed.
func (m *streamMemory) replay(h *hosted) {
	m.guests.Replay(h.heardOfRooms)
	if e := m.refusal.Load(); e != nil {
		h.runner().Frame(e.peer, e.payload)
	}
}
