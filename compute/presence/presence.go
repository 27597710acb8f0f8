// Package presence runs the rooms (presence channels) of a fabric, using the state machine of package room. It assigns ids to
// guests (the clients in a room), keeps a bounded mailbox for each guest, and sends frames to the other locations.
// It also runs the channels of Redis, whose messages travel in the same frames.
package presence

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/room"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/invariant"
)

// Limits.
const (
	maxDataBytes     = 1 << 20 // bytes of all guests of a fabric at a location, with their rooms and ids
	maxGuests        = 1000    // guests of this location in one room
	maxMailboxEvents = 1000    // events in the mailbox of one guest
	maxMailboxBytes  = 4 << 20

	repairDelay = time.Second // between a lost frame and sending the full list of guests
)

// Errors.
var (
	ErrFull   = errors.New("the room is full at this location")
	ErrClosed = errors.New("the fabric is closed here")
)

// Rooms holds the rooms of a fabric. It is safe for concurrent use.
type Rooms struct {
	// OnShared, unless nil, is called when HasSharedGuests becomes true. It must not block.
	OnShared func()
	// AwaitCommit waits until this location has a commit of another, and reports whether it does. Without it their keyspace events are dropped.
	AwaitCommit func(context.Context, clock.Stamp) bool

	location string
	env      env.Env
	send     func(to string, frame []byte) error // never blocks

	mu           sync.Mutex
	machine      *room.Machine
	guests       map[string]map[string]*Guest // the guests at this location, by room and id
	dataBytes    int                          // their bytes, for maxDataBytes
	sharedGuests int                          // how many of them other locations can see
	peers        map[string]bool              // the reachable locations
	cancelRepair context.CancelFunc           // set while a repair is pending
	censuses     map[uint64]*census           // that wait for answers, by id
	held         map[string]*heldEvents       // by location, while it has some
	work         sync.WaitGroup
	closed       chan struct{}

	channels channels
}

// New returns the rooms of a fabric. The function send must not block; its error means that the frame is lost.
func New(location string, e env.Env, send func(to string, frame []byte) error) *Rooms {
	return &Rooms{location: location, env: e, send: send, machine: room.New(), guests: map[string]map[string]*Guest{},
		censuses: map[uint64]*census{}, held: map[string]*heldEvents{}, closed: make(chan struct{})}
}

// Close closes the mailboxes of all guests. A closed Rooms sends no further frames, because its guest list would overwrite the
// list of the Rooms that replaces it.
func (r *Rooms) Close() {
	r.mu.Lock()
	if !r.isClosed() {
		close(r.closed)
		r.apply(r.machine.Close())
	}
	if r.cancelRepair != nil {
		r.cancelRepair()
	}
	for _, held := range r.held {
		held.cancel()
	}
	r.mu.Unlock()
	r.work.Wait()
}

func (r *Rooms) isClosed() bool {
	select {
	case <-r.closed:
		return true
	default:
		return false
	}
}

// Guest is a client at this location, with its mailbox.
type Guest struct {
	ID    string
	rooms *Rooms
	room  string
	local bool // other locations do not learn of the guest
	size  int  // its share of Rooms.dataBytes

	// Guarded by the mutex of the rooms.
	wake      chan struct{} // holds one element while there may be something to read
	events    []event
	bytes     int
	missed    int  // messages that were dropped from the full mailbox
	needsList bool // the next event is the list of guests
}

// event is an entry of a mailbox. Guests share its JSON text.
type event struct {
	text      []byte
	isMessage bool // a broadcast message, as opposed to a join, change or leave
}

// Enter adds a guest. Data is JSON text, or empty. Other locations do not learn of a local guest.
func (r *Rooms) Enter(name string, data json.RawMessage, local bool) (*Guest, error) {
	g := &Guest{ID: r.location + "-" + strconv.FormatUint(r.env.Rand.Uint64(), 36), rooms: r, room: name, local: local, wake: make(chan struct{}, 1), needsList: true}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.guests[name]) == maxGuests {
		return nil, ErrFull
	}
	if err := r.setData(g, data); err != nil {
		return nil, err
	}
	if r.guests[name] == nil {
		r.guests[name] = map[string]*Guest{}
	}
	r.guests[name][g.ID] = g
	if !local {
		if r.sharedGuests++; r.sharedGuests == 1 && r.OnShared != nil {
			r.OnShared()
		}
	}
	g.signal()
	return g, nil
}

// HasSharedGuests reports whether this location has guests that other locations learn of, or subscribers of channels.
func (r *Rooms) HasSharedGuests() bool {
	if r.channels.subscribers.Load() > 0 {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.sharedGuests > 0
}

// Change replaces the data of the guest.
func (g *Guest) Change(data json.RawMessage) error {
	g.rooms.mu.Lock()
	defer g.rooms.mu.Unlock()
	if g.rooms.guests[g.room][g.ID] != g {
		return nil // it has left
	}
	return g.rooms.setData(g, data)
}

func (r *Rooms) setData(g *Guest, data json.RawMessage) error {
	if r.isClosed() {
		return ErrClosed
	}
	size := len(g.room) + len(g.ID) + len(data)
	if r.dataBytes+size-g.size > maxDataBytes {
		return ErrFull
	}
	r.dataBytes, g.size = r.dataBytes+size-g.size, size
	r.apply(r.machine.Enter(g.room, room.Guest{ID: g.ID, Data: data}, g.local))
	return nil
}

// Leave removes the guest.
func (g *Guest) Leave() {
	r := g.rooms
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.guests[g.room][g.ID] != g {
		return
	}
	if delete(r.guests[g.room], g.ID); len(r.guests[g.room]) == 0 {
		delete(r.guests, g.room)
	}
	if !g.local {
		r.sharedGuests--
	}
	r.dataBytes -= g.size
	r.apply(r.machine.Leave(g.room, g.ID))
}

// Broadcast sends a message, which is JSON text, to all guests of a room except the sender. If local is set, it stays at this location.
func (r *Rooms) Broadcast(name, from string, message json.RawMessage, local bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.apply(r.machine.Broadcast(name, from, message, local))
}

// Guests lists the guests of a room at all reachable locations.
func (r *Rooms) Guests(name string) []room.Guest {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.machine.Guests(name)
}

// SetPeers replaces the set of reachable locations.
func (r *Rooms) SetPeers(locations map[string]bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isClosed() {
		return
	}
	for peer := range r.peers {
		if !locations[peer] {
			r.apply(r.machine.Down(peer))
			for _, c := range r.censuses {
				c.stopAwaiting(peer)
			}
		}
	}
	for peer := range locations {
		if !r.peers[peer] {
			r.apply(r.machine.Up(peer))
		}
	}
	r.peers = locations
}

// Receive handles a frame from another location.
func (r *Rooms) Receive(location string, frame []byte) error {
	r.mu.Lock()
	result, err := r.machine.Receive(location, frame)
	r.apply(result)
	r.holdEvents(location, result.KeyEvents)
	r.mu.Unlock()
	for _, p := range result.Published {
		r.channels.deliver(Subscription{Name: string(p.Channel), IsSharded: p.Sharded}, string(p.Message))
	}
	if result.Census != nil {
		r.receiveCensus(location, result.Census)
	}
	return err
}

// apply delivers the events and frames that the state machine has returned. The caller holds r.mu, so that frames leave in order.
func (r *Rooms) apply(result room.Result) {
	for i := range result.Events {
		e := &result.Events[i]
		guests := r.guests[e.Room]
		if len(guests) == 0 {
			continue
		}
		text := encodeEvent(e)
		for id, g := range guests {
			if id != e.Guest.ID {
				g.enqueue(text, e.Kind == room.Message)
			}
		}
	}
	for _, s := range result.Send {
		if r.send(s.To, s.Frame) != nil && !room.IsPublication(s.Frame) {
			r.machine.MarkFrameLost(s.To)
			r.scheduleRepair()
		}
	}
}

// scheduleRepair sends the full list of guests, after repairDelay, to the locations that have missed a frame.
func (r *Rooms) scheduleRepair() {
	if r.cancelRepair != nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	r.cancelRepair = cancel
	r.work.Go(func() {
		defer cancel()
		if env.Sleep(ctx, r.env.Clock, repairDelay) != nil {
			return
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.cancelRepair = nil
		r.apply(r.machine.CatchUp())
	})
}

// encodeEvent returns the JSON text that guests receive for an event.
func encodeEvent(e *room.Event) []byte {
	var body any
	switch e.Kind {
	case room.Joined:
		body = map[string]room.Guest{"joined": e.Guest}
	case room.Changed:
		body = map[string]room.Guest{"changed": e.Guest}
	case room.Left:
		body = map[string]room.Guest{"left": e.Guest}
	case room.Message:
		body = struct {
			From    string          `json:"from,omitempty"`
			Message json.RawMessage `json:"message"`
		}{e.Guest.ID, e.Message}
	}
	return encode(body)
}

func encode(body any) []byte {
	text, err := json.Marshal(body)
	invariant.Check(err == nil, "cannot encode an event built from valid JSON: %v", err)
	return text
}

// enqueue puts an event into the mailbox. A full mailbox is emptied; the guest then receives the number of lost messages and a
// new list of guests.
func (g *Guest) enqueue(text []byte, isMessage bool) {
	if !isMessage && g.needsList {
		return
	}
	if len(g.events) == maxMailboxEvents || g.bytes+len(text) > maxMailboxBytes {
		for _, e := range g.events {
			g.countMissed(e.isMessage)
		}
		g.events, g.bytes, g.needsList = nil, 0, true
		g.signal()
	}
	if g.needsList && (!isMessage || g.missed > 0) { // the new list covers a change of guests, and counts a message as missed
		g.countMissed(isMessage)
		return
	}
	g.events, g.bytes = append(g.events, event{text, isMessage}), g.bytes+len(text)
	g.signal()
}

func (g *Guest) countMissed(isMessage bool) {
	if isMessage {
		g.missed++
	}
}

func (g *Guest) signal() {
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

// Next waits for the next event, as JSON text. The first one is the list of guests.
func (g *Guest) Next(ctx context.Context) ([]byte, error) {
	for {
		if text := g.read(); text != nil {
			return text, nil
		}
		select {
		case <-g.wake:
		case <-g.rooms.closed:
			return nil, ErrClosed
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (g *Guest) read() []byte {
	r := g.rooms
	r.mu.Lock()
	defer r.mu.Unlock()
	if g.needsList {
		body := struct {
			ID     string       `json:"id"`
			Guests []room.Guest `json:"guests"`
			Missed int          `json:"missed,omitempty"`
		}{g.ID, r.machine.Guests(g.room), g.missed}
		g.needsList, g.missed = false, 0
		return encode(body)
	}
	if len(g.events) == 0 {
		return nil
	}
	text := g.events[0].text
	g.events[0] = event{}
	if g.events = g.events[1:]; len(g.events) == 0 {
		g.events = nil
	}
	g.bytes -= len(text)
	return text
}
