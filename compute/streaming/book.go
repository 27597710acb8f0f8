package streaming

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/compute/subscription"
	"github.com/selvedge-db/selvedge/internal/env"
)

// Book holds the subscriptions of a location that have consumers. It is safe for concurrent use.
type Book struct {
	clock env.Clock
	ctx   context.Context
	stop  context.CancelFunc
	work  sync.WaitGroup

	mu   sync.Mutex
	open map[string]*running
	// later has the failed messages of subscriptions without consumers that wait for another delivery.
	later map[string]later
	next  atomic.Uint64 // number of the last consumer
}

type later struct {
	retries subscription.Retries
	last    time.Duration // when all of them are due
}

// NewBook makes an empty book. Close ends its goroutines.
func NewBook(clock env.Clock) *Book {
	b := &Book{clock: clock, open: map[string]*running{}, later: map[string]later{}}
	b.next.Store(uint64(max(0, clock.WallMs())) << 20) // beyond the numbers that were given before the start
	b.ctx, b.stop = context.WithCancel(context.Background())
	return b
}

// Close ends all consumers with ErrClosed and stores the positions.
func (b *Book) Close() {
	b.mu.Lock()
	b.stop()
	b.mu.Unlock()
	b.work.Wait()
}

// Start is what a subscription begins with when its first consumer joins.
type Start struct {
	Stream   Stream
	Config   Config
	Position subscription.Position
	Failed   map[subscription.ID]uint16 // attempts to handle messages behind the position
}

// errEnding tells that a subscription ends just now. It can be started again when that is done.
var errEnding = errors.New("the subscription is ending")

// Join adds a consumer that holds at most window messages. The name is that of the subscription within the location; start loads
// the subscription if it has no consumers yet. A consumer of another mode than those that are there is refused.
func (b *Book) Join(ctx context.Context, name string, window int, mode subscription.Mode, start func() (Start, error)) (*Consumer, error) {
	return b.JoinWith(ctx, make(chan struct{}, 1), name, window, mode, start)
}

// JoinWith is Join for a consumer of several subscriptions, which looks at each with Ready and Try. It gives all of them one channel with
// room for one element, which has an element when there is something to look at.
func (b *Book) JoinWith(ctx context.Context, ready chan struct{}, name string, window int, mode subscription.Mode, start func() (Start, error)) (*Consumer, error) {
	var c *Consumer
	err := b.with(ctx, name, func(s *running, fresh bool) error {
		if fresh {
			begin, err := start()
			if err != nil {
				return err
			}
			s.stream, s.config, s.reader.stream = begin.Stream, begin.Config, begin.Stream
			s.reader.wanted = begin.Config.Wanted
			s.machine = subscription.New(begin.Config.Config, begin.Position)
			s.machine.Delay(b.retriesOf(name))
			s.machine.Tried(begin.Failed)
		} else if len(s.consumers) == 0 || s.hasMoved() { // the others have just left, or will: this one may have another Start
			return errEnding
		}
		if s.config.Mode != mode {
			return ErrMode
		}
		number := b.next.Add(1)
		if err := s.machine.Join(number, window); err != nil {
			return err
		}
		c = &Consumer{of: s, number: number, window: window, joined: s.round, ready: ready}
		s.consumers[c.number] = c
		s.wake()
		return nil
	})
	return c, err
}

// Alone changes a subscription that has no consumers. Consumers that come meanwhile wait until the change is made.
func (b *Book) Alone(ctx context.Context, name string, change func() error) error {
	return b.with(ctx, name, func(s *running, fresh bool) error {
		switch {
		case fresh:
			return change()
		case len(s.consumers) == 0: // the last one has just left
			return errEnding
		}
		return ErrBusy
	})
}

// Replace changes a subscription whose consumers, if it has any, end with ErrReplaced before.
func (b *Book) Replace(ctx context.Context, name string, change func() error) error {
	return b.with(ctx, name, func(s *running, fresh bool) error {
		if fresh {
			return change()
		}
		s.replaced = true
		s.wake()
		return errEnding
	})
}

// Consumer finds a consumer by its number; nil if it has left.
func (b *Book) Consumer(name string, number uint64) *Consumer {
	b.mu.Lock()
	s := b.open[name]
	b.mu.Unlock()
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.consumers[number]
}

// Consumers counts the consumers of a subscription.
func (b *Book) Consumers(name string) int {
	b.mu.Lock()
	s := b.open[name]
	b.mu.Unlock()
	if s == nil {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.consumers)
}

// Running tells whether a subscription has consumers, or stores its position after the last one has left. It waits for nobody.
func (b *Book) Running(name string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.open[name] != nil
}

// with runs a function that has the subscription for itself. A fresh one begins to run if it has consumers then.
func (b *Book) with(ctx context.Context, name string, do func(s *running, fresh bool) error) error {
	for {
		s, fresh, err := b.find(name)
		if err != nil {
			return err
		}
		if !fresh {
			s.mu.Lock()
		}
		if err = errEnding; s.over == nil {
			err = do(s, fresh)
		}
		idle := fresh && len(s.consumers) == 0
		if idle {
			s.over = ErrLeft
		}
		s.mu.Unlock()
		switch {
		case idle:
			b.forget(s)
		case fresh:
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

// find gives a subscription. A fresh one is new and locked.
func (b *Book) find(name string) (s *running, fresh bool, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ctx.Err() != nil {
		return nil, false, ErrClosed
	}
	if s = b.open[name]; s != nil {
		return s, false, nil
	}
	s = &running{book: b, name: name, clock: b.clock, kick: make(chan struct{}, 1), ended: make(chan struct{}),
		storing: make(chan struct{}, 1), consumers: map[uint64]*Consumer{}}
	s.mu.Lock()
	b.open[name] = s
	b.work.Add(1)
	return s, true, nil
}

// forget takes out a subscription that has ended.
func (b *Book) forget(s *running) {
	b.keepRetries(s)
	b.mu.Lock()
	delete(b.open, s.name)
	b.mu.Unlock()
	close(s.ended)
	if s.config.Ended != nil {
		s.config.Ended()
	}
	b.work.Done()
}

// keepRetries notes when the failed messages of a subscription that has ended may be delivered again: a consumer that pulls leaves with its
// last message, and the next one must not have the failed ones at once.
func (b *Book) keepRetries(s *running) {
	s.mu.Lock()
	var retries subscription.Retries
	if s.machine != nil {
		retries = s.machine.Retries()
	}
	s.mu.Unlock()
	now := b.clock.Monotonic()
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.later, func(_ string, l later) bool { return l.last <= now })
	if len(retries) > 0 {
		b.later[s.name] = later{retries, slices.Max(slices.Collect(maps.Values(retries)))}
	}
}

// retriesOf takes what keepRetries has noted.
func (b *Book) retriesOf(name string) subscription.Retries {
	b.mu.Lock()
	defer b.mu.Unlock()
	l := b.later[name]
	delete(b.later, name)
	return l.retries
}
