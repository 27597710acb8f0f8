package delivery

import (
	"cmp"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/stream/parking"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// A message that is due tomorrow, or that waits for a retry, should not hold up its subscription. So the subscription parks it: it stores
// a copy in a separate table, and moves on. When the message is due, the subscription recalls it: it loads the copy under a new ID.

// Ref identifies the message by its commit timestamp (Stamp) and its index in the batch. Unlike ID, it is valid at every location.
func (m *Message) Ref() parking.Ref { return parking.Ref{Stamp: m.Stamp, Index: m.ID.Index} }

// EncodeCopy encodes the message for parking, as a batch of one, without its Stamp and ID.
func (m *Message) EncodeCopy() []byte {
	data := codec.AppendMessagesHead(make([]byte, 0, m.size()), Producer([]Tag{m.Tag}), 1)
	data = codec.AppendMessage(data, &codec.Message{Key: m.Key, EventTime: m.EventTime, Due: m.Due, Properties: m.Properties, Payload: m.Payload, JSON: m.JSON})
	if m.Trace == "" {
		return data
	}
	return messages.WithTraces(data, []messages.TraceRun{{Trace: m.Trace}})
}

// DecodeCopy is the inverse of Message.EncodeCopy. The message shares the memory of data.
func DecodeCopy(data []byte) (Message, error) {
	r, m := codec.ReadMessages(data), codec.Message{}
	r.Next(&m)
	return Message{Key: m.Key, EventTime: m.EventTime, Due: m.Due, Properties: m.Properties, Payload: m.Payload, JSON: m.JSON, Tag: TagAt(r.Producer.Name, 0),
		Trace: messages.TraceAt(r.Producer.Name, 1, 0)}, r.Err()
}

// copyOf reads a message from the stream and encodes it for parking. Data is nil if the stream has deleted it.
func (s *runner) copyOf(id subscription.ID) (parking.Copy, error) {
	m, found, err := s.reader.message(id)
	if !found || err != nil {
		return parking.Copy{}, err
	}
	return parking.Copy{Ref: m.Ref(), Due: m.Due, Data: m.EncodeCopy()}, nil
}

// message reads a message from the stream or, if it was recalled, from its parked copy. s.parkingLot
// maps the new ID to the Ref under which the copy is stored. The caller does not hold mu.
func (s *runner) message(id subscription.ID) (m Message, found bool, err error) {
	if !id.Recalled() {
		m, found, err = s.reader.message(id)
		return m, found && !m.Stamp.Less(s.stream.Truncated()), err // the cache can be older than a truncation
	}
	s.mu.Lock()
	ref, recalled := s.parkingLot.Ref(id)
	s.mu.Unlock()
	if !recalled {
		return m, false, nil
	}
	data, err := parking.ReadCopy(s.parked, ref)
	if data == nil {
		return m, false, err
	}
	m, decodeErr := DecodeCopy(data)
	m.ID, m.Stamp = id, ref.Stamp
	return m, true, cmp.Or(err, decodeErr)
}

// Recalled returns the ID under which a message has returned from parking, if it has.
func (c *Consumer) Recalled(ref parking.Ref) (subscription.ID, bool) {
	c.runner.mu.Lock()
	defer c.runner.mu.Unlock()
	return c.runner.parkingLot.ID(ref)
}

// IsParked reports whether a message is parked, or on its way into or out of parking. It checks memory before the stored table, so it does not
// miss a message that a concurrent commit parks.
func (c *Consumer) IsParked(id subscription.ID, ref parking.Ref) (bool, error) {
	s := c.runner
	s.mu.Lock()
	_, unacked := s.machine.Holder(id)
	_, recalled := s.parkingLot.Ref(id)
	inTransit := s.machine.InTransit(id)
	s.mu.Unlock()
	if unacked || recalled {
		return inTransit, nil
	}
	data, err := parking.ReadCopy(s.parked, ref)
	return data != nil, err
}

// DoneParked acknowledges a message that was parked after its delivery to this consumer. With upTo it is cumulative, like DoneUpTo.
func (c *Consumer) DoneParked(id subscription.ID, ref parking.Ref, upTo bool) error {
	s := c.runner
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.lockStore()()
	defer s.wake()
	done := s.machine.Done
	if upTo {
		done = s.machine.DoneUpTo
	}
	switch {
	case upTo && !s.machine.Mode.Cumulative():
		return subscription.ErrCumulative
	case c.err != nil || !s.parkingLot.Acknowledge(c.number, id, ref, done):
		return ErrNotHeld
	}
	return nil
}
