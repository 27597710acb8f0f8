package call

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// CancelGrace is how long a cancelled caller still waits for a member. It covers a round trip between any two locations.
const CancelGrace = time.Second

// WithCancelGrace returns the context for a call whose reply names a snapshot, cursor or transaction that the member keeps. A caller
// that abandoned the reply could not close it, and the region could not move until it expires. The result has the deadline of ctx,
// but follows a cancellation only after CancelGrace.
func WithCancelGrace(ctx context.Context) (context.Context, context.CancelFunc) {
	if ctx.Err() != nil { // nothing has been sent
		return ctx, func() {}
	}
	delayed, cancel := context.WithCancel(context.Background())
	stop := context.AfterFunc(ctx, func() {
		if errors.Is(ctx.Err(), context.DeadlineExceeded) || env.Sleep(delayed, env.RealClock(), CancelGrace) == nil {
			cancel()
		}
	})
	return graceContext{ctx, delayed.Done()}, func() {
		stop()
		cancel()
	}
}

// graceContext ends after the caller's context. With a timer of its own it could end first, and a timeout would look like a failure.
type graceContext struct {
	context.Context
	done <-chan struct{}
}

// Done implements context.Context.
func (c graceContext) Done() <-chan struct{} { return c.done }

// Err implements context.Context.
func (c graceContext) Err() error {
	select {
	case <-c.done:
		return cmp.Or(c.Context.Err(), context.Canceled)
	default:
		return nil
	}
}
