package presence

import (
	"sync"

	"github.com/selvedge-db/selvedge/compute/room"
)

// Mirror keeps a copy of the guests (clients in presence rooms) of other locations while the connections to those locations are
// open. When a fabric moves to another machine, its new Rooms gets the lists from the Mirror, so that no guest is missing until the
// other locations have sent them again. The zero value is ready to use, and it is safe for concurrent use.
type Mirror struct {
	mu    sync.Mutex
	peers map[string]*room.Machine
}

// Receive records a frame from another location.
func (m *Mirror) Receive(location string, frame []byte) error {
	if room.IsPublication(frame) {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.peers == nil {
		m.peers = map[string]*room.Machine{}
	}
	if m.peers[location] == nil {
		m.peers[location] = room.New()
		m.peers[location].Up(location)
	}
	_, err := m.peers[location].Receive(location, frame)
	return err
}

// Down forgets the guests of a location whose connection has ended.
func (m *Mirror) Down(location string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.peers, location)
}

// Replay passes the list of each location to deliver, as a frame for Rooms.Receive. Call Rooms.SetPeers first.
// Receive blocks until Replay returns, so a frame that is recorded first and forwarded second cannot overtake a list that lacks it.
func (m *Mirror) Replay(deliver func(location string, frame []byte)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for location, machine := range m.peers {
		deliver(location, machine.GuestListFrame(location))
	}
}
