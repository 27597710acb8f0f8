package purgewatch

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
)

// Result stands for data that waits for a client. It is safe for concurrent use. A nil Result never ends.
type Result struct {
	watch     *Watch
	parent    regional.Ref
	regions   func() []string
	began     time.Duration
	nextCheck atomic.Int64 // until then Check only reads the clock
}

// Begin returns a result whose first read was at most age ago. regions lists those of the fabric that it has read so far.
func (w *Watch) Begin(tenant, parent string, age time.Duration, regions func() []string) *Result {
	r := &Result{watch: w, parent: regional.Ref{Tenant: tenant, Fabric: parent}, regions: regions, began: w.clock.Monotonic() - age}
	r.nextCheck.Store(int64(r.began + renewAfter))
	return r
}

// Check must precede each delivery of a part of the result. ErrPurged is final. After another error a later call may succeed.
func (r *Result) Check(ctx context.Context) error {
	if r == nil || r.watch.clock.Monotonic() < time.Duration(r.nextCheck.Load()) {
		return nil
	}
	for {
		awaited, err := r.inspect(true)
		if err != nil || len(awaited) == 0 {
			return err
		}
		for _, q := range awaited {
			select {
			case <-q.done:
			case <-ctx.Done():
				return ctx.Err()
			}
			if q.err != nil {
				return q.err
			}
		}
	}
}

// inspect compares the result with the known purges, and renews old answers. For a delivery it returns the questions that must end first.
func (r *Result) inspect(delivery bool) (awaited []*question, _ error) {
	w, ref, names := r.watch, r.parent, r.regions()
	now := w.clock.Monotonic()
	if w.notes.get(ref).at >= r.began {
		return nil, ErrPurged
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	next := now + renewAfter/4
	for _, ref.Region = range names {
		state := w.state(ref)
		if max(state.purgedAt, state.endedAt, w.notes.get(ref).at) >= r.began {
			return nil, ErrPurged
		}
		goodFrom := max(r.began, state.answeredAt)
		if next = min(next, goodFrom+fabric.MaxHold); delivery && now >= goodFrom+fabric.MaxHold {
			awaited = append(awaited, w.renew(ref, state))
		} else if now >= max(r.began, state.askedAt)+renewAfter {
			w.renew(ref, state)
		}
	}
	r.nextCheck.Store(int64(next))
	return awaited, nil
}

// Guard calls release soon after the result has ended, so that its data does not wait for the client's next request. stop does not
// wait for a call that has begun, but cancels its context.
func (r *Result) Guard(release func(context.Context)) (stop func()) {
	if r == nil {
		return func() {}
	}
	w := r.watch
	w.mu.Lock()
	defer w.mu.Unlock()
	ctx, stop := context.WithCancel(w.ctx)
	if ctx.Err() == nil {
		w.workers.Go(func() {
			for env.Sleep(ctx, w.clock, renewAfter) == nil {
				if _, err := r.inspect(false); errors.Is(err, ErrPurged) {
					release(ctx)
					return
				}
			}
		})
	}
	return stop
}
