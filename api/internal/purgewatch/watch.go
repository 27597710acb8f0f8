// Package purgewatch ends the results that a location holds for clients, such as cursors, when a scope that they have read is purged.
//
// A result is good for fabric.MaxHold after its beginning, or after the last answer of each region that it has read. A member confirms
// a purge only that long after it has noted it. So a receipt needs no list of results, and waits for no location that is cut off.
//
// Not guaranteed: that a result survives the purge of a subject which it does not show.
//
// Units: times are those of the monotonic clock of one machine. Only their differences travel.
package purgewatch

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/scope/tail"
)

// ErrPurged says that a scope was purged or dropped after a result had begun.
var ErrPurged = errors.New("an erasure has run in a scope that the result has read")

const (
	// renewAfter is the age at which an answer is renewed in the background, so that a busy reader does not wait for the next.
	renewAfter = fabric.MaxHold / 2
	askTimeout = 3 * time.Second
)

// Watch asks regions about their purges, once for all results of a machine. It is safe for concurrent use.
type Watch struct {
	notes *Notes
	ask   func(context.Context, regional.Ref) (Answer, error)
	clock env.Clock

	ctx     context.Context
	cancel  context.CancelFunc
	workers sync.WaitGroup

	mu      sync.Mutex // guards the map, its values and the start of workers
	regions map[regional.Ref]*regionState
}

type regionState struct {
	last       Answer
	purgedAt   time.Duration // of last
	endedAt    time.Duration // results that began until then are ended, whatever later answers say
	answeredAt time.Duration
	askedAt    time.Duration
	pending    *question
}

type question struct {
	done chan struct{}
	err  error
}

// New returns a watch, which must be closed.
func New(notes *Notes, ask func(context.Context, regional.Ref) (Answer, error)) *Watch {
	w := &Watch{notes: notes, ask: ask, clock: notes.clock(), regions: map[regional.Ref]*regionState{}}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	return w
}

// Close ends all questions and guards. w may be nil.
func (w *Watch) Close() {
	if w == nil {
		return
	}
	w.mu.Lock()
	w.cancel()
	w.mu.Unlock()
	w.workers.Wait()
}

// state needs w.mu.
func (w *Watch) state(ref regional.Ref) *regionState {
	r := w.regions[ref]
	if r == nil {
		r = &regionState{purgedAt: never, endedAt: never, answeredAt: never, askedAt: never}
		w.regions[ref] = r
	}
	return r
}

// renew asks a region, unless a question is on its way. It needs w.mu.
func (w *Watch) renew(ref regional.Ref, r *regionState) *question {
	if r.pending != nil {
		return r.pending
	}
	q := &question{done: make(chan struct{})}
	if w.ctx.Err() != nil {
		q.err = errcode.Fail(errcode.ShuttingDown, "")
		close(q.done)
		return q
	}
	r.pending, r.askedAt = q, w.clock.Monotonic()
	w.workers.Go(func() {
		defer close(q.done)
		ctx, cancel := context.WithTimeout(w.ctx, askTimeout)
		defer cancel()
		answer, err := w.ask(ctx, ref)
		w.mu.Lock()
		defer w.mu.Unlock()
		switch r.pending = nil; {
		case err == nil:
			r.record(answer, w.clock.Monotonic())
		case errcode.From(err).Code == errcode.RegionNotFound:
			r.endedAt = w.clock.Monotonic()
		default:
			e := errcode.Fail(errcode.RegionUnreachable, "region %s cannot confirm that it has erased nothing of this result: repeat the request", ref.Region)
			e.Region = ref.Region
			q.err = e.WithCause(err)
		}
	})
	return q
}

func (r *regionState) record(a Answer, now time.Duration) {
	switch {
	case a.Ago == 0:
	case a.Member == r.last.Member && a.At == r.last.At && r.last.Ago != 0:
		r.purgedAt = min(r.purgedAt, now-a.Ago) // the quickest reply is the most exact
	default:
		r.endedAt, r.purgedAt = max(r.endedAt, r.purgedAt), now-a.Ago
		if a.Member != r.last.Member { // the previous member may have purged later than this one
			r.endedAt = max(r.endedAt, r.answeredAt)
		}
	}
	r.last, r.answeredAt = a, tail.AnsweredAt(r.askedAt, now)
}
