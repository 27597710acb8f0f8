package tail

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/env"
)

// Watcher follows one scope from its present end, for a caller that reads the data itself once something has happened.
type Watcher[T any] struct {
	Clock         env.Clock
	Waits         *Waits // may be nil if the pages name no member
	Source, Scope string // for Waits
	Tail          Tail[T]
	Pause         time.Duration // between the pages of a busy scope, which saves a wake-up for each commit
	Retry         backoff.Policy
}

// Run passes what happens to notify, until the context ends. missed says that entries may be missing: at the beginning, and while the
// scope cannot be read. After an error it begins again with an empty position.
func (w Watcher[T]) Run(ctx context.Context, notify func(entries []Entry[T], missed bool)) {
	r := &reader[T]{clock: w.Clock, waits: w.Waits, source: w.Source, scope: w.Scope, tail: w.Tail}
	for failures := 0; ctx.Err() == nil; {
		begins := r.next.Position == ""
		took, err := r.read(ctx, firstTimeout, w.Clock.Monotonic()+idleInterval)
		if missed := begins || err != nil; missed || len(r.page.Entries) > 0 {
			notify(r.page.Entries, missed)
		}
		var pause time.Duration
		if r.finishPage(); err != nil {
			failures++
			r.next, r.isIdle, pause = Request{}, false, w.Retry.Delay(failures)
		} else if !begins {
			failures = 0
		}
		if err == nil && len(r.page.Entries) > 0 && !r.page.More && took < w.Pause {
			pause = w.Pause
		}
		if r.page.Entries = nil; pause > 0 {
			_ = env.Sleep(ctx, w.Clock, pause) // the loop checks the context
		}
	}
}
