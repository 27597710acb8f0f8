package deadline

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

func TestResumeRestartsTheFullTimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := After(t.Context(), env.Real().Clock, 5*time.Second)
		defer cancel()
		child, stop := context.WithCancel(ctx)
		defer stop()
		began, resume := time.Now(), Suspend(child)
		time.Sleep(62 * time.Second)
		resume()
		if <-child.Done(); time.Since(began) != 67*time.Second || !errors.Is(child.Err(), context.DeadlineExceeded) {
			t.Errorf("ended after %v with %v", time.Since(began), child.Err())
		}
	})
}

func TestCancelEndsSuspendedContext(t *testing.T) {
	t.Parallel()
	ctx, cancel := After(t.Context(), env.Real().Clock, time.Hour)
	defer Suspend(ctx)()
	cancel()
	if <-ctx.Done(); !errors.Is(ctx.Err(), context.Canceled) {
		t.Errorf("ended with %v", ctx.Err())
	}
}
