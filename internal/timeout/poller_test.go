package timeout

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

func TestCoarseContextsEndForEachCause(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		lifetime, abort := context.WithCancel(t.Context())
		parent, leave := context.WithCancel(t.Context())
		p := NewPoller(lifetime, env.RealClock())
		finished, finish := p.Coarse(t.Context(), time.Hour)
		left, releaseLeft := p.Coarse(parent, time.Hour)
		late, releaseLate := p.Coarse(t.Context(), 3*time.Second)
		aborted, releaseAborted := p.Coarse(t.Context(), time.Hour)
		child, releaseChild := p.Coarse(late, time.Hour)
		start := time.Now()
		time.AfterFunc(time.Second, finish)
		time.AfterFunc(2*time.Second, leave)
		time.AfterFunc(4*time.Second, abort)
		for i, c := range []struct {
			ctx     context.Context
			release func()
			seconds time.Duration
			err     error
		}{
			{finished, finish, 1, context.Canceled}, {left, releaseLeft, 2, context.Canceled}, {late, releaseLate, 3, context.DeadlineExceeded},
			{child, releaseChild, 3, context.DeadlineExceeded}, {aborted, releaseAborted, 4, context.Canceled},
		} {
			<-c.ctx.Done()
			c.release()
			if delay := time.Since(start) - c.seconds*time.Second; delay < 0 || delay > PollInterval || c.ctx.Err() != c.err {
				t.Errorf("context %d ended %v late with %v", i, delay, c.ctx.Err())
			}
		}
	})
}
