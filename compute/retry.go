package compute

import (
	"context"

	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/env"
)

// Retry calls run until it returns nil or the context ends. It passes each error to onError and backs off before the next call.
// The backoff is reset after a call that ran for longer than policy.Max.
func Retry(ctx context.Context, clock env.Clock, policy backoff.Policy, run func(context.Context) error, onError func(error)) {
	for failures := 1; ctx.Err() == nil; failures++ {
		start := clock.Monotonic()
		err := run(ctx)
		if err == nil || ctx.Err() != nil {
			return
		}
		onError(err)
		if clock.Monotonic()-start > policy.Max {
			failures = 1
		}
		_ = env.Sleep(ctx, clock, policy.Delay(failures)) // the loop checks the context
	}
}
