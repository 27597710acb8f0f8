// Package room is a state machine that tracks the guests (connected clients) in the rooms (presence channels) of a fabric and
// relays their messages. Nothing is stored: a message reaches the guests that are connected when it arrives, at every reachable
// location.
//
// Each location owns its guests. It sends the full list to a peer once, and after that only changes, since the stream to a peer
// keeps frames in order. When the stream ends, the guests of that peer have left. After a lost frame, the full list is sent
// again.
//
// The package is pure: it uses no goroutines, clock or I/O.
package room

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/internal/invariant"
)

// Guest is a client in a room. Data is JSON text that the client chose; it may be empty.
type Guest struct {
	ID   string          `json:"id"`
	Data json.RawMessage `json:"data,omitempty"`
}

// Kind is the kind of an event.
type Kind uint8

// The kinds.
const (
	Joined Kind = iota
	Changed
	Left
	Message
)

// Event is delivered to all guests of a room, except the one that caused it.
type Event struct {
	Room    string
	Kind    Kind
	Guest   Guest           // for a Message event, only the sender's ID, which is empty if no guest sent it
	Message json.RawMessage // only for the kind Message
}

// Publication is a message on a channel of Redis. Channels are apart from rooms, and other locations learn of their subscribers only by a Census.
type Publication struct {
	Channel []byte `json:"channel"`
	Message []byte `json:"message"`
	Sharded bool   `json:"-"` // sharded channels have names of their own
}

// Census asks another location for the subscribers of channels. Its answer has the same ID, and Counts in place of Channels.
type Census struct {
	ID       uint64   `json:"id"`
	Channels [][]byte `json:"channels,omitempty"`
	Sharded  bool     `json:"sharded,omitempty"`
	Counts   []int    `json:"counts,omitempty"`
}

// Envelope is a frame for another location.
type Envelope struct {
	To    string
	Frame []byte
}

// Result holds the effects of one input to the Machine.
type Result struct {
	Events    []Event       // for the guests at this location
	Send      []Envelope    // in this order
	Published []Publication // for the subscribers at this location
	Census    *Census       // a question or an answer of the sender; may be nil
	KeyEvents *KeyEvents    // for the subscribers at this location; may be nil
}

// Machine holds the rooms of a fabric at one location. It is not safe for concurrent use.
type Machine struct {
	rooms map[string]map[string]guest // by room and id
	peers map[string]*peer
}

type guest struct {
	location string // empty for this location
	data     json.RawMessage
	local    bool // other locations do not learn of the guest
}

// peer is a location that can be reached.
type peer struct {
	needsList    bool // it needs the full list of guests
	listReceived bool // the peer's full list has arrived since the peer came up
}

// New returns a machine without rooms.
func New() *Machine {
	return &Machine{rooms: map[string]map[string]guest{}, peers: map[string]*peer{}}
}

// frame is the message between locations.
type frame struct {
	IsFullList bool          `json:"all,omitempty"` // Entered has all guests of the sender
	WantList   bool          `json:"ask,omitempty"` // with IsFullList: the sender lacks the receiver's list
	Entered    []roomGuest   `json:"in,omitempty"`  // guests that joined or changed their data
	Exited     []roomGuest   `json:"out,omitempty"`
	Messages   []roomMessage `json:"says,omitempty"`
	Published  []Publication `json:"pub,omitempty"`    // has a frame to itself, which an older release reads as empty
	Sharded    []Publication `json:"spub,omitempty"`   // likewise
	Census     *Census       `json:"census,omitempty"` // likewise
	KeyEvents  *KeyEvents    `json:"keys,omitempty"`   // likewise
}

type roomGuest struct {
	Room string `json:"room"`
	Guest
}

type roomMessage struct {
	Room    string          `json:"room"`
	From    string          `json:"from,omitempty"`
	Message json.RawMessage `json:"message"`
}

// Enter adds a guest at this location, or changes the data of one. Other locations do not learn of a local guest.
func (m *Machine) Enter(room string, g Guest, local bool) (r Result) {
	r.Events = m.enter(room, g, guest{data: g.Data, local: local})
	if !local {
		m.send(&r, &frame{Entered: []roomGuest{{room, g}}}, nil)
	}
	return r
}

// Leave removes a guest at this location.
func (m *Machine) Leave(room, id string) (r Result) {
	previous := m.rooms[room][id]
	if r.Events = m.leave(room, id); r.Events != nil && !previous.local {
		m.send(&r, &frame{Exited: []roomGuest{{room, Guest{ID: id}}}}, nil)
	}
	return r
}

// Broadcast sends a message to the locations that have guests in the room. from is the id of the sending guest, and may be empty.
func (m *Machine) Broadcast(room, from string, message json.RawMessage, local bool) (r Result) {
	r.Events = []Event{{Room: room, Kind: Message, Guest: Guest{ID: from}, Message: message}}
	if !local {
		m.send(&r, &frame{Messages: []roomMessage{{room, from, message}}}, m.locations(room))
	}
	return r
}

// Publish sends a publication to all reachable locations.
func (m *Machine) Publish(p Publication) (r Result) {
	f := frame{Published: []Publication{p}}
	if p.Sharded {
		f = frame{Sharded: f.Published}
	}
	m.send(&r, &f, nil)
	return r
}

// CensusFrame returns the frame of a question or an answer.
func CensusFrame(c *Census) []byte { return encode(&frame{Census: c}) }

// IsPublication reports whether a frame is about channels. Its loss needs no repair.
func IsPublication(frame []byte) bool {
	return bytes.HasPrefix(frame, []byte(`{"pub":`)) || bytes.HasPrefix(frame, []byte(`{"spub":`)) || bytes.HasPrefix(frame, []byte(`{"census":`)) ||
		bytes.HasPrefix(frame, []byte(`{"keys":`))
}

// Guests lists the guests of a room, ordered by id.
func (m *Machine) Guests(room string) []Guest {
	out := make([]Guest, 0, len(m.rooms[room]))
	for id, g := range m.rooms[room] {
		out = append(out, Guest{id, g.data})
	}
	slices.SortFunc(out, func(a, b Guest) int { return strings.Compare(a.ID, b.ID) })
	return out
}

// Up records that a location has become reachable.
func (m *Machine) Up(location string) (r Result) {
	m.peers[location] = &peer{needsList: true}
	m.sendFullList(&r, location)
	return r
}

// Down records that a location has become unreachable.
func (m *Machine) Down(location string) (r Result) {
	delete(m.peers, location)
	r.Events = m.replace(location, nil)
	return r
}

// MarkFrameLost records that a frame to a reachable location could not be sent. CatchUp repairs that.
func (m *Machine) MarkFrameLost(location string) {
	if p := m.peers[location]; p != nil {
		p.needsList = true
	}
}

// CatchUp sends the full list of guests to the locations that have missed a frame.
func (m *Machine) CatchUp() (r Result) {
	for location, p := range m.peers {
		if p.needsList {
			m.sendFullList(&r, location)
		}
	}
	return r
}

// Receive handles a frame from another location.
func (m *Machine) Receive(location string, text []byte) (r Result, err error) {
	if m.peers[location] == nil {
		return r, nil // the location is down, so no Down would remove its guests
	}
	var f frame
	if err := json.Unmarshal(text, &f); err != nil {
		return r, fmt.Errorf("decoding a room frame from %s: %w", location, err)
	}
	if f.IsFullList {
		r.Events = m.replace(location, f.Entered)
		if p := m.peers[location]; !p.listReceived || f.WantList {
			p.listReceived = true
			m.sendFullList(&r, location) // the peer may have missed the first list because its fabric was not open yet, or has moved
		}
	} else {
		for _, entered := range f.Entered {
			r.Events = append(r.Events, m.enter(entered.Room, entered.Guest, guest{location: location, data: entered.Data})...)
		}
	}
	for _, out := range f.Exited {
		if m.rooms[out.Room][out.ID].location == location {
			r.Events = append(r.Events, m.leave(out.Room, out.ID)...)
		}
	}
	for _, s := range f.Messages {
		r.Events = append(r.Events, Event{Room: s.Room, Kind: Message, Guest: Guest{ID: s.From}, Message: s.Message})
	}
	r.Published, r.Census, r.KeyEvents = f.Published, f.Census, f.KeyEvents
	for _, p := range f.Sharded {
		p.Sharded = true
		r.Published = append(r.Published, p)
	}
	return r, nil
}

func (m *Machine) enter(room string, g Guest, entry guest) []Event {
	guests := m.rooms[room]
	if guests == nil {
		guests = map[string]guest{}
		m.rooms[room] = guests
	}
	previous, exists := guests[g.ID]
	if exists && previous.location != entry.location {
		return nil // ids are random, so a second location with this id is faulty
	}
	guests[g.ID] = entry
	switch {
	case !exists:
		return []Event{{Room: room, Kind: Joined, Guest: g}}
	case string(previous.data) != string(g.Data):
		return []Event{{Room: room, Kind: Changed, Guest: g}}
	}
	return nil
}

func (m *Machine) leave(room, id string) []Event {
	guests := m.rooms[room]
	previous, exists := guests[id]
	if !exists {
		return nil
	}
	if delete(guests, id); len(guests) == 0 {
		delete(m.rooms, room)
	}
	return []Event{{Room: room, Kind: Left, Guest: Guest{id, previous.data}}}
}

// replace replaces all guests of another location.
func (m *Machine) replace(location string, all []roomGuest) (events []Event) {
	present := make(map[[2]string]bool, len(all))
	for _, entered := range all {
		present[[2]string{entered.Room, entered.ID}] = true
	}
	for room, guests := range m.rooms {
		for id, g := range guests {
			if g.location == location && !present[[2]string{room, id}] {
				events = append(events, m.leave(room, id)...)
			}
		}
	}
	for _, entered := range all {
		events = append(events, m.enter(entered.Room, entered.Guest, guest{location: location, data: entered.Data})...)
	}
	return events
}

// locations returns the locations that have guests in a room.
func (m *Machine) locations(room string) map[string]bool {
	out := map[string]bool{}
	for _, g := range m.rooms[room] {
		out[g.location] = true
	}
	return out
}

// send sends a frame to the recipients, or to all peers if that is nil.
func (m *Machine) send(r *Result, f *frame, recipients map[string]bool) {
	var text []byte
	for location, p := range m.peers {
		if recipients != nil && !recipients[location] {
			continue
		}
		if p.needsList && len(f.Messages)+len(f.Published)+len(f.Sharded) == 0 && f.KeyEvents == nil {
			m.sendFullList(r, location)
			continue
		}
		if text == nil {
			text = encode(f)
		}
		r.Send = append(r.Send, Envelope{location, text})
	}
}

// GuestListFrame returns the frame in which another location would send its full list of guests.
func (m *Machine) GuestListFrame(location string) []byte {
	return encode(&frame{IsFullList: true, Entered: m.sharedGuests(location)})
}

// Close tells the peers that the guests of this location have left, and forgets the peers.
func (m *Machine) Close() (r Result) {
	if guests := m.sharedGuests(""); len(guests) > 0 {
		for i := range guests {
			guests[i].Data = nil
		}
		text := encode(&frame{Exited: guests})
		for location := range m.peers {
			r.Send = append(r.Send, Envelope{location, text})
		}
	}
	clear(m.peers)
	return r
}

// sharedGuests returns the guests of a location ("" for this one), except the local ones that other locations do not learn of.
func (m *Machine) sharedGuests(location string) (out []roomGuest) {
	for room, guests := range m.rooms {
		for id, g := range guests {
			if g.location == location && !g.local {
				out = append(out, roomGuest{room, Guest{id, g.data}})
			}
		}
	}
	return out
}

func (m *Machine) sendFullList(r *Result, location string) {
	f := frame{IsFullList: true, WantList: !m.peers[location].listReceived, Entered: m.sharedGuests("")}
	m.peers[location].needsList = false
	r.Send = append(r.Send, Envelope{location, encode(&f)})
}

func encode(f *frame) []byte {
	text, err := json.Marshal(f)
	invariant.Check(err == nil, "cannot encode a frame built from valid JSON: %v", err)
	return text
}
