package machineroute

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/region"
)

// ErrBusy is the error of a Drain that would have to fail a request.
var ErrBusy = errors.New("the fabric has open transactions, cursors, pulled messages, MQTT wills or long requests")

// Leases gives access to the transactions, cursors and pulled messages that a machine keeps between requests.
type Leases interface {
	Any(Fabric) bool
	Drop(Fabric)
}

// SetLeases must be called before the first Drain, if at all.
func (t *Table) SetLeases(l Leases) { t.leases = l }

// MarkBusy makes a Drain fail with ErrBusy until release, unless it is forced.
func (t *Table) MarkBusy(f Fabric) (release func()) {
	add := func(n int) {
		t.mu.Lock()
		defer t.mu.Unlock()
		r := t.route(f)
		r.busy += n
		t.prune(r)
	}
	add(1)
	return sync.OnceFunc(func() { add(-1) })
}

// IsBusy reports whether a Drain without force would fail at once.
func (t *Table) IsBusy(f Fabric) bool {
	t.mu.Lock()
	marked := t.routes[f] != nil && t.routes[f].busy > 0
	t.mu.Unlock()
	return marked || t.leases != nil && t.leases.Any(f)
}

const (
	closeTimeout = time.Second     // for long-lived requests to end gracefully
	abortTimeout = 2 * time.Second // for aborted ones to return
)

// Drain prepares to move a fabric off this machine. It blocks new requests until Set, waits for the requests in progress
// (visits), and ends the long-lived ones. If a request outlasts ctx, or there are leases, a forced Drain ends them. An unforced
// one instead fails with ErrBusy, ends nothing, and unblocks the waiting requests. A fabric must have only one Drain at a time.
func (t *Table) Drain(ctx context.Context, f Fabric, force bool) error {
	if !force && t.IsBusy(f) {
		return ErrBusy
	}
	t.mu.Lock()
	r := t.route(f)
	if r.moving == nil {
		r.moving = make(chan struct{})
	}
	endLongLived := r.endLifetime
	t.mu.Unlock()
	finished := await(t, r, ctx.Done(), func() bool { return r.shortVisits == 0 })
	if !force && (!finished || t.IsBusy(f)) {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.release(r)
		return ErrBusy
	}
	endLongLived()
	t.abort(r, false)
	if !t.awaitEmpty(r, closeTimeout) {
		t.abort(r, true)
		t.awaitEmpty(r, abortTimeout) // a request that still runs finds the fabric closed, as at a shutdown
	}
	if t.leases != nil {
		t.leases.Drop(f)
	}
	return nil
}

// AwaitRegions waits, at most until ctx ends, for the short requests that are now in progress in the regions of a fabric. It holds none back.
func (t *Table) AwaitRegions(ctx context.Context, parent Fabric) {
	running := map[*Visit]*route{}
	t.mu.Lock()
	last := t.entered
	for f, r := range t.routes {
		if name, _ := region.SplitFabric(f.Name); f.Tenant == parent.Tenant && name == parent.Name {
			for v := range r.visits {
				running[v] = r
			}
		}
	}
	t.mu.Unlock()
	for len(running) > 0 && env.Sleep(ctx, t.cfg.Clock, time.Millisecond) == nil {
		t.mu.Lock()
		maps.DeleteFunc(running, func(v *Visit, r *route) bool {
			_, inProgress := r.visits[v]
			return !inProgress || v.longLived || v.number > last // gateways reuse a Visit
		})
		t.mu.Unlock()
	}
}

// abort aborts either the long-lived visits (requests in progress) or the short ones.
func (t *Table) abort(r *route, longLived bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for v := range r.visits {
		if v.Abort != nil && v.longLived == longLived {
			v.Abort()
		}
	}
}

func (t *Table) awaitEmpty(r *route, timeout time.Duration) bool {
	timer := t.cfg.Clock.Timer(timeout)
	defer timer.Stop()
	return await(t, r, timer.C(), func() bool { return len(r.visits) == 0 })
}

// await waits for a condition on the visits of a route. It returns false if it gives up first.
func await[T any](t *Table, r *route, giveUp <-chan T, condition func() bool) bool {
	for {
		t.mu.Lock()
		met := condition()
		t.mu.Unlock()
		if met {
			return true
		}
		select {
		case <-r.visitEnded:
		case <-giveUp:
			return false
		}
	}
}
