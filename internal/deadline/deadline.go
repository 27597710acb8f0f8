// Package deadline provides a context deadline that long-running work can suspend. For example, a request that truncates a
// large collection keeps a time limit on its waits, while the truncation itself may take as long as it needs.
package deadline

import (
	"context"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// suspendable is a context whose deadline can move, unless it is still fixed.
type suspendable struct {
	context.Context
	clock   env.Clock
	timeout time.Duration
	done    chan struct{}

	mu          sync.Mutex
	deadline    time.Duration // monotonic
	fixed       time.Time     // the deadline that Fixed has set; zero once it can move
	suspensions int
	err         error
}

type key struct{}

// After returns a context that ends after a timeout, like that of context.WithTimeout, unless Suspend stops the time.
func After(parent context.Context, clock env.Clock, timeout time.Duration) (context.Context, context.CancelFunc) {
	return start(parent, clock, timeout, time.Time{})
}

// Fixed returns a context that reports its deadline and ignores Suspend. Restart turns it into one like that of After.
func Fixed(parent context.Context, clock env.Clock, timeout time.Duration) (context.Context, context.CancelFunc) {
	return start(parent, clock, timeout, time.UnixMilli(clock.WallMs()).Add(timeout))
}

func start(parent context.Context, clock env.Clock, timeout time.Duration, fixed time.Time) (context.Context, context.CancelFunc) {
	parent, cancel := context.WithCancel(parent)
	s := &suspendable{Context: parent, clock: clock, timeout: timeout, fixed: fixed, done: make(chan struct{}), deadline: clock.Monotonic() + timeout}
	go func() {
		for left := timeout; left > 0; {
			left = s.remaining(env.Sleep(parent, clock, left))
		}
	}()
	return s, cancel
}

// remaining is the time until the deadline can pass. It ends the context and returns 0 when the deadline has passed or the parent has ended.
func (s *suspendable) remaining(parentErr error) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch left := s.deadline - s.clock.Monotonic(); {
	case parentErr != nil:
		s.err = parentErr
	case s.suspensions > 0:
		return s.timeout
	case left > 0:
		return left
	default:
		s.err = context.DeadlineExceeded
	}
	close(s.done)
	return 0
}

// Suspend pauses the deadline of a context created by After. Calling resume restarts the full timeout. Other contexts are not affected.
func Suspend(ctx context.Context) (resume func()) {
	s, ok := ctx.Value(key{}).(*suspendable)
	if !ok {
		return func() {}
	}
	if !s.fixedDeadline().IsZero() {
		return Suspend(s.Context)
	}
	s.adjust(1)
	return func() { s.adjust(-1) }
}

// Restart gives a context created by After or Fixed its full timeout again.
func Restart(ctx context.Context) {
	if s, ok := ctx.Value(key{}).(*suspendable); ok {
		s.adjust(0)
	}
}

func (s *suspendable) adjust(suspensions int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.suspensions += suspensions
	s.deadline, s.fixed = s.clock.Monotonic()+s.timeout, time.Time{}
}

func (s *suspendable) fixedDeadline() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fixed
}

// Deadline implements context.Context. It does not report a deadline that can move.
func (s *suspendable) Deadline() (time.Time, bool) {
	end, ok := s.Context.Deadline()
	if own := s.fixedDeadline(); !own.IsZero() && (!ok || own.Before(end)) {
		return own, true
	}
	return end, ok
}

// Done implements context.Context.
func (s *suspendable) Done() <-chan struct{} { return s.done }

// Err implements context.Context.
func (s *suspendable) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// Value implements context.Context.
func (s *suspendable) Value(k any) any {
	if k == (key{}) {
		return s
	}
	return s.Context.Value(k)
}
