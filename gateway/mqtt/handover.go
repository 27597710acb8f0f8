package mqtt

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/api/mqttstore"
)

// A region can move to another machine or member while a client reads it. The client must not notice that. So each output of a part has
// the part's progress, and after an interruption the connection opens the part again from the last one. The flights that the client has
// keep their packet ids, and are not sent again.

// partProgress is the state of a part after one output.
type partProgress struct {
	Handover *mqttstore.Handover
	Relayed  []byte // the packet ids of the flights that the connection has been given
}

// progress returns nil if the connection must end with the part. An erasure stops a part to remove a shared filter, which the connection
// would add again.
func (r *relay) progress() *partProgress {
	n := r.session
	if n.hasSubjectFilter(func(string) bool { return true }) {
		return nil
	}
	o := &n.sender.flights
	out := &partProgress{Handover: n.hub.store.Handover(n.sender.progress(false))}
	for id, f := range o.byID {
		if f.inWindow && !slices.ContainsFunc(o.pubrels, func(p pendingPubrel) bool { return p.id == id }) {
			out.Relayed = append(out.Relayed, byte(id))
		}
	}
	return out
}

// rejoinExactlyOnce continues a shared subscription with QoS 2 in a part that has no record of it. Only a global group is sure to know what a
// persistent session has taken from it. Otherwise the session ends, and a group that went with its member begins again without a repeat.
func (r *relay) rejoinExactlyOnce(ctx context.Context, stored mqttstore.Subscription) error {
	n := r.session
	s := &n.sender.sources
	stored.Since, stored.Joined = n.server.clock.WallMs(), nil
	if err := s.addLate(ctx, stored); err != nil {
		return err
	}
	isLocal := func(m *membership) bool { return m.subscription.Filter == stored.Filter && m.group.IsLocal() }
	if !n.sender.stored.Persistent || slices.ContainsFunc(s.members, isLocal) {
		return errSessionLost()
	}
	return nil
}

// hold keeps restored flights from being sent again, because the connection waits for their acknowledgements.
func (o *flights) hold(ids []byte) {
	for _, id := range ids {
		if f := o.byID[uint16(id)]; f != nil && !f.inWindow {
			f.Sent, f.inWindow = true, true
			o.used++
		}
	}
	o.unsent = slices.DeleteFunc(o.unsent, func(f *flight) bool { return f.inWindow })
	o.pubrels = slices.DeleteFunc(o.pubrels, func(p pendingPubrel) bool { return slices.Contains(ids, byte(p.id)) })
}

// takeBack forgets the unwritten messages of a part that has ended, and returns its handover with what the client has done since, or nil
// if it has none. held lists the flights for which the connection needs no further packet.
func (o *flights) takeBack(p *part) (_ *mqttstore.Handover, held []byte) {
	o.takeReleased()
	o.takeMessages()
	state := p.state()
	if state.progress == nil {
		return nil, nil
	}
	o.unsent = slices.DeleteFunc(o.unsent, func(f *flight) bool {
		if f.part != p {
			return false
		}
		if o.unsentBytes -= f.message.size; f.QoS > 0 && !f.done && !f.received && !f.Released {
			delete(o.byID, f.PacketID)
			f.done = true
			state.progress.Relayed = slices.DeleteFunc(state.progress.Relayed, func(id byte) bool { return id == byte(f.PacketID) })
		}
		return true
	})
	h := *state.progress.Handover
	for _, id := range state.progress.Relayed {
		if o.byID[uint16(p.Slot)*slotSize+uint16(id)] == nil {
			h.Done = append(h.Done, id)
		}
	}
	for id, f := range o.byID {
		if f.part == p && (f.received || f.Released) {
			h.Received = append(h.Received, byte(id))
		}
		if f.part == p && (!f.received || f.Released) {
			held = append(held, byte(id))
		}
	}
	return &h, held
}

// reopen opens a part again if it was interrupted. Its unwritten messages come again, except those with QoS 0.
func (s *sources) reopen(p *part) {
	if !p.state().interrupted {
		return
	}
	<-p.done
	p.stop()
	r := s.partRequest(p)
	if p.state().hasOutput {
		r.Handover, r.Held = s.session.sender.flights.takeBack(p)
		r.Crashed, p.LeftAt = false, max(p.LeftAt, s.session.server.clock.WallMs()-breakMargin.Milliseconds())
	}
	p.stale, p.input, p.calls, p.popped, p.gone = true, partInput{}, 0, 0, nil
	p.start(r, s.wakeup)
}

// reopenParts opens the interrupted parts again once their messages are written.
func (s *sources) reopenParts() {
	for _, p := range s.parts {
		if p.state().interrupted && !p.hasMessages() && !slices.ContainsFunc(s.session.sender.flights.unsent, func(f *flight) bool { return f.part == p }) {
			s.reopen(p)
		}
	}
}

// storeHandover records the progress of a part whose connection has ended, for the case that its member leaves the region.
func (o *flights) storeHandover(p *part) {
	if !p.state().hasOutput {
		return
	}
	if p.Handover, _ = o.takeBack(p); p.Handover != nil {
		p.Handover = p.Handover.WithoutKeys()
	}
	p.Crashed = false
}
