package delivery

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream/parking"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// runner delivers a stream's messages to the consumers of one durable subscription, at least once. In each round, its goroutine reads
// messages into a bounded in-memory window, hands them out, and, when due, stores the position, which says what has been acknowledged.
// Delayed messages and those that await a retry can be parked: moved from the window to storage until they are due. All else happens on
// the goroutines of its callers, under mu.
type runner struct {
	parent *Subscriptions
	name   string
	stream Stream
	reader reader
	parked parking.Source
	config Config
	clock  env.Clock
	wakeup chan struct{} // holds one element when the goroutine has something to do
	ended  chan struct{} // closed when the goroutine has returned and the final position is stored
	// storeLock is a lock that is held while a position is being stored. It is acquired before mu.
	storeLock chan struct{}

	mu             sync.Mutex
	machine        *subscription.Machine // decides which consumer gets which message, and numbers the changes of the position
	parkingLot     *parking.Lot          // the parked messages
	consumers      map[uint64]*Consumer
	endErr         error // why no consumer can join any more; nil while the subscription runs
	repositioned   bool  // the subscription ends in the next round, so that it can be changed
	moved          bool  // the subscription ends in the next round, because it can no longer store positions; see hasMoved
	waiters        []flushWaiter
	deadLetters    []Message     // messages that the position counts as done but that are not yet in the dead-letter stream
	leftAt         time.Duration // when a consumer last left
	storedAt       time.Duration
	storedChange   uint64 // the machine's change number in the last stored position
	skippedChanges uint64 // counts the changes since then that only skipped messages that the filter Config.Wanted rejects
	round          uint64 // counts the iterations of run

	// Only the runner's goroutine uses the fields below.
	changed   <-chan struct{} // closed when there may be more to read than after the last round
	streamEnd subscription.ID // the last message of the stream in that round; zero if the stream was not read to its end
	truncated clock.Stamp     // the last truncation that the machine reflects

	nextCapacityCheck time.Duration // when to check again whether a full lot accepts messages
}

// flushWaiter is a caller that waits until a change is durable.
type flushWaiter struct {
	change uint64
	done   chan struct{}
}

// storeRetryDelay is how long a failed write of a position waits before it is repeated.
const storeRetryDelay = time.Second

func (s *runner) wake() {
	select {
	case s.wakeup <- struct{}{}:
	default:
	}
}

// hasMoved reports whether this runner has lost the right to store positions, and if so makes the goroutine end the subscription. That
// happens, for example, when another location takes over this runner's partition of a global subscription. The caller holds mu.
func (s *runner) hasMoved() bool {
	if !s.moved && s.config.Moved != nil && s.config.Moved() {
		s.moved = true
		s.wake()
	}
	return s.moved
}

// run is the goroutine of a subscription.
func (s *runner) run(ctx context.Context) {
	defer s.parent.removeRunner(s)
	timer := s.clock.Timer(time.Hour)
	defer timer.Stop()
	for {
		s.watchStream()
		more, err := s.fill() // loads more messages into the machine's in-memory window
		if err == nil {
			err = s.deliver()
		}
		wait := s.maintain(ctx, &err)
		if ctx.Err() != nil {
			err = ErrClosed
		}
		if s.endIfDone(err) {
			s.storeFinal(ctx)
			return
		}
		if s.canFill(more, err != nil) {
			continue
		}
		s.signalCaughtUp()
		timer.Reset(wait)
		select {
		case <-ctx.Done():
		case <-s.changed:
		case <-s.wakeup:
		case <-timer.C():
		}
	}
}

// watchStream subscribes to the next change of the stream. Until that change, fill need not read past the end that it knows.
func (s *runner) watchStream() {
	if s.changed != nil {
		select {
		case <-s.changed:
		default:
			return
		}
	}
	s.changed, s.streamEnd = s.stream.Changed(), subscription.ID{}
}

// signalCaughtUp wakes the consumers for which the stream was read for the first time.
func (s *runner) signalCaughtUp() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.consumers {
		if !c.caughtUp && c.joinedRound < s.round {
			c.caughtUp = true
			c.wake()
		}
	}
}

// deliver hands messages to consumers, and collects those for the dead-letter stream.
func (s *runner) deliver() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.moved {
		return ErrStalePosition
	}
	for {
		d, ok := s.machine.Next()
		if !ok {
			return nil
		}
		if !d.Dead {
			s.consumers[d.Consumer].enqueue(d)
			continue
		}
		s.mu.Unlock()
		m, found, err := s.message(d.ID)
		s.mu.Lock()
		if err != nil {
			return errors.Join(err, s.machine.Fail(d.ID, storeRetryDelay))
		}
		if _, unacked := s.machine.Holder(d.ID); found && unacked { // otherwise the stream has deleted it, or its last consumer has acknowledged it after all
			s.deadLetters = append(s.deadLetters, m)
		}
		if err := s.machine.Done(d.ID); err != nil {
			return err
		}
	}
}

// maintain stores the position if that is due, ends leases, and returns how long the goroutine may wait. It stores nothing
// if *failed is already an error, and sets *failed if storing fails.
func (s *runner) maintain(ctx context.Context, failed *error) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock.Monotonic()
	wait := s.endLeases(now)
	if len(s.consumers) == 0 && s.config.Linger > 0 {
		wait = min(wait, s.config.Linger)
	}
	if s.config.Wanted != nil {
		wait = min(wait, skippedStoreInterval) // the stream may signal only wanted messages
	}
	if s.parkingLot.Full() {
		wait = min(wait, capacityCheckInterval)
	}
	if at, ok := s.machine.NextDeadline(); ok {
		wait = min(wait, max(0, at-now))
	}
	if *failed != nil {
		return min(wait, storeRetryDelay)
	}
	if at, ok := s.parkingLot.RecallAt(); ok { // when the next parked message is due
		wait = min(wait, parking.Until(at, s.clock.WallMs()))
	}
	if !s.parkingLot.Unstored() && len(s.deadLetters) == 0 {
		s.releaseWaiters(^uint64(0))
		return wait
	}
	if due := s.nextStoreTime(now); due > now && len(s.waiters) == 0 && len(s.consumers) > 0 {
		return min(wait, due-now)
	}
	if *failed = s.store(ctx); *failed != nil {
		return storeRetryDelay
	}
	return 0 // the failed attempts are stored, so their messages can be delivered again
}

// nextStoreTime returns when unstored changes are stored, unless a caller waits for them.
func (s *runner) nextStoreTime(now time.Duration) time.Duration {
	due := s.storedAt + s.config.StoreInterval
	if at, ok := s.parkingLot.CommitDeadline(); ok {
		return min(due, now+parking.Until(at, s.clock.WallMs()))
	}
	// If the position has only moved past filtered-out messages, storing it can wait longer.
	if s.machine.Change()-s.storedChange == s.skippedChanges && len(s.deadLetters) == 0 && !s.machine.MayPark() {
		return max(due, s.storedAt+skippedStoreInterval)
	}
	return due
}

// skippedStoreInterval is the minimum time between two stored positions that differ only in unwanted messages.
const skippedStoreInterval = time.Minute

// store makes the position durable. It releases mu while it waits.
func (s *runner) store(ctx context.Context) error {
	defer s.lockStore()()
	return s.write(ctx)
}

// lockStore acquires s.storeLock for a caller that holds mu, which it releases while it waits.
func (s *runner) lockStore() (unlock func()) {
	s.mu.Unlock()
	s.storeLock <- struct{}{}
	s.mu.Lock()
	return func() { <-s.storeLock }
}

// write does the work of store. The caller holds s.storeLock.
func (s *runner) write(ctx context.Context) error {
	s.machine.Tick(s.clock.Monotonic())
	c, err := s.parkingLot.Prepare(s.clock.WallMs(), s.copyOf) // builds the commit of the position and the messages to park
	if err != nil {
		return err
	}
	change, dead, skipped := c.Change, s.deadLetters, s.skippedChanges
	s.mu.Unlock()
	err = s.stream.Store(ctx, c, dead)
	s.mu.Lock()
	s.storedAt = s.clock.Monotonic()
	if err != nil {
		return err
	}
	s.deadLetters = s.deadLetters[len(dead):]
	s.parkingLot.MarkCommitted(c)
	s.machine.MarkStored(change)
	s.storedChange, s.skippedChanges = change, s.skippedChanges-skipped
	s.releaseWaiters(change)
	return nil
}

// releaseWaiters releases the callers that wait for a change up to this one.
func (s *runner) releaseWaiters(change uint64) {
	remaining := s.waiters[:0]
	for _, w := range s.waiters {
		if w.change > change {
			remaining = append(remaining, w)
			continue
		}
		close(w.done)
	}
	s.waiters = remaining
}

// endLeases removes the consumers whose lease is over, and returns the time until the next lease ends. A leased consumer need not leave
// by itself: it is also removed as soon as it holds no messages.
func (s *runner) endLeases(now time.Duration) time.Duration {
	wait := time.Hour
	for _, c := range s.consumers {
		switch {
		case !c.leased:
		case s.machine.InFlight(c.number) == 0:
			s.removeConsumer(c, false)
		case c.leaseEnd <= now:
			s.removeConsumer(c, true)
		default:
			wait = min(wait, c.leaseEnd-now)
		}
	}
	return wait
}

// removeConsumer detaches a consumer. If crashed is set, its unacknowledged messages count a failed attempt. The caller holds mu.
func (s *runner) removeConsumer(c *Consumer, crashed bool) {
	if s.consumers[c.number] == nil {
		return
	}
	delete(s.consumers, c.number)
	s.leftAt = s.clock.Monotonic()
	s.machine.Tick(s.leftAt) // the wait for a retry begins now
	s.machine.Leave(c.number, crashed)
	s.parkingLot.Leave(c.number)
	c.err, c.queue = ErrLeft, nil
	c.wake()
	s.wake()
}

// isLingering reports whether a subscription without consumers waits for the next one. The caller holds mu.
func (s *runner) isLingering() bool {
	_, _, room := s.machine.Wanted() // the free space in the window; lingering pays only if messages were read ahead
	return room < s.config.Window && s.clock.Monotonic() < s.leftAt+s.config.Linger
}

// endIfDone ends the subscription after a permanent error or its last consumer, and reports whether it did. Without an error it first waits until
// dead messages are in the dead-letter stream; after an error they go there when the next consumer joins.
func (s *runner) endIfDone(err error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if errors.Is(err, ErrGone) || errors.Is(err, ErrStalePosition) || errors.Is(err, ErrClosed) {
		s.endErr = err
	} else if s.repositioned {
		s.endErr = ErrRepositioned
	} else if len(s.consumers) == 0 && (err != nil || !s.isLingering() && !s.machine.HasExhausted()) {
		s.endErr = ErrLeft
	}
	if s.endErr == nil {
		return false
	}
	for _, c := range s.consumers {
		delete(s.consumers, c.number)
		s.machine.Leave(c.number, false)
		c.err, c.queue = s.endErr, nil
		c.wake()
	}
	return true
}

// storeFinal stores the last position, after any transaction that is storing one.
func (s *runner) storeFinal(ctx context.Context) {
	s.storeLock <- struct{}{}
	<-s.storeLock
	s.mu.Lock()
	defer s.mu.Unlock()
	if errors.Is(s.endErr, ErrGone) || errors.Is(s.endErr, ErrStalePosition) || !s.parkingLot.Unstored() && len(s.deadLetters) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	_ = s.store(ctx) // if this fails, the messages are delivered again
}
