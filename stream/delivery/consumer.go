package delivery

import (
	"context"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/stream/subscription"
)

// Consumer is one of the receivers among which a subscription's messages are divided. The subscription's runner reads the stream, and
// its state machine assigns each message to a consumer. That consumer "holds" the message until it acknowledges it, gives it back or
// times out. For a client that pulls a batch and acknowledges it in a later request, Lease keeps the messages held in between.
//
// Only one goroutine may call Next; the other methods are safe for concurrent use.
type Consumer struct {
	// Filter may be set before the first call of Next. The consumer acknowledges the messages that it hides.
	Filter Filter

	runner *runner
	number uint64
	ready  chan struct{} // signalled when the queue, err or caughtUp has changed

	// The fields below are guarded by runner.mu.
	window      int                     // the most unacknowledged messages that it may hold
	queue       []subscription.Delivery // assigned by the subscription.Machine, not yet taken by Next
	err         error                   // why there will be no further messages
	joinedRound uint64                  // the value of runner.round when the consumer joined
	caughtUp    bool                    // the stream has been read since the consumer joined, and its messages were delivered
	leased      bool                    // the consumer is removed automatically when it holds no messages, or when the lease ends
	leaseEnd    time.Duration           // the end of the lease, in monotonic time
}

func (c *Consumer) wake() {
	select {
	case c.ready <- struct{}{}:
	default:
	}
}

// enqueue queues a delivery. Deliveries that the consumer lost by a timeout leave the queue, so it is never longer than the window.
func (c *Consumer) enqueue(d subscription.Delivery) {
	c.queue = slices.DeleteFunc(c.queue, func(queued subscription.Delivery) bool { return queued.ID == d.ID && d.Failed > 0 })
	if len(c.queue) >= c.window {
		c.queue = slices.DeleteFunc(c.queue, func(queued subscription.Delivery) bool { return !c.holds(queued.ID) })
	}
	c.queue = append(c.queue, d)
	c.wake()
}

func (c *Consumer) holds(id subscription.ID) bool { return c.runner.machine.Holds(c.number, id) }

// Holds reports whether the consumer has a message and has not acknowledged it.
func (c *Consumer) Holds(id subscription.ID) bool {
	c.runner.mu.Lock()
	defer c.runner.mu.Unlock()
	return c.holds(id)
}

// pop returns the next delivery that the consumer still holds.
func (c *Consumer) pop() (subscription.Delivery, bool, error) {
	c.runner.mu.Lock()
	defer c.runner.mu.Unlock()
	for len(c.queue) > 0 {
		d := c.queue[0]
		c.queue = c.queue[1:]
		if c.holds(d.ID) {
			return d, true, nil
		}
	}
	return subscription.Delivery{}, false, c.err
}

// Next waits for a message.
func (c *Consumer) Next(ctx context.Context) (Delivery, error) {
	for {
		d, ok, err := c.TryNext()
		if ok || err != nil {
			return d, err
		}
		select {
		case <-ctx.Done():
			return Delivery{}, ctx.Err()
		case <-c.ready:
		}
	}
}

// TryNext returns the next message if there is one.
func (c *Consumer) TryNext() (Delivery, bool, error) {
	for {
		d, ok, err := c.pop()
		if !ok || err != nil {
			return Delivery{}, false, err
		}
		purges := c.runner.stream.Purges()
		m, found, err := c.runner.message(d.ID)
		if found && err == nil && c.Filter != nil {
			filtered := m // keeps m off the heap for consumers without a filter
			found, err = c.Filter(&filtered)
			m = filtered
		}
		if err != nil {
			_ = c.Fail(d.ID, 0) // else the message would wait for a timeout
			return Delivery{}, false, err
		}
		if found {
			return Delivery{Message: m, Failed: d.Failed, consumer: c, purges: purges}, true, nil
		}
		if err := c.Done(d.ID); err != nil { // the stream does not have the message any more, or it is hidden
			return Delivery{}, false, err
		}
	}
}

// HasNext reports whether a message is ready for Next. After the consumer has joined, it waits until the stream was read once.
func (c *Consumer) HasNext(ctx context.Context) bool {
	for {
		if ready, caughtUp := c.Ready(); ready || caughtUp {
			return ready
		}
		select {
		case <-ctx.Done():
			return false
		case <-c.ready:
		}
	}
}

// Ready reports whether a message is ready for Next, and whether the stream was read once after the consumer has joined.
func (c *Consumer) Ready() (ready, caughtUp bool) {
	c.runner.mu.Lock()
	defer c.runner.mu.Unlock()
	return len(c.queue) > 0, c.caughtUp || c.err != nil
}

// Number identifies the consumer in its fabric. Numbers are not reused.
func (c *Consumer) Number() uint64 { return c.number }

// acknowledge calls apply if the consumer still holds the message.
func (c *Consumer) acknowledge(id subscription.ID, apply func(m *subscription.Machine) error) error {
	s := c.runner
	s.mu.Lock()
	defer s.mu.Unlock()
	switch number, unacked := s.machine.Holder(id); {
	case c.err != nil:
		return c.err
	case !unacked:
		return s.machine.Done(id) // done already, or not yet read
	case number != c.number || slices.ContainsFunc(c.queue, func(d subscription.Delivery) bool { return d.ID == id }):
		return ErrNotHeld
	}
	err := apply(s.machine)
	s.wake()
	return err
}

// Done acknowledges a message. It is idempotent.
func (c *Consumer) Done(id subscription.ID) error {
	return c.acknowledge(id, func(m *subscription.Machine) error { return m.Done(id) })
}

// DoneUpTo acknowledges a message and the earlier ones of the stream that were delivered before it.
func (c *Consumer) DoneUpTo(id subscription.ID) error {
	return c.acknowledge(id, func(m *subscription.Machine) error { return m.DoneUpTo(id) })
}

// Fail asks for another delivery, after this delay at least. It counts as a failed attempt.
func (c *Consumer) Fail(id subscription.ID, delay time.Duration) error {
	return c.acknowledge(id, func(m *subscription.Machine) error {
		m.Tick(c.runner.clock.Monotonic()) // the wait begins now
		return m.Fail(id, delay)
	})
}

// Release gives a message back, so that any consumer can receive it at once. It does not count as a failed attempt.
func (c *Consumer) Release(id subscription.ID) error {
	return c.acknowledge(id, func(m *subscription.Machine) error { m.Release(id); return nil })
}

// Lease stops further deliveries. For the duration d, the consumer keeps the messages that it has received; those that it has not
// acknowledged by then go to others.
func (c *Consumer) Lease(d time.Duration) {
	s := c.runner
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.err != nil {
		return
	}
	for _, queued := range c.queue { // the caller has not taken these, so they go to others at once
		if c.holds(queued.ID) { // after a timeout, another consumer may hold it
			s.machine.Release(queued.ID)
		}
	}
	c.queue = nil
	s.machine.SetLimit(c.number, 0)
	c.leased, c.leaseEnd = true, s.clock.Monotonic()+d
	s.wake()
}

// Extend makes the lease end d from now, and restarts the timeout for acknowledgements.
func (c *Consumer) Extend(d time.Duration) error {
	s := c.runner
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.wake()
	now := s.clock.Monotonic()
	s.machine.Tick(now) // messages that have timed out are no longer held
	switch {
	case c.err != nil:
		return c.err
	case !c.leased || s.machine.InFlight(c.number) == 0:
		return ErrNotHeld
	}
	s.machine.Renew(c.number)
	c.leaseEnd = now + d
	return nil
}

// Leave ends the consumer. Its unacknowledged messages go to other consumers: at once, or as failed attempts if crashed is set,
// which means that it left without a clean close.
func (c *Consumer) Leave(crashed bool) {
	c.runner.mu.Lock()
	defer c.runner.mu.Unlock()
	c.runner.removeConsumer(c, crashed)
}

// Flush waits until all acknowledgements so far are durable. It also removes a leased consumer that holds no more messages, so that
// another can join a subscription that allows only one.
func (c *Consumer) Flush(ctx context.Context) error {
	s := c.runner
	s.mu.Lock()
	if c.leased && s.machine.InFlight(c.number) == 0 {
		s.removeConsumer(c, false)
	}
	s.mu.Unlock()
	return s.flush(ctx)
}

// flush waits until the current position and any dead letters are durable.
func (s *runner) flush(ctx context.Context) error {
	s.mu.Lock()
	if !s.machine.Unstored() && len(s.deadLetters) == 0 {
		s.mu.Unlock()
		return nil
	}
	w := flushWaiter{s.machine.Change(), make(chan struct{})}
	s.waiters = append(s.waiters, w)
	s.mu.Unlock()
	s.wake()
	select {
	case <-w.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-s.ended:
	}
	select {
	case <-w.done:
		return nil
	default:
		return ErrLeft
	}
}
