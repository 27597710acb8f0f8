package tail

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

const (
	firstPageEntries = 16
	firstRetryDelay  = 50 * time.Millisecond
	// idleInterval is how often an idle reader reads by itself, so that its position stays within the history.
	idleInterval = 30 * time.Second
	// The time for one read doubles after it has run out, because a member that is new to a reader may pass over its whole history.
	firstTimeout, maxTimeout = 15 * time.Second, 10 * time.Minute
)

// reader is the state of a Follower or Watcher in one scope. During fill it belongs to that goroutine.
type reader[T any] struct {
	clock         env.Clock
	waits         *Waits
	source, scope string
	advances      bool // see Follower.Advances
	tail          Tail[T]
	interrupted   atomic.Bool

	next      Request // after the last entry that was taken
	page      Page[T] // without the entries that were taken
	taken     int     // from page
	isIdle    bool    // page has reached the end of the source, and is taken completely
	goodUntil time.Duration
	err       error
}

func (r *reader[T]) take() Entry[T] {
	entry := r.page.Entries[0]
	r.page.Entries[0] = Entry[T]{} // releases the item
	r.page.Entries, r.taken = r.page.Entries[1:], r.taken+1
	if r.next.Position, r.next.Hint = entry.Position, cmp.Or(entry.Hint, r.next.Hint); len(r.page.Entries) == 0 {
		r.finishPage()
	}
	return entry
}

func (r *reader[T]) finishPage() {
	r.next.Position, r.next.Hint, r.isIdle = r.page.Position, r.page.Hint, !r.page.More
	if r.page.More {
		r.next.Limit = min(2*r.next.Limit, maxPageEntries)
	}
}

// dropPage forgets the entries that have expired. The next page has about as many as the client has taken in that time.
func (r *reader[T]) dropPage() {
	r.next.Limit, r.page, r.isIdle = r.taken+1, Page[T]{}, false
}

// fill reads until a page has entries.
func (r *reader[T]) fill(ctx context.Context) error {
	clock, from := r.clock, r.next.Position
	delay, timeout, dueAt := firstRetryDelay, firstTimeout, clock.Monotonic()+idleInterval
	for ctx.Err() == nil {
		took, err := r.read(ctx, timeout, dueAt)
		if r.interrupted.Store(err != nil); err != nil {
			if !Interrupted(err) || r.scope == "" {
				return err
			}
			if took >= timeout {
				timeout = min(2*timeout, maxTimeout)
			}
			_ = env.Sleep(ctx, clock, delay) // the loop checks the context
			r.isIdle, delay = false, min(2*delay, RefreshInterval)
			continue
		}
		if now := clock.Monotonic(); now >= dueAt && len(r.page.Entries) == 0 {
			if dueAt = now + idleInterval; r.advances && r.page.Position != from {
				r.page.Entries = []Entry[T]{{Position: r.page.Position}}
			}
		}
		if delay = firstRetryDelay; len(r.page.Entries) > 0 {
			return nil
		}
		r.finishPage()
	}
	return ctx.Err()
}

// read replaces the page. An idle reader first waits for its turn, or until dueAt.
func (r *reader[T]) read(ctx context.Context, timeout, dueAt time.Duration) (took time.Duration, err error) {
	if member := r.page.Member; r.isIdle && !r.page.Alone && member != "" {
		due := r.clock.Timer(dueAt - r.clock.Monotonic())
		done := r.waits.await(ctx, waitKey{r.source, r.scope, member}, r.page.Mark, due.C())
		due.Stop()
		defer func() { done(err == nil && r.page.Quiet && r.page.Member == member, r.page.Mark) }()
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	asked := r.clock.Monotonic()
	r.next.Wait = r.isIdle
	r.page, err = r.tail(ctx, r.next)
	received := r.clock.Monotonic()
	r.taken, r.goodUntil = 0, min(AnsweredAt(asked, received), received-r.page.Age)+MaxHold
	return received - asked, err
}
