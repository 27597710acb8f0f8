package streaming

import (
	"context"
	"errors"
	"hash/fnv"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/compute/subscription"
	"github.com/selvedge-db/selvedge/internal/env"
)

// running is a subscription that has consumers. Its goroutine reads the stream and stores positions; all else happens on the
// goroutines of its callers, under mu.
type running struct {
	book   *Book
	name   string
	stream Stream
	reader reader
	config Config
	clock  env.Clock
	kick   chan struct{} // holds one element when the goroutine has something to do
	ended  chan struct{} // closed when the goroutine has returned and the final position is stored
	// storing has an element while a position is being stored. It is taken before mu.
	storing chan struct{}

	mu        sync.Mutex
	machine   *subscription.Machine
	consumers map[uint64]*Consumer
	over      error // why no consumer can join any more; nil while the subscription runs
	replaced  bool  // the subscription ends at the next turn, so that it can be changed
	moved     bool  // the subscription ends at the next turn, because Config.Moved said so
	waiters   []flush
	dead      []Message // done in the position, and not yet in the dead-letter stream
	saved     time.Duration
	stored    uint64 // change of the machine in the position that was stored last
	passed    uint64 // changes since then that are messages nobody wanted
	round     uint64 // how often the goroutine has begun to read

	// Of the goroutine:
	changed <-chan struct{} // closed when there may be more to read than after the last turn
	end     subscription.ID // last message of the stream as of then; zero when it was not read to its end
}

// flush is a caller that waits until a change is durable.
type flush struct {
	change uint64
	done   chan struct{}
}

// retryStore is how long a failed write of a position waits before it is repeated.
const retryStore = time.Second

func (s *running) wake() {
	select {
	case s.kick <- struct{}{}:
	default:
	}
}

// hasMoved asks Config.Moved, and has the goroutine end the subscription if so. The caller holds mu.
func (s *running) hasMoved() bool {
	if !s.moved && s.config.Moved != nil && s.config.Moved() {
		s.moved = true
		s.wake()
	}
	return s.moved
}

// run is the goroutine of a subscription.
func (s *running) run(ctx context.Context) {
	defer s.book.forget(s)
	timer := s.clock.Timer(time.Hour)
	defer timer.Stop()
	for {
		s.look()
		more, err := s.fill()
		if err == nil {
			err = s.deliver()
		}
		wait := s.turn(ctx, &err)
		if ctx.Err() != nil {
			err = ErrClosed
		}
		if s.finish(err) {
			s.last(ctx)
			return
		}
		if more && s.room() {
			continue
		}
		s.tellLooked()
		timer.Reset(wait)
		select {
		case <-ctx.Done():
		case <-s.changed:
		case <-s.kick:
		case <-timer.C():
		}
	}
}

// look prepares to read what the stream has now. If that is nothing new since it was read to its end, fill need not read.
func (s *running) look() {
	if s.changed != nil {
		select {
		case <-s.changed:
		default:
			return
		}
	}
	s.changed, s.end = s.stream.Changed(), subscription.ID{}
}

// tellLooked tells consumers that have joined that they have what there is.
func (s *running) tellLooked() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.consumers {
		if !c.looked && c.joined < s.round {
			c.looked = true
			c.wake()
		}
	}
}

// room tells whether the window takes further messages.
func (s *running) room() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, _, most := s.machine.Wanted()
	return most > 0
}

// fill offers the machine the messages that it wants, and tells whether there may be more.
func (s *running) fill() (more bool, err error) {
	s.mu.Lock()
	s.round++
	s.machine.Tick(s.clock.Monotonic())
	these, after, most := s.machine.Wanted()
	s.mu.Unlock()
	var messages []Message
	switch {
	case len(these) > 0:
		for _, id := range these {
			m, ok, err := s.reader.message(id)
			if err != nil {
				return false, err
			}
			if ok {
				messages = append(messages, m)
			}
		}
		more = true
	case most > 0 && (s.end != after || after == subscription.ID{}):
		if messages, more, err = s.reader.after(after, most); err != nil {
			return false, err
		}
		if len(messages) > 0 {
			after = messages[len(messages)-1].ID
		}
		if !more && s.config.Wanted == nil { // else somebody else tells of changes, and not of all
			s.end = after
		}
		if len(messages) == 0 {
			return false, nil
		}
	default:
		return false, nil
	}
	offered := make([]subscription.Message, 0, len(messages))
	now, passed := s.clock.WallMs(), uint64(0)
	for i := range messages {
		m := &messages[i]
		one := subscription.Message{ID: m.ID, Key: hashOf(m.Key)}
		if m.Due != 0 {
			one.Delay = time.Duration(max(0, min(m.Due-now, maxDelay))) * time.Millisecond
		}
		if s.config.Wanted != nil && !s.config.Wanted(m) {
			if i < len(messages)-1 && len(these) == 0 {
				continue // the last one tells how far the stream was read
			}
			one.Done, one.Delay = true, 0
			passed++
		}
		offered = append(offered, one)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.machine.Offer(offered)
	s.passed += passed
	return more, nil
}

// maxDelay is in milliseconds: a year. Longer delays would not fit a Duration in the end.
const maxDelay = 365 * 24 * 3600 * 1000

// hashOf is never 0 for a key.
func hashOf(key []byte) uint64 {
	if len(key) == 0 {
		return 0
	}
	h := fnv.New64a()
	_, _ = h.Write(key)
	return max(1, h.Sum64())
}

// deliver hands messages to consumers, and collects those for the dead-letter stream.
func (s *running) deliver() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.moved {
		return ErrMoved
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
			return errors.Join(err, s.machine.Fail(d.ID, retryStore))
		}
		if _, open := s.machine.Holder(d.ID); found && open { // else its last consumer has acknowledged it after all
			s.dead = append(s.dead, m)
		}
		if err := s.machine.Done(d.ID); err != nil {
			return err
		}
	}
}

// turn stores the position if that is due, ends leases, and tells how long the goroutine may wait.
func (s *running) turn(ctx context.Context, failed *error) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock.Monotonic()
	wait := s.endLeases(now)
	if s.config.Wanted != nil {
		wait = min(wait, passPace) // the stream may tell of wanted messages alone
	}
	if at, ok := s.machine.Wake(); ok {
		wait = min(wait, max(0, at-now))
	}
	if *failed != nil {
		return min(wait, retryStore)
	}
	if !s.machine.Unstored() && len(s.dead) == 0 {
		s.answer(^uint64(0))
		return wait
	}
	pace := s.config.Pace
	if s.machine.Change()-s.stored == s.passed && len(s.dead) == 0 {
		pace = max(pace, passPace)
	}
	if due := s.saved + pace; due > now && len(s.waiters) == 0 && len(s.consumers) > 0 {
		return min(wait, due-now)
	}
	if *failed = s.store(ctx); *failed != nil {
		return retryStore
	}
	return 0 // failed attempts can go on
}

// passPace is the least time between two positions that differ in messages which nobody wanted.
const passPace = time.Minute

// store makes the position durable. It lets go of mu meanwhile.
func (s *running) store(ctx context.Context) error {
	s.mu.Unlock()
	s.storing <- struct{}{}
	defer func() { <-s.storing }()
	s.mu.Lock()
	return s.write(ctx)
}

// write is store for a caller that has taken storing.
func (s *running) write(ctx context.Context) error {
	p, change := s.machine.Position()
	dead, passed := s.dead, s.passed
	s.mu.Unlock()
	err := s.stream.Store(ctx, p.Append(nil), dead)
	s.mu.Lock()
	s.saved = s.clock.Monotonic()
	if err != nil {
		return err
	}
	s.dead = s.dead[len(dead):]
	s.machine.Stored(change)
	s.stored, s.passed = change, s.passed-passed
	s.answer(change)
	return nil
}

// answer releases the callers that wait for a change up to this one.
func (s *running) answer(change uint64) {
	left := s.waiters[:0]
	for _, w := range s.waiters {
		if w.change > change {
			left = append(left, w)
			continue
		}
		close(w.done)
	}
	s.waiters = left
}

// endLeases lets consumers leave whose lease is over, and tells how long the next one lasts.
func (s *running) endLeases(now time.Duration) time.Duration {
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

func (s *running) remove(c *Consumer, vanished bool) {
	if s.consumers[c.number] == nil {
		return
	}
	delete(s.consumers, c.number)
	s.machine.Leave(c.number, vanished)
	c.err, c.queue = ErrLeft, nil
	c.wake()
	s.wake()
}

// finish tells whether the subscription ends: for a reason that does not go away, or without consumers. In that case, messages that have used up
// their attempts leave for the dead-letter stream before; if they cannot now, they do when the next consumer joins.
func (s *running) finish(err error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if errors.Is(err, ErrGone) || errors.Is(err, ErrMoved) || errors.Is(err, ErrClosed) {
		s.over = err
	} else if s.replaced {
		s.over = ErrReplaced
	} else if len(s.consumers) == 0 && (err != nil || !s.machine.Dying()) {
		s.over = ErrLeft
	}
	if s.over == nil {
		return false
	}
	for _, c := range s.consumers {
		delete(s.consumers, c.number)
		s.machine.Leave(c.number, false)
		c.err, c.queue = s.over, nil
		c.wake()
	}
	return true
}

// last stores the final position, after transactions that store one.
func (s *running) last(ctx context.Context) {
	s.storing <- struct{}{}
	<-s.storing
	s.mu.Lock()
	defer s.mu.Unlock()
	if errors.Is(s.over, ErrGone) || errors.Is(s.over, ErrMoved) || !s.machine.Unstored() && len(s.dead) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	_ = s.store(ctx) // what is lost is delivered again
}
