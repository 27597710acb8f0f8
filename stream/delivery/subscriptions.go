package delivery

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream/parking"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// A subscription is a durable position in a stream that several consumers can share, like a consumer group. When its first consumer joins, it
// gets a runner: a goroutine that reads messages into a bounded in-memory window and hands them out. Delayed and failed messages can be
// parked, that is, moved from the window to storage until they are due. This file starts, finds and removes the runners.

// Subscriptions holds the subscriptions of a fabric that have consumers. It is safe for concurrent use.
type Subscriptions struct {
	clock env.Clock
	ctx   context.Context
	stop  context.CancelFunc
	work  sync.WaitGroup

	mu      sync.Mutex
	runners map[string]*runner
	// retries preserves the retry times of failed messages while their subscription has no consumers. Parked messages, which are
	// stored with their due times, are not included.
	retries      map[string]retrySchedule
	lastConsumer atomic.Uint64 // number of the last consumer
}

type retrySchedule struct {
	retries subscription.Retries
	last    time.Duration // when all of them are due
}

// NewSubscriptions returns an empty set of subscriptions. Close ends its goroutines.
func NewSubscriptions(clock env.Clock) *Subscriptions {
	b := &Subscriptions{clock: clock, runners: map[string]*runner{}, retries: map[string]retrySchedule{}}
	// Start above the consumer numbers of earlier runs, so that a number that a client still holds matches no new consumer.
	b.lastConsumer.Store(uint64(max(0, clock.WallMs())) << 20)
	b.ctx, b.stop = context.WithCancel(context.Background())
	return b
}

// Close ends all consumers with ErrClosed and stores the positions.
func (b *Subscriptions) Close() {
	b.mu.Lock()
	b.stop()
	b.mu.Unlock()
	b.work.Wait()
}

// Start is the initial state and configuration of a subscription, loaded when its first consumer joins.
type Start struct {
	Stream         Stream
	Config         Config
	Position       subscription.Position
	FailedAttempts map[subscription.ID]uint16 // failed attempts of messages after the position
	Parked         parking.Source             // nil keeps all waiting messages in the window
}

// errEnding reports that a subscription is shutting down. The caller waits for that and starts it again.
var errEnding = errors.New("the subscription is ending")

// Join adds a consumer that holds at most window unacknowledged messages. The name identifies the subscription within the fabric; start loads
// the subscription if it has no consumers yet. mode says how consumers share the messages, and must match that of the present ones.
func (b *Subscriptions) Join(ctx context.Context, name string, window int, mode subscription.Mode, start func() (Start, error)) (*Consumer, error) {
	return b.JoinWith(ctx, make(chan struct{}, 1), name, window, mode, start)
}

// JoinWith is Join for a consumer of several subscriptions, which polls each with Ready and TryNext. It passes all of them one
// channel of capacity one, which is signalled when one of them has changed.
func (b *Subscriptions) JoinWith(ctx context.Context, ready chan struct{}, name string, window int, mode subscription.Mode, start func() (Start, error)) (*Consumer, error) {
	var c *Consumer
	err := b.withLocked(ctx, name, func(s *runner, created bool) error {
		if created {
			initial, err := start()
			if err != nil {
				return err
			}
			s.stream, s.config, s.reader.stream = initial.Stream, initial.Config, initial.Stream
			s.reader.wanted = initial.Config.Wanted
			s.machine = subscription.New(initial.Config.Config, initial.Position)
			s.machine.RestoreRetries(b.takeRetries(name))
			s.machine.RestoreAttempts(initial.FailedAttempts)
			s.parked, s.truncated = initial.Parked, initial.Stream.Truncated()
			if s.parkingLot, err = parking.Open(s.parked, s.machine); err != nil {
				return err
			}
		} else if len(s.consumers) == 0 && !s.isLingering() || s.hasMoved() {
			// The runner is about to end: it has no consumers and does not wait for new ones, or its partition has moved to another
			// location. This consumer may bring a different Start, so it waits for a new runner.
			return errEnding
		}
		if s.config.Mode != mode {
			return ErrMode
		}
		number := b.lastConsumer.Add(1)
		if err := s.machine.Join(number, window); err != nil {
			return err
		}
		c = &Consumer{runner: s, number: number, window: window, joinedRound: s.round, ready: ready}
		s.consumers[c.number] = c
		s.wake()
		return nil
	})
	return c, err
}

// WhileIdle changes a subscription that has no consumers. Consumers that arrive during the change wait.
func (b *Subscriptions) WhileIdle(ctx context.Context, name string, change func() error) error {
	return b.withLocked(ctx, name, func(s *runner, created bool) error {
		switch {
		case created:
			return change()
		case len(s.consumers) == 0: // the last one has just left
			s.config.Linger = 0
			s.wake()
			return errEnding
		}
		return ErrBusy
	})
}

// Replace changes a subscription after ending its consumers with ErrRepositioned.
func (b *Subscriptions) Replace(ctx context.Context, name string, change func() error) error {
	return b.withLocked(ctx, name, func(s *runner, created bool) error {
		if created {
			return change()
		}
		s.repositioned = true
		s.wake()
		return errEnding
	})
}

// Consumer returns the consumer with a number, or nil if it has left.
func (b *Subscriptions) Consumer(name string, number uint64) *Consumer {
	b.mu.Lock()
	s := b.runners[name]
	b.mu.Unlock()
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.consumers[number]
}

// Consumers counts the consumers of a subscription.
func (b *Subscriptions) Consumers(name string) int {
	b.mu.Lock()
	s := b.runners[name]
	b.mu.Unlock()
	if s == nil {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.consumers)
}

// Running reports whether a subscription has consumers, or is storing its position after the last one has left. It does not wait for the subscription.
func (b *Subscriptions) Running(name string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.runners[name] != nil
}

// withLocked calls do with the subscription locked. A newly created subscription starts its goroutine if do has added a consumer.
func (b *Subscriptions) withLocked(ctx context.Context, name string, do func(s *runner, created bool) error) error {
	for {
		s, created, err := b.getOrCreate(name)
		if err != nil {
			return err
		}
		if !created {
			s.mu.Lock()
		}
		if err = errEnding; s.endErr == nil {
			err = do(s, created)
		}
		idle := created && len(s.consumers) == 0
		if idle {
			s.endErr = ErrLeft
		}
		s.mu.Unlock()
		switch {
		case idle:
			b.removeRunner(s)
		case created:
			go s.run(b.ctx)
		}
		if !errors.Is(err, errEnding) {
			return err
		}
		select {
		case <-s.ended:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// getOrCreate returns the runner of a subscription. If created is true, this call has made it, and it is locked.
func (b *Subscriptions) getOrCreate(name string) (s *runner, created bool, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ctx.Err() != nil {
		return nil, false, ErrClosed
	}
	if s = b.runners[name]; s != nil {
		return s, false, nil
	}
	s = &runner{parent: b, name: name, clock: b.clock, wakeup: make(chan struct{}, 1), ended: make(chan struct{}),
		storeLock: make(chan struct{}, 1), consumers: map[uint64]*Consumer{}}
	s.mu.Lock()
	b.runners[name] = s
	b.work.Add(1)
	return s, true, nil
}

// removeRunner removes a subscription that has ended.
func (b *Subscriptions) removeRunner(s *runner) {
	b.saveRetries(s)
	b.mu.Lock()
	delete(b.runners, s.name)
	b.mu.Unlock()
	close(s.ended)
	if s.config.OnEnd != nil {
		s.config.OnEnd()
	}
	b.work.Done()
}

// saveRetries records when the failed messages of an ended runner may be delivered again. A pull consumer leaves with its last message, which
// can end the runner, and the next consumer must still observe the backoff.
func (b *Subscriptions) saveRetries(s *runner) {
	s.mu.Lock()
	var retries subscription.Retries
	if s.machine != nil {
		retries = s.machine.Retries()
	}
	s.mu.Unlock()
	now := b.clock.Monotonic()
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.retries, func(_ string, l retrySchedule) bool { return l.last <= now })
	if len(retries) > 0 {
		b.retries[s.name] = retrySchedule{retries, slices.Max(slices.Collect(maps.Values(retries)))}
	}
}

// takeRetries removes and returns what saveRetries has recorded.
func (b *Subscriptions) takeRetries(name string) subscription.Retries {
	b.mu.Lock()
	defer b.mu.Unlock()
	l := b.retries[name]
	delete(b.retries, name)
	return l.retries
}
