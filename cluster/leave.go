package cluster

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// A location that stops replicating a fabric must not take the only copy of a write with it. One of the fabric's locations (members),
// the anchor, decides on membership. The leaving location hands that role over if it has it, refuses writes, waits until the other
// members have all that it acknowledged, and then asks the anchor to end its membership.
//
// The types here are state machines without I/O. The caller calls Next, performs the Effect that it returns (such as an RPC, a flush
// or a sleep), and passes the Outcome to the next call, until the effect is Done.

// HandOver makes another member the anchor if this location is the anchor.
type HandOver struct {
	Fabric Fabric

	begun bool
}

// Next takes the outcome of the previous effect and returns the next effect.
func (h *HandOver) Next(_ int64, last Outcome) Effect {
	if h.begun {
		return Done{Err: last.Err}
	}
	h.begun = true
	self, members := h.Fabric.Members() // self is this location's replica id (Origin), or 0 if it has none
	if self != members.Anchor() || self == 0 {
		return Done{}
	}
	others := 0
	for _, m := range members.Remaining() {
		if m.Origin == self {
			continue
		}
		if others++; h.Fabric.Up(m.Name) {
			return passAnchor(h.Fabric, m, nil)
		}
	}
	if others == 0 {
		return refuse(CodeRefused, "this location is the only one that holds fabric %q: its data would be lost. Delete the fabric, add a location, or just stop this one", h.Fabric.Title())
	}
	return refuse(CodeRefused, "this location is the anchor of fabric %q, and no other member is up to take over", h.Fabric.Title())
}

// Drain waits until every other member has reported all local commits. The caller has
// already stopped writes.
type Drain struct {
	Fabric Fabric

	flushed       bool
	self          clock.Origin
	laggingMember string
}

const drainPollInterval = 20 // milliseconds

// Next takes the outcome of the previous effect and returns the next effect.
func (d *Drain) Next(_ int64, last Outcome) Effect {
	self, members := d.Fabric.Members()
	switch {
	case !d.flushed:
		d.flushed, d.self = true, self // a location that is evicted and joins again gets a new id
		if members.Failover().On() {
			// A new entry brings the others all that this location has confirmed as a deputy. It also keeps this location until a
			// silent member is evicted, which its departure would block.
			return Append{Change: member.Change{Kind: member.Mark, Origin: self, Evicted: members.Marked(self)}}
		}
		return Flush{}
	case last.Err != nil && d.laggingMember == "":
		return Done{Err: last.Err}
	case last.Err != nil:
		return refuse(CodeLate, "location %s has not acknowledged all of what was committed here: it is behind or cut off; evict it first, or ask another member to evict this location", d.laggingMember)
	case self != d.self || members.StateOf(self) >= member.Evicting:
		return refuse(CodeRefused, "this location was evicted from fabric %q before all of its commits had replicated to the other members", d.Fabric.Title())
	}
	if d.laggingMember = d.Fabric.LaggingMember(); d.laggingMember == "" {
		return Done{}
	}
	return Sleep{Millis: drainPollInterval}
}

// Leave takes this location out of a fabric gracefully.
type Leave struct {
	Fabric   Fabric
	Location string // this location's name
	// Cancelled reports whether the departure was called off. It is called after the drain.
	Cancelled func() bool

	phase       func(now int64, last Outcome) Effect
	onPhaseDone func(err error) Effect // runs when the current phase is done
	self        clock.Origin
}

// Next takes the outcome of the previous effect and returns the next effect.
func (l *Leave) Next(now int64, last Outcome) Effect {
	if l.phase == nil {
		l.self, _ = l.Fabric.Members()
		l.phase, l.onPhaseDone = (&HandOver{Fabric: l.Fabric}).Next, l.onHandedOver
	}
	e := l.phase(now, last)
	if done, ok := e.(Done); ok {
		return l.onPhaseDone(done.Err)
	}
	return e
}

func (l *Leave) onHandedOver(err error) Effect {
	if err != nil {
		// Allow writes: the last member stays, even if the fabric's configured list of locations omits it.
		return l.finishAfter(Gate{Open: true}, err)
	}
	l.phase, l.onPhaseDone = (&Drain{Fabric: l.Fabric}).Next, l.onDrained
	return Gate{} // closes the fabric for writes
}

func (l *Leave) onDrained(err error) Effect {
	switch {
	case err != nil:
		return Done{Err: err}
	case l.Cancelled():
		return l.finishAfter(Gate{Open: true}, nil)
	}
	// The location asks the anchor for its own eviction, which loses nothing after the drain.
	request := EvictRequest{Fabric: l.Fabric.ID(), Location: l.Location, Origin: l.self, Departs: true}
	l.phase, l.onPhaseDone = (&Evict{Fabric: l.Fabric, Request: request}).Next, func(err error) Effect { return Done{Err: err} }
	return Gate{Final: true} // the departure can no longer be cancelled
}

// finishAfter ends the run after one more effect.
func (l *Leave) finishAfter(e Effect, err error) Effect {
	l.phase = func(int64, Outcome) Effect { return Done{Err: err} }
	l.onPhaseDone = func(err error) Effect { return Done{Err: err} }
	return e
}
