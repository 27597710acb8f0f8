package delivery

import (
	"errors"
	"hash/fnv"
	"math"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/stream/parking"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// A subscription's backlog may not fit in memory. Its state machine (s.machine), which assigns messages to consumers, therefore holds only
// a bounded window of them, and the runner refills that from the stream. Messages that are delayed or await a retry would clog the window.
// They can be moved to a stored table ("parked" in s.parkingLot), and loaded again ("recalled") when they are due.

// fill reads messages into the window, and reports whether the stream may have more. Parked messages that are due come before new ones. It
// reads new ones only when a consumer has room, because a subscription restarts for each pull by a client, and each would otherwise read a
// whole window.
func (s *runner) fill() (more bool, err error) {
	s.mu.Lock()
	s.round++
	err = errors.Join(s.applyTruncation(), s.checkRoom())
	s.machine.Tick(s.clock.Monotonic())
	// pending lists the messages that were unacknowledged in the stored position from which the subscription started.
	pending, after, limit := s.machine.Wanted()
	demand, recalls, stalled := s.machine.Demand(), s.recallDue(), s.parkingLot.Stalled()
	s.mu.Unlock()
	if err != nil {
		return false, err
	}
	if len(pending) > 0 {
		err := s.fillPending(pending)
		return err == nil, err
	}
	if recalls {
		if recallAgain, err := s.recall(); recallAgain || err != nil {
			return err == nil, err
		}
	}
	switch {
	case s.streamEnd == after && after != subscription.ID{}: // the stream was already read to its end
		return false, nil
	case stalled: // further messages might have to be parked, and the table is full
		return false, s.checkStream()
	case limit == 0 || demand == 0:
		err := s.checkStream()
		return err == nil, err
	}
	messages, more, err := s.reader.readAfter(after, limit)
	if err == nil && len(messages) > 0 {
		after, err = messages[len(messages)-1].ID, s.offer(messages, false)
	}
	if err != nil {
		return false, err
	}
	if !more && s.config.Wanted == nil { // a filtered stream does not signal every change
		s.streamEnd = after
	}
	return more && len(messages) > 0, nil
}

// applyTruncation discards the messages that a new truncation of the stream has removed, so that they neither occupy consumers nor block
// later messages with the same key. The caller holds mu, which applyTruncation releases while it waits.
func (s *runner) applyTruncation() error {
	truncated := s.stream.Truncated()
	if !s.truncated.Less(truncated) {
		return nil
	}
	defer s.lockStore()()
	if err := s.parkingLot.Truncate(truncated); err != nil {
		return err
	}
	for _, c := range s.consumers {
		c.queue = slices.DeleteFunc(c.queue, func(d subscription.Delivery) bool { return !c.holds(d.ID) })
	}
	// A client leases the messages that it pulls. A lease that is now empty would hold back the next consumer of a failover subscription.
	s.endLeases(s.clock.Monotonic())
	s.truncated = truncated
	return nil
}

// capacityCheckInterval is how often a subscription whose table of parked messages is full checks it for room.
const capacityCheckInterval = 10 * time.Second

// checkRoom periodically checks whether a full table of parked messages accepts more again. The caller holds mu, which
// checkRoom releases while it waits.
func (s *runner) checkRoom() error {
	if !s.parkingLot.Full() || s.clock.Monotonic() < s.nextCapacityCheck {
		return nil
	}
	s.nextCapacityCheck = s.clock.Monotonic() + capacityCheckInterval
	defer s.lockStore()()
	return s.parkingLot.CheckCapacity()
}

// checkStream finds out whether the stream was dropped or replaced while fill has no reason to read it. Such a stream signals a change at once,
// and a read past its end returns the error.
func (s *runner) checkStream() error {
	select {
	case <-s.changed:
		return s.stream.Read(math.MaxInt64, func(uint64, []Message) bool { return false })
	default:
		return nil
	}
}

// fillPending offers the messages that the stored position has left unacknowledged.
func (s *runner) fillPending(pending []subscription.ID) error {
	var messages []Message
	for _, id := range pending {
		m, ok, err := s.reader.message(id)
		if err != nil {
			return err
		}
		if ok {
			messages = append(messages, m)
		}
	}
	return s.offer(messages, true)
}

// offer passes messages through the parking.Lot to the state machine. Those that the filter config.Wanted rejects are skipped
// or marked as done. pending is true if the messages come from fillPending.
func (s *runner) offer(messages []Message, pending bool) error {
	var offered []parking.Message
	now, skipped := s.clock.WallMs(), uint64(0)
	for i := range messages {
		m := &messages[i]
		offer := subscription.Message{ID: m.ID, Stamp: m.Stamp}
		switch {
		case s.config.Wanted == nil || s.config.Wanted(m):
			offer.Key, offer.Delay = hashOf(m.Key), parking.Until(m.Due, now)
		case i < len(messages)-1 && !pending:
			continue // the last message is offered even if unwanted, to show how far the stream was read
		default:
			offer.Done = true
			skipped++
		}
		offered = append(offered, parking.Message{Message: offer, Ref: m.Ref()})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.parkingLot.OfferNeedsCommit() {
		defer s.lockStore()()
	}
	err := s.parkingLot.Offer(offered, now)
	if err == nil {
		s.skippedChanges += skipped
	}
	return err
}

// recallDue reports whether parked messages are due and a consumer has room for them. The caller holds mu.
func (s *runner) recallDue() bool {
	at, ok := s.parkingLot.RecallAt()
	return ok && at <= s.clock.WallMs()
}

// recall moves the parked messages that are due back into the window. recallAgain is true if more should be recalled before the stream is read.
func (s *runner) recall() (recallAgain bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.lockStore()()
	// Another location may have taken over this partition of the subscription.
	if s.hasMoved() {
		return false, ErrStalePosition
	}
	return s.parkingLot.Recall(s.clock.WallMs())
}

// canFill reports whether fill has work to do at once. more is its last result, and failed is true if the last round ended with an error.
func (s *runner) canFill(more, failed bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, _, limit := s.machine.Wanted()
	return more && limit > 0 && s.machine.Demand() > 0 || !failed && s.recallDue()
}

// hashOf hashes a message key. It returns 0 only for an empty key.
func hashOf(key []byte) uint64 {
	if len(key) == 0 {
		return 0
	}
	h := fnv.New64a()
	_, _ = h.Write(key)
	return max(1, h.Sum64())
}
