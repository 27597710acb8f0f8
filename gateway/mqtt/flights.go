package mqtt

import (
	"slices"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api/mqttstore"
)

// flight is an in-flight message: the delivery of one message to a client, until its last acknowledgement. It is Released once
// only PUBREL and PUBCOMP remain, and Shared if its message comes from a shared subscription.
type flight struct {
	mqttstore.Flight
	message  *message                // nil after it is sent; a later connection loads it again
	group    *mqttstore.GroupMessage // set while a shared subscription waits for the acknowledgement
	inWindow bool                    // it counts against the client's Receive Maximum
	done     bool
	part     *part // that has the message and stores the delivery; nil in the session's own scope
	received bool  // its part has been sent PUBREC

	unclaimed   bool // it must not be written before its group has stored that it is gone; see claim.go
	claimFailed bool

	arrivedAt time.Duration // monotonic; when its part passed the message on
}

// flights holds a client's deliveries from the choice of their packet ids to their last acknowledgement.
type flights struct {
	window, used int // the client's Receive Maximum, and the flights that count against it
	lastID       uint16
	maxID        uint16         // of a part; 0 for no limit
	parts        map[byte]*part // by slot; their packet ids are theirs to assign
	byID         map[uint16]*flight
	list         []*flight // the flights with QoS 1 and 2, in order, including some that are done
	unsent       []*flight // in order, including those with QoS 0
	unsentBytes  int
	copyBytes    int                       // the size of the message copies in byID; see maxCopyBytes
	pubrels      []pendingPubrel           // the PUBREL packets that are to be sent
	resumed      map[mqttstore.Ref]*flight // Shared flights of an earlier connection, which their subscriptions may deliver again

	claimsLater bool // these are the flights of a part, whose connection asks for the claims

	mustSave bool // a packet that is to be sent depends on state that is not stored
	changed  bool // the stored state is out of date
}

type pendingPubrel struct {
	id   uint16
	code byte
}

// Flights get their ids ahead of the window, so that one commit of a session covers many round trips.
const (
	maxFlightsBeyondWindow = 256
	maxUnsentBytes         = 1 << 20
)

// restore continues the flights of an earlier connection.
func (o *flights) restore(p *mqttstore.Progress) {
	o.lastID = p.LastID
	for i := range p.Flights {
		f := &flight{Flight: p.Flights[i]}
		o.track(f)
		o.mustSave = o.mustSave || !f.Sent // after a crash the stored flight must show that the client may have it
		if f.Released {
			f.inWindow, o.used, o.pubrels = true, o.used+1, append(o.pubrels, pendingPubrel{id: f.PacketID})
			continue
		}
		if o.unsent = append(o.unsent, f); f.Shared {
			if o.resumed == nil {
				o.resumed = map[mqttstore.Ref]*flight{}
			}
			o.resumed[f.Ref] = f
		}
	}
}

// toStore returns the flights to store for a later connection. While connected, all count as sent, because any may be sent before a crash.
func (o *flights) toStore(connected bool) []mqttstore.Flight {
	out := make([]mqttstore.Flight, 0, len(o.byID))
	for _, f := range o.list {
		one := f.Flight
		if one.Sent = one.Sent || connected; !f.done && f.part == nil && !f.unclaimed && (one.Sent || !one.Shared) {
			out = append(out, one)
		}
	}
	return out
}

func (o *flights) track(f *flight) {
	if o.byID == nil {
		o.byID = map[uint16]*flight{}
	}
	if len(o.list) > 2*len(o.byID)+16 {
		o.list = slices.DeleteFunc(o.list, func(f *flight) bool { return f.done })
	}
	o.byID[f.PacketID], o.list = f, append(o.list, f)
	o.copyBytes += f.CopyBytes()
}

// maxCopyBytes limits the total size of flights that carry a copy of their message, because each commit of the session writes the
// copies. A flight needs a copy if its message may outlive the stream's retention, as a delayed message can.
const maxCopyBytes = 256 << 10

func (o *flights) hasCopyCapacity() bool { return o.copyBytes < maxCopyBytes }

func (o *flights) freeSlots() int { return max(o.window-o.used, 0) }

// unsentFitWindow reports whether all unsent flights fit into the window.
func (o *flights) unsentFitWindow() bool { return len(o.unsent) <= o.freeSlots() }

func (o *flights) full() bool {
	return len(o.unsent) >= o.freeSlots()+maxFlightsBeyondWindow || o.unsentBytes >= maxUnsentBytes || o.outOfIDs()
}

func (o *flights) outOfIDs() bool { return o.maxID != 0 && len(o.byID) >= int(o.maxID) }

// add queues a flight, and gives it a packet id if it needs one.
func (o *flights) add(f *flight) {
	if f.Ref = f.message.Ref; f.QoS > 0 {
		for o.lastID++; !o.isFree(o.lastID); {
			if o.lastID++; o.maxID != 0 && o.lastID > o.maxID {
				o.lastID = 1
			}
		}
		f.PacketID = o.lastID
		o.track(f)
	}
	o.unsent, o.unsentBytes, o.mustSave = append(o.unsent, f), o.unsentBytes+f.message.size, true
}

func (o *flights) isFree(id uint16) bool {
	return id != 0 && (o.maxID == 0 || id <= o.maxID) && o.byID[id] == nil && o.parts[slotOf(id)] == nil
}

// pop returns the next flight to send, or nil if there is none or the window is full. If the next one is overdue or needs a claim, it
// stays queued and is returned as blocked.
func (o *flights) pop(now time.Duration) (_, blocked *flight) {
	for len(o.unsent) > 0 {
		f := o.unsent[0]
		wanted := !f.done && !f.Released && !f.received
		if wanted && f.QoS > 0 && o.freeSlots() == 0 {
			return nil, nil
		}
		if wanted && (f.isOverdue(now) || f.unclaimed && !o.claimsLater) {
			return nil, f
		}
		if o.unsent[0], o.unsent = nil, o.unsent[1:]; f.message != nil {
			o.unsentBytes -= f.message.size
		}
		if f.part != nil {
			f.part.input.Written++
			f.part.popped++
			if _, isGone := slices.BinarySearch(f.part.gone, f.part.popped); isGone && wanted {
				o.discard(f)
				continue
			}
		}
		if !wanted {
			continue
		}
		if f.inWindow = f.QoS > 0; f.inWindow {
			o.used++
		}
		return f, nil
	}
	o.unsent = nil
	return nil, nil
}

// acknowledge applies PUBACK, PUBREC or PUBCOMP. It ignores a packet that no flight waits for, except that it answers an unknown PUBREC with PUBREL.
func (o *flights) acknowledge(a ack) {
	f := o.byID[a.id]
	switch {
	case f == nil && o.parts[slotOf(a.id)] != nil: // the part sends its packet again
	case f == nil && a.kind == packets.Pubrec && !a.refused:
		o.pubrels = append(o.pubrels, pendingPubrel{a.id, packets.ErrPacketIdentifierNotFound.Code})
	case f == nil || !f.Sent:
	case a.kind == packets.Puback && f.QoS == 1, a.kind == packets.Pubcomp && f.Released, a.kind == packets.Pubrec && f.QoS == 2 && a.refused && !f.received:
		o.finish(f)
	case a.kind == packets.Pubrec && f.QoS == 2:
		o.mustSave = o.mustSave || !f.Released && f.part == nil
		o.release(f)
	}
}

// release queues the PUBREL of a flight. That of a part comes from there, once the part has stored the receipt.
func (o *flights) release(f *flight) {
	if f.part == nil || f.Released {
		o.queuePubrel(f)
	} else if !f.received {
		f.received = true
		f.part.acknowledge(packets.Pubrec, f, false)
	}
}

func (o *flights) queuePubrel(f *flight) {
	f.Released, o.changed, o.pubrels = true, true, append(o.pubrels, pendingPubrel{id: f.PacketID})
}

// finish ends a flight and frees its id.
func (o *flights) finish(f *flight) {
	if f.group != nil {
		f.group.Done()
	}
	switch {
	case f.part == nil || f.QoS == 0:
	case f.QoS == 1:
		f.part.acknowledge(packets.Puback, f, false)
	case f.Released:
		f.part.acknowledge(packets.Pubcomp, f, false)
	default:
		f.part.acknowledge(packets.Pubrec, f, true)
	}
	if f.inWindow {
		o.used--
	}
	if o.byID[f.PacketID] == f {
		o.copyBytes -= f.CopyBytes()
	}
	delete(o.byID, f.PacketID)
	f.group, f.inWindow, f.done, o.changed = nil, false, true, true
}

// discard ends a flight whose message cannot be sent. The client may hold the id of a QoS 2 message from an earlier connection, and would take
// the next message with that id for a duplicate.
func (o *flights) discard(f *flight) {
	if f.message = nil; f.QoS == 2 && f.Sent {
		o.release(f)
	} else {
		o.finish(f)
	}
}
