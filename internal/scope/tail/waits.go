package tail

import (
	"context"
	"sync"
	"time"
)

// Waits lets the idle readers of a machine share their waits. The zero value is ready for concurrent use.
//
// The readers of one source at one member take turns to read with a wait. If that read finds the source quiet, the others have nothing to
// read either.
type Waits struct {
	mu     sync.Mutex
	groups map[waitKey]*waitGroup
}

type waitKey struct{ source, scope, member string }

// waitGroup is guarded by Waits.mu.
type waitGroup struct {
	readers int
	turn    chan struct{} // full while one of them reads
	woken   chan struct{} // closed and replaced when all must read
	// Nothing has happened between these two marks.
	quietFrom, quietTo uint64
}

// wake starts a new quiet stretch at a mark, and makes the waiting readers read.
func (g *waitGroup) wake(mark uint64) {
	close(g.woken)
	g.woken, g.quietFrom, g.quietTo = make(chan struct{}), mark, mark
}

// await returns when a reader that has read up to mark should read again, with a wait. It must pass the outcome to done.
func (w *Waits) await(ctx context.Context, key waitKey, mark uint64, due <-chan time.Time) (done func(quiet bool, mark uint64)) {
	w.mu.Lock()
	g := w.groups[key]
	if g == nil {
		if w.groups == nil {
			w.groups = map[waitKey]*waitGroup{}
		}
		g = &waitGroup{turn: make(chan struct{}, 1), woken: make(chan struct{}), quietFrom: mark, quietTo: mark}
		w.groups[key] = g
	}
	g.readers++
	woken, isBehind := g.woken, mark < g.quietFrom
	w.mu.Unlock()

	hasTurn := false
	if !isBehind {
		select {
		case g.turn <- struct{}{}:
			hasTurn = true
		case <-woken:
		case <-due:
		case <-ctx.Done():
		}
	}
	w.mu.Lock()
	if hasTurn && mark > g.quietTo { // no wait has covered the marks in between
		g.wake(mark)
	}
	w.mu.Unlock()

	return func(quiet bool, reached uint64) {
		w.mu.Lock()
		defer w.mu.Unlock()
		switch {
		case !hasTurn || ctx.Err() != nil: // the next reader waits from its own position
		case quiet && reached >= mark:
			g.quietTo = max(g.quietTo, reached)
		default:
			g.wake(reached)
		}
		if hasTurn {
			<-g.turn
		}
		if g.readers--; g.readers == 0 {
			delete(w.groups, key)
		}
	}
}
