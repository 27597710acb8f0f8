package regional

import (
	"context"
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
	detached, stopTimer := context.WithoutCancel(ctx), func() {}
	if deadline, ok := ctx.Deadline(); ok {
		detached, stopTimer = context.WithDeadline(detached, deadline)
	}
	delayed, cancel := context.WithCancelCause(detached)
	stop := context.AfterFunc(ctx, func() {
		if env.Sleep(delayed, env.RealClock(), CancelGrace) == nil {
			cancel(context.Cause(ctx))
		}
	})
	return delayed, func() {
		stop()
		cancel(nil)
		stopTimer()
	}
}
