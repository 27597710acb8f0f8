package delivery

import (
	"context"
	"errors"
	"hash/fnv"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// runner runs a subscription that has consumers. Its goroutine reads the stream and stores positions; all else happens on the
// goroutines of its callers, under mu.
type runner struct {
	parent *Subscriptions
	name   string
	stream Stream
	reader reader
	config Config
	clock  env.Clock
	kick   chan struct{} // holds one element when the goroutine has something to do
	ended  chan struct{} // closed when the goroutine has returned and the final position is stored
	// storing is a lock that is held while a position is being stored. It is acquired before mu.
	storing chan struct{}

	mu           sync.Mutex
	machine      *subscription.Machine
	consumers    map[uint64]*Consumer
	endErr       error // why no consumer can join any more; nil while the subscription runs
	repositioned bool  // the subscription ends in the next round, so that it can be changed
	moved        bool  // the subscription ends in the next round, because Config.Moved returned true
	waiters      []flushWaiter
	dead         []Message // messages that the position counts as done but that are not yet in the dead-letter stream
	storedAt     time.Duration
	stored       uint64 // the machine's change number in the last stored position
	skipped      uint64 // how many changes since then only skipped unwanted messages
	round        uint64 // how often the goroutine has begun to read

	// Only the runner's goroutine uses the fields below.
	changed <-chan struct{} // closed when there may be more to read than after the last round
	end     subscription.ID // the last message of the stream in that round; zero if the stream was not read to its end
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
	case s.kick <- struct{}{}:
	default:
	}
}

// hasMoved calls Config.Moved, and makes the goroutine end the subscription if that is true. The caller holds mu.
func (s *runner) hasMoved() bool {
	if !s.moved && s.config.Moved != nil && s.config.Moved() {
		s.moved = true
		s.wake()
	}
	return s.moved
}

// run is the goroutine of a subscription.
func (s *runner) run(ctx context.Context) {
	defer s.parent.forget(s)
	timer := s.clock.Timer(time.Hour)
	defer timer.Stop()
	for {
		s.watch()
		more, err := s.fill()
		if err == nil {
			err = s.deliver()
		}
		wait := s.maintain(ctx, &err)
		if ctx.Err() != nil {
			err = ErrClosed
		}
		if s.finish(err) {
			s.storeFinal(ctx)
			return
		}
		if more && s.hasRoom() {
			continue
		}
		s.signalCaughtUp()
		timer.Reset(wait)
		select {
		case <-ctx.Done():
		case <-s.changed:
		case <-s.kick:
		case <-timer.C():
		}
	}
}

// watch subscribes to the next change of the stream. Until that change, fill need not read past the end that it knows.
func (s *runner) watch() {
	if s.changed != nil {
		select {
		case <-s.changed:
		default:
			return
		}
	}
	s.changed, s.end = s.stream.Changed(), subscription.ID{}
}

// signalCaughtUp wakes the consumers for which the stream was read for the first time.
func (s *runner) signalCaughtUp() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.consumers {
		if !c.caughtUp && c.joined < s.round {
			c.caughtUp = true
			c.wake()
		}
	}
}

// hasRoom reports whether the window takes further messages.
func (s *runner) hasRoom() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, _, limit := s.machine.Wanted()
	return limit > 0
}

// fill offers the machine the messages that it wants, and reports whether there may be more.
func (s *runner) fill() (more bool, err error) {
	s.mu.Lock()
	s.round++
	s.machine.Tick(s.clock.Monotonic())
	pending, after, limit := s.machine.Wanted()
	s.mu.Unlock()
	var messages []Message
	switch {
	case len(pending) > 0:
		for _, id := range pending {
			m, ok, err := s.reader.message(id)
			if err != nil {
				return false, err
			}
			if ok {
				messages = append(messages, m)
			}
		}
		more = true
	case limit > 0 && (s.end != after || after == subscription.ID{}):
		if messages, more, err = s.reader.after(after, limit); err != nil {
			return false, err
		}
		if len(messages) > 0 {
			after = messages[len(messages)-1].ID
		}
		if !more && s.config.Wanted == nil { // a filtered stream does not signal every change
			s.end = after
		}
		if len(messages) == 0 {
			return false, nil
		}
	default:
		return false, nil
	}
	offered := make([]subscription.Message, 0, len(messages))
	now, skipped := s.clock.WallMs(), uint64(0)
	for i := range messages {
		m := &messages[i]
		offer := subscription.Message{ID: m.ID, Key: hashOf(m.Key)}
		if m.Due != 0 {
			offer.Delay = time.Duration(max(0, min(m.Due-now, maxDelay))) * time.Millisecond
		}
		if s.config.Wanted != nil && !s.config.Wanted(m) {
			if i < len(messages)-1 && len(pending) == 0 {
				continue // the last message is offered even if unwanted, to show how far the stream was read
			}
			offer.Done, offer.Delay = true, 0
			skipped++
		}
		offered = append(offered, offer)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.machine.Offer(offered)
	s.skipped += skipped
	return more, nil
}

// maxDelay is a year in milliseconds. It keeps sums of delays within a Duration.
const maxDelay = 365 * 24 * 3600 * 1000

// hashOf hashes a message key. It returns 0 only for an empty key.
func hashOf(key []byte) uint64 {
	if len(key) == 0 {
		return 0
	}
	h := fnv.New64a()
	_, _ = h.Write(key)
	return max(1, h.Sum64())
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
			s.consumers[d.Consumer].take(d)
			continue
		}
		s.mu.Unlock()
		m, found, err := s.reader.message(d.ID)
		s.mu.Lock()
		if err != nil {
			return errors.Join(err, s.machine.Fail(d.ID, storeRetryDelay))
		}
		if _, open := s.machine.Holder(d.ID); found && open { // if the message is not open, its last consumer has acknowledged it after all
			s.dead = append(s.dead, m)
		}
		if err := s.machine.Done(d.ID); err != nil {
			return err
		}
	}
}

// maintain stores the position if that is due, ends leases, and returns how long the goroutine may wait.
func (s *runner) maintain(ctx context.Context, failed *error) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock.Monotonic()
	wait := s.endLeases(now)
	if s.config.Wanted != nil {
		wait = min(wait, skippedStoreInterval) // the stream may signal only wanted messages
	}
	if at, ok := s.machine.Wake(); ok {
		wait = min(wait, max(0, at-now))
	}
	if *failed != nil {
		return min(wait, storeRetryDelay)
	}
	if !s.machine.Unstored() && len(s.dead) == 0 {
		s.releaseWaiters(^uint64(0))
		return wait
	}
	interval := s.config.StoreInterval
	if s.machine.Change()-s.stored == s.skipped && len(s.dead) == 0 {
		interval = max(interval, skippedStoreInterval)
	}
	if due := s.storedAt + interval; due > now && len(s.waiters) == 0 && len(s.consumers) > 0 {
		return min(wait, due-now)
	}
	if *failed = s.store(ctx); *failed != nil {
		return storeRetryDelay
	}
	return 0 // the failed attempts are stored, so their messages can be delivered again
}

// skippedStoreInterval is the minimum time between two stored positions that differ only in unwanted messages.
const skippedStoreInterval = time.Minute

// store makes the position durable. It releases mu while it waits.
func (s *runner) store(ctx context.Context) error {
	s.mu.Unlock()
	s.storing <- struct{}{}
	defer func() { <-s.storing }()
	s.mu.Lock()
	return s.write(ctx)
}

// write does the work of store. The caller holds the lock s.storing.
func (s *runner) write(ctx context.Context) error {
	p, change := s.machine.Position()
	dead, skipped := s.dead, s.skipped
	s.mu.Unlock()
	err := s.stream.Store(ctx, p.Append(nil), dead)
	s.mu.Lock()
	s.storedAt = s.clock.Monotonic()
	if err != nil {
		return err
	}
	s.dead = s.dead[len(dead):]
	s.machine.Stored(change)
	s.stored, s.skipped = change, s.skipped-skipped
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

// endLeases removes the consumers whose lease is over, and returns the time until the next lease ends.
func (s *runner) endLeases(now time.Duration) time.Duration {
	wait := time.Hour
	for _, c := range s.consumers {
		switch {
		case !c.leased:
		case s.machine.Has(c.number) == 0:
			s.remove(c, false)
		case c.until <= now:
			s.remove(c, true)
		default:
			wait = min(wait, c.until-now)
		}
	}
	return wait
}

func (s *runner) remove(c *Consumer, vanished bool) {
	if s.consumers[c.number] == nil {
		return
	}
	delete(s.consumers, c.number)
	s.machine.Leave(c.number, vanished)
	c.err, c.queue = ErrLeft, nil
	c.wake()
	s.wake()
}

// finish ends the subscription after a permanent error or its last consumer, and reports whether it did. Without an error it first waits until
// dead messages are in the dead-letter stream; after an error they go there when the next consumer joins.
func (s *runner) finish(err error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if errors.Is(err, ErrGone) || errors.Is(err, ErrStalePosition) || errors.Is(err, ErrClosed) {
		s.endErr = err
	} else if s.repositioned {
		s.endErr = ErrRepositioned
	} else if len(s.consumers) == 0 && (err != nil || !s.machine.HasExhausted()) {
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
	s.storing <- struct{}{}
	<-s.storing
	s.mu.Lock()
	defer s.mu.Unlock()
	if errors.Is(s.endErr, ErrGone) || errors.Is(s.endErr, ErrStalePosition) || !s.machine.Unstored() && len(s.dead) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	_ = s.store(ctx) // if this fails, the messages are delivered again
}
