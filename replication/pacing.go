package replication

import (
	"context"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/internal/timeout"
)

// A log is sent in order, so an upload that outruns a link would delay all later writes. The writer of a file therefore waits between its
// chunks. As in LEDBAT, the chunks in flight grow while their acknowledgements take about the shortest time seen, and shrink when a queue forms.

const (
	targetQueueDelay = 25 * time.Millisecond
	initialSpacing   = 22 * time.Millisecond // a chunk at 100 Mbit/s
	minBulkWindow    = 2
	maxBulkWindow    = 16
	// A member that takes longer than maxAckDelay is cut off or too slow to wait for, and is ignored until it has that chunk.
	maxAckDelay = 750 * time.Millisecond
	// After pathLifetime without a chunk, the members and links may be others.
	pathLifetime = 5 * time.Second
)

// bulkWindow decides when the next chunk may be committed. It is a step machine; times are monotonic.
type bulkWindow struct {
	size      float64 // 0 until the first acknowledgement
	inFlight  int
	baseDelay time.Duration
	congested int           // acknowledgements in a row that were late at the smallest size
	admitted  time.Duration // when the last chunk was
}

func (w *bulkWindow) sent(now time.Duration) {
	if w.inFlight == 0 && now-w.admitted > pathLifetime {
		*w = bulkWindow{admitted: now}
	}
	w.inFlight++
}

func (w *bulkWindow) acknowledged(delay time.Duration) {
	if w.size == 0 || w.congested == 4 { // the delay is then that of the path, not of a queue
		w.size, w.baseDelay = max(minBulkWindow, float64(w.inFlight)), delay
	}
	w.baseDelay = min(w.baseDelay, delay)
	offTarget := 1 - float64(delay-w.baseDelay)/float64(targetQueueDelay)
	if offTarget < 0 || float64(w.inFlight)+1 >= w.size { // a slow writer proves nothing about a larger window
		w.size = min(max(w.size+offTarget/w.size, minBulkWindow), maxBulkWindow)
	}
	if w.congested++; offTarget >= 0 || w.size > minBulkWindow {
		w.congested = 0
	}
	w.inFlight--
}

// admit returns 0 if a chunk may be committed now, or else how long to wait unless an acknowledgement comes.
func (w *bulkWindow) admit(now time.Duration) time.Duration {
	size, spacing := float64(maxBulkWindow), initialSpacing
	if w.size > 0 {
		size, spacing = w.size, time.Duration(float64(w.baseDelay)/w.size)
	}
	if float64(w.inFlight+1) > size {
		return maxAckDelay
	}
	if wait := w.admitted + spacing - now; wait > 0 {
		return wait
	}
	w.admitted = now
	return 0
}

// pacer runs the bulkWindow of a fabric.
type pacer struct {
	turn    chan struct{} // held by the writer that is next
	changed chan struct{} // wakes that writer

	mu       sync.Mutex
	window   bulkWindow
	timedOut clock.Vector // the last chunk that was not acknowledged in time
}

func newPacer() *pacer { return &pacer{turn: make(chan struct{}, 1), changed: make(chan struct{}, 1)} }

// pace is Await for Want.Bulk.
func (r *Runner) pace(ctx context.Context, chunk clock.Vector) error {
	p, now := r.pacer, r.cfg.Clock.Monotonic
	p.mu.Lock()
	p.window.sent(now())
	go r.track(Want{Held: chunk, Bulk: true, caughtUp: p.timedOut})
	p.mu.Unlock()
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
	}
	for ctx.Err() == nil {
		p.mu.Lock()
		wait := p.window.admit(now())
		if p.mu.Unlock(); wait == 0 {
			return nil
		}
		timer := r.cfg.Clock.Timer(wait)
		select {
		case <-timer.C():
		case <-p.changed:
		case <-ctx.Done():
		}
		timer.Stop()
	}
	return ctx.Err()
}

// track waits for the acknowledgements of a chunk.
func (r *Runner) track(w Want) {
	p, began := r.pacer, r.cfg.Clock.Monotonic()
	ctx, cancel := timeout.After(r.ctx, r.cfg.Clock, maxAckDelay)
	defer cancel()
	err := r.awaitWant(ctx, w)
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		p.window.acknowledged(r.cfg.Clock.Monotonic() - began)
	} else {
		p.window.inFlight--
		p.timedOut = w.Held
	}
	select {
	case p.changed <- struct{}{}:
	default:
	}
}

// slowerMembers returns the members that a bulk writer waits for.
func (w *Want) slowerMembers(m *Machine) (out []AwaitedMember) {
	for _, o := range m.origins {
		has := func(v clock.Vector) bool { return m.claimCovers(&o.said.newest, v) || neighbourCovers(m, o, v) }
		if counted(o) && o.id != m.cfg.Self && m.session(o.id) != nil && has(w.caughtUp) && !has(w.Held) {
			out = append(out, AwaitedMember{o.id, -1})
		}
	}
	return out
}
