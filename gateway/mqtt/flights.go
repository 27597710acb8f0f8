package mqtt

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"
)

// sessionIDs is how many packet ids, from 1, carry messages of QoS 2 to a session that outlives its connection. The client takes a
// PUBLISH with an id that is not released as a duplicate. The ids are few so that the server can release all of them when it does not
// know which ones the client holds.
const sessionIDs = 64

// flightState is how far the delivery under a packet id is.
type flightState uint8

const (
	awaitsPuback flightState = iota
	awaitsPubrec
	awaitsPubcomp
	awaitsResend // PUBREC was missing when an earlier connection ended: the message has to come again under this id
)

// flight is a message that was sent with QoS 1 or 2, and is not acknowledged.
type flight struct {
	state    flightState
	message  string // names the delivery across connections; empty if no subscription repeats it
	sequence uint64 // orders the deliveries of QoS 2 to a lasting session, whose ids are reused in any order
	received func() // runs when the client has the message; nil if the flight is of an earlier connection
}

// flights are the deliveries that are under way to a client.
type flights struct {
	slots chan struct{} // has an element for each message of this connection that is under way

	flying sync.Mutex
	byID   map[uint16]flight
	last   uint16
	freed  chan struct{} // closed when an id is free again; nil while no delivery waits for one
}

// start gives a message its id, when the client has room for it. resent is true if the client may have the message under that id.
func (n *session) start(ctx context.Context, o *outgoing) (id uint16, resent bool, err error) {
	select {
	case n.slots <- struct{}{}:
	case <-ctx.Done():
		return 0, false, ctx.Err()
	}
	for err == nil {
		var freed <-chan struct{}
		if id, resent, freed = n.assign(o, n.outlives); id != 0 {
			return id, resent, nil
		}
		err = n.awaitID(ctx, freed)
	}
	<-n.slots
	return 0, false, err
}

// resendWait is how long the messages of an earlier connection keep their ids while another message needs one.
const resendWait = 5 * time.Second

// awaitID waits until an id may be free. A message of an earlier connection may never come again, because another member of its group
// has taken it. Its id is not released at once: the message may also belong to a feed that has not begun, and would then arrive twice.
func (n *session) awaitID(ctx context.Context, freed <-chan struct{}) error {
	timer := n.server.clock.Timer(resendWait)
	defer timer.Stop()
	select {
	case <-freed:
		return nil
	case <-timer.C():
		return n.releaseIDs(n.abandon())
	case <-ctx.Done():
		return ctx.Err()
	}
}

// assign finds the id for a message. When all are in use it gives 0, and a channel that is closed when one is free.
func (f *flights) assign(o *outgoing, outlives bool) (id uint16, resent bool, freed <-chan struct{}) {
	f.flying.Lock()
	defer f.flying.Unlock()
	next := flight{state: awaitsPuback, message: o.message, received: o.received}
	if o.qos == 2 {
		next.state = awaitsPubrec
	}
	if o.qos < 2 || !outlives {
		for {
			f.last++
			if _, taken := f.byID[f.last]; !taken && f.last != 0 && (!outlives || f.last > sessionIDs) {
				f.byID[f.last] = next
				return f.last, false, nil
			}
		}
	}
	for candidate := uint16(sessionIDs); candidate > 0 && !resent; candidate-- {
		had, taken := f.byID[candidate]
		if resent = taken && had.state == awaitsResend && had.message == o.message; resent || !taken {
			id = candidate
		}
	}
	if id != 0 {
		next.sequence = f.byID[id].sequence
		for other := uint16(1); other <= sessionIDs && !resent; other++ {
			next.sequence = max(next.sequence, f.byID[other].sequence+1)
		}
		f.byID[id] = next
	} else if f.freed == nil {
		f.freed = make(chan struct{})
	}
	return id, resent, f.freed
}

// abandon stops waiting for messages of earlier connections, and gives their ids, which need a PUBREL.
func (f *flights) abandon() (ids []uint16) {
	f.flying.Lock()
	defer f.flying.Unlock()
	for id := uint16(1); id <= sessionIDs; id++ {
		if f.byID[id].state == awaitsResend {
			f.byID[id], ids = flight{state: awaitsPubcomp}, append(ids, id)
		}
	}
	return ids
}

func (n *session) releaseIDs(ids []uint16) error {
	for _, id := range ids {
		if err := n.answer(packets.Pubrel, id, packets.CodeSuccess); err != nil {
			return err
		}
	}
	return nil
}

// acknowledge takes PUBACK, PUBREC or PUBCOMP. It ignores one that the delivery under the id does not wait for.
func (n *session) acknowledge(p *packets.Packet) error {
	id := p.PacketID
	switch {
	case p.FixedHeader.Type == packets.Puback:
		n.advance(id, awaitsPuback, true)
	case p.FixedHeader.Type == packets.Pubcomp:
		n.advance(id, awaitsPubcomp, true)
	case p.ReasonCode >= packets.ErrUnspecifiedError.Code:
		n.advance(id, awaitsPubrec, true)
	case n.advance(id, awaitsPubrec, false) || n.advance(id, awaitsPubcomp, false):
		return n.answer(packets.Pubrel, id, packets.CodeSuccess)
	}
	return nil
}

// advance moves a delivery on if it is in a state, and reports whether it was. The id is free again after the last step.
func (f *flights) advance(id uint16, from flightState, last bool) bool {
	f.flying.Lock()
	one, ok := f.byID[id]
	switch ok = ok && one.state == from; {
	case ok && last:
		delete(f.byID, id)
		if one.received != nil {
			<-f.slots
		}
		if f.freed != nil {
			close(f.freed)
			f.freed = nil
		}
	case ok:
		f.byID[id] = flight{state: awaitsPubcomp, sequence: one.sequence, received: one.received}
	}
	f.flying.Unlock()
	if ok && from != awaitsPubcomp {
		one.received()
	}
	return ok
}

// unfinished gives the deliveries of QoS 2 that the next connection has to continue. The connection has ended.
func (f *flights) unfinished() map[uint16]flight {
	out := map[uint16]flight{}
	for id, one := range f.byID {
		switch {
		case one.state == awaitsPuback: // the subscription repeats the message
		case one.state == awaitsPubcomp || one.message == "":
			out[id] = flight{state: awaitsPubcomp, sequence: one.sequence}
		default:
			out[id] = flight{state: awaitsResend, message: one.message, sequence: one.sequence}
		}
	}
	return out
}

// unreleased gives the ids whose PUBREL has to be sent again, in the order of their messages: a client may deliver each at its PUBREL.
func (f *flights) unreleased() []uint16 {
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(f.byID)), func(id uint16) bool { return f.byID[id].state != awaitsPubcomp })
	slices.SortStableFunc(ids, func(a, b uint16) int { return cmp.Compare(f.byID[a].sequence, f.byID[b].sequence) })
	return ids
}
