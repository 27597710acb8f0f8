package compute

import (
	"context"

	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/env"
)

// Retry calls run until it returns nil or the context ends. It reports each error to failed and waits before the next call. The delay grows
// while run keeps failing, and starts over after a call that lasted longer than the longest delay.
func Retry(ctx context.Context, clock env.Clock, policy backoff.Policy, run func(context.Context) error, failed func(error)) {
	for failures := 1; ctx.Err() == nil; failures++ {
		start := clock.Monotonic()
		err := run(ctx)
		if err == nil || ctx.Err() != nil {
			return
		}
		failed(err)
		if clock.Monotonic()-start > policy.Max {
			failures = 1
		}
		_ = env.Sleep(ctx, clock, policy.Delay(failures)) // the loop checks the context
	}
}
