package delivery

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/stream/parking"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// A consumer can acknowledge messages in the same transaction as the writes that they cause, so that both happen or neither does. The
// transaction does so by storing the subscription's position: the record of which messages are acknowledged. The subscription's runner, which
// delivers its messages, also stores positions, so the semaphore runner.storeLock is held from PrepareAcks until Finish.

// Ack is the acknowledgement of a message by the consumer that holds it.
type Ack struct {
	Consumer uint64
	ID       subscription.ID
}

// PendingAcks holds the position that a subscription will have once a transaction has acknowledged some messages. The transaction stores the position,
// and Finish reports the outcome. Until then no other position of the subscription is stored, and those messages go to no other consumer.
type PendingAcks struct {
	Stream          Stream
	*parking.Commit // what the transaction has to store

	runner *runner
	acks   []Ack
}

// PrepareAcks reserves messages for a transaction. A caller that prepares several subscriptions does so in the order of their names.
func (b *Subscriptions) PrepareAcks(ctx context.Context, name string, acks []Ack) (*PendingAcks, error) {
	b.mu.Lock()
	s := b.runners[name]
	b.mu.Unlock()
	if s == nil {
		return nil, ErrNotHeld
	}
	for {
		select {
		case s.storeLock <- struct{}{}:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		x, err := s.prepareAcks(acks)
		if x != nil {
			return x, nil
		}
		<-s.storeLock
		if err == nil {
			err = s.flush(ctx)
		}
		if err != nil {
			return nil, err
		}
	}
}

// prepareAcks does the work of PrepareAcks; the caller holds s.storeLock. It returns nil and no error if dead letters
// must be stored first, because the new position would count them as acknowledged.
func (s *runner) prepareAcks(acks []Ack) (*PendingAcks, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// The subscription may have ended, or another location may have taken it over.
	if s.endErr != nil || s.hasMoved() {
		return nil, ErrNotHeld
	}
	if len(s.deadLetters) > 0 {
		return nil, nil
	}
	for i, ack := range acks {
		c := s.consumers[ack.Consumer]
		queued := c != nil && slices.ContainsFunc(c.queue, func(d subscription.Delivery) bool { return d.ID == ack.ID })
		if c == nil || queued || !s.machine.PrepareAck(ack.Consumer, ack.ID) {
			s.finishAcks(acks[:i], false)
			return nil, ErrNotHeld
		}
	}
	s.machine.Tick(s.clock.Monotonic())
	// Changes to the parked messages are committed with the next position.
	c, err := s.parkingLot.Prepare(s.clock.WallMs(), nil)
	if err != nil {
		s.finishAcks(acks, false)
		return nil, err
	}
	return &PendingAcks{Stream: s.stream, Commit: c, runner: s, acks: acks}, nil
}

func (s *runner) finishAcks(acks []Ack, committed bool) {
	for _, ack := range acks {
		s.machine.FinishAck(ack.ID, committed)
	}
}

// Finish tells the subscription whether the transaction was committed.
func (x *PendingAcks) Finish(committed bool) {
	s := x.runner
	s.mu.Lock()
	// The subscription's state machine numbers the changes of its position. If none happened during the transaction, the stored
	// position is still current after finishAcks.
	unchanged := s.machine.Change() == x.Change
	s.finishAcks(x.acks, committed)
	if committed {
		if unchanged {
			x.Change = s.machine.Change()
		}
		s.parkingLot.MarkCommitted(x.Commit)
		s.machine.MarkStored(x.Change)
		s.releaseWaiters(x.Change)
	}
	s.mu.Unlock()
	<-s.storeLock
	s.wake()
}
