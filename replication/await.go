package replication

import (
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// Some requests must wait for replication: a write until it is durable at two locations, say, or a read until the local copy is at
// most a second stale. A Want states such a condition. Each location logs its own writes, and the others replicate that log.

// Unmet is the error of a wait that ended before its Want held. It names the locations that were still awaited.
type Unmet struct {
	Locations []string
	AgeMs     int64 // age of the oldest local copy of their logs, or -1 if unknown; only for Want.Fresh
	cause     error
}

// TimedOut returns the error of a wait for locations that ran on another machine.
func TimedOut(locations []string) *Unmet {
	return &Unmet{Locations: locations, AgeMs: -1, cause: context.DeadlineExceeded}
}

func (u *Unmet) Error() string { return "other locations have not answered: " + u.cause.Error() }

// Unwrap returns the error that ended the wait.
func (u *Unmet) Unwrap() error { return u.cause }

// errStopped ends waits when the runner stops.
var errStopped = errors.New("replication of the fabric has stopped")

// Await blocks until w holds. It registers the wait on the runner's goroutine, which owns the state machine. If the context
// ends first, the error is an *Unmet.
func (r *Runner) Await(ctx context.Context, w Want) error {
	if w.Bulk {
		return r.pace(ctx, w.Held)
	}
	return r.awaitWant(ctx, w)
}

func (r *Runner) awaitWant(ctx context.Context, w Want) error {
	id := r.waits.Add(1)
	met := make(chan struct{})
	r.put(input{want: true, call: func() { r.met[id] = met; r.machine.Want(r.now(), id, w) }})
	cause := errStopped
	select {
	case <-met:
		return nil
	case <-r.ctx.Done():
		return &Unmet{AgeMs: -1, cause: cause}
	case <-ctx.Done():
		cause = ctx.Err()
	}
	unmet := make(chan *Unmet, 1)
	r.put(input{call: func() {
		delete(r.met, id)
		unmet <- r.unmetError(r.machine.CancelWant(r.now(), id), cause)
	}})
	select {
	case u := <-unmet:
		return u
	case <-met:
		return nil
	case <-r.ctx.Done():
		return &Unmet{AgeMs: -1, cause: errStopped}
	}
}

// unmetError builds the error that names the locations for which a Want still waits.
func (r *Runner) unmetError(lacks []AwaitedMember, cause error) *Unmet {
	u := &Unmet{cause: cause}
	_, members := r.cfg.Fabric.Membership()
	for _, l := range lacks {
		if l.Origin != 0 { // the replica id of the awaited location; 0 if none can be named
			u.Locations = append(u.Locations, nameOf(members, l.Origin))
		}
		if l.AgeMs < 0 || u.AgeMs >= 0 && l.AgeMs > u.AgeMs {
			u.AgeMs = l.AgeMs
		}
	}
	return u
}

func nameOf(members member.Table, o clock.Origin) string {
	if m, ok := members.ByOrigin(o); ok {
		return m.Name
	}
	return o.String()
}

// notifyMet wakes the caller that waits for a want.
func (r *Runner) notifyMet(e Met) {
	if met := r.met[e.ID]; met != nil {
		close(met)
		delete(r.met, e.ID)
	}
}
