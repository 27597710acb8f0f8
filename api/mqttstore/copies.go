package mqttstore

import (
	"errors"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/messages"
)

// An eviction can discard the message of a flight with QoS 2 (discarded.go). Only the client knows whether it has that message, and it
// recognizes a repeat only by the packet id. So the flight continues with the copy, and the cursor skips the copy. A flight without a copy
// goes on to its PUBREL, like that of any deleted message, so that the client frees the packet id before it is used again.

// arrivalMarginMs covers the offset between the clock that stamps a join and the one that records the arrival of a batch.
const arrivalMarginMs = 60_000

func (r *Ref) messageID() messages.ID { return messages.ID{Stamp: r.stamp, Index: r.id.Index} }

// countAsDelivered makes a cursor that has passed a discarded message skip its copies.
func (p *Progress) countAsDelivered(r *Ref) {
	if slices.ContainsFunc(p.Deferred, func(d Deferral) bool { return d.Stream == r.Stream && d.messageID() == r.messageID() }) {
		return // the flight is that of a shared subscription, and the cursor still owes the message
	}
	for i := range p.Cursors {
		if c := &p.Cursors[i]; c.Stream == r.Stream && !r.retained {
			delete(c.discarded.undelivered, r.messageID())
		}
	}
}

// redirectToCopies follows noteEvictions. It fails while this location may still publish a copy that a flight with QoS 2 needs: to
// resume without that flight would deliver later messages before it.
func (s *Store) redirectToCopies(p *Progress) error {
	missing, err := s.missingFlights(p)
	if err != nil {
		return translate(err)
	}
	for streamID, flights := range missing {
		if !slices.ContainsFunc(flights, func(f *Flight) bool { return f.QoS == 2 }) {
			continue // QoS 1 allows that the cursor delivers the copies as new messages
		}
		if pending, err := s.fabric.IsRecommitPending(); err != nil {
			return translate(err)
		} else if pending {
			return api.Fail(api.Overloaded, "the MQTT session has messages in flight that this location must publish again after its eviction: connect again later")
		}
		if source, exists := s.StreamByID(streamID); exists {
			if err := s.redirectIn(&source, p, flights); err != nil && !errors.Is(err, ErrGone) {
				return err
			}
		}
	}
	return nil
}

// missingFlights returns the unreleased flights whose messages an eviction may have discarded, by Stream.ID.
func (s *Store) missingFlights(p *Progress) (map[string][]*Flight, error) {
	if len(p.Flights) == 0 {
		return nil, nil
	}
	v := s.fabric.View()
	defer closeView(v)
	self, members := s.fabric.Membership()
	stored, missing := v.Vector(), map[string][]*Flight{}
	for i := range p.Flights {
		f := &p.Flights[i]
		if f.Released || f.retained || f.copy != "" || !mayBeDiscarded(f.stamp, self, members, stored) {
			continue
		}
		coll, exists := v.FindStream(f.StreamName())
		if !exists || coll.Stream == nil || coll.Local {
			continue
		}
		if _, found, err := v.BatchOf(coll, f.stamp); err != nil {
			return nil, err
		} else if !found {
			missing[f.Stream] = append(missing[f.Stream], f)
		}
	}
	return missing, nil
}

// rejoinTime returns when the location of an origin first joined again, in Unix milliseconds. It has published no copy before that.
// The result is math.MaxInt64 if it has not returned.
func rejoinTime(members member.Table, origin clock.Origin) int64 {
	writer, _ := members.ByOrigin(origin)
	first := int64(math.MaxInt64)
	for _, m := range members.Members() {
		if m.Name == writer.Name && m.Incarnation > writer.Incarnation {
			first = min(first, m.Incarnation.Millis())
		}
	}
	return first
}

// redirectIn looks for the copies of the missing messages of one stream.
func (s *Store) redirectIn(source *Stream, p *Progress, flights []*Flight) error {
	_, members := s.fabric.Membership()
	since := int64(math.MaxInt64)
	wanted := map[messages.ID][]*Flight{} // a shared subscription can deliver the same message as the cursor
	for _, f := range flights {
		since, wanted[f.messageID()] = min(since, rejoinTime(members, f.stamp.Origin)), append(wanted[f.messageID()], f)
	}
	if since == math.MaxInt64 {
		return nil
	}
	ctx, cancel := s.timeoutContext()
	defer cancel()
	at, err := source.At(ctx, since-arrivalMarginMs)
	for more := true; more && err == nil && len(wanted) > 0; {
		// A message without a copy makes the search read to the end, and a failure for that reason would recur at every CONNECT.
		if ctx.Err() != nil {
			s.config.Log.Warn("the search for messages that were published again after an eviction took too long: an MQTT session may get some twice",
				"stream", source.Name, "messages", len(wanted))
			return nil
		}
		at, more, err = source.Read(at, func(m *Message) bool {
			for _, original := range m.originals {
				for _, f := range wanted[original] {
					p.countAsDelivered(&f.Ref)
					f.Ref = m.Ref
				}
				delete(wanted, original)
			}
			return len(wanted) > 0
		})
	}
	return err
}
