package fabric

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/rows"
)

// This file prevents a split brain after a restart. In a strong (linearizable) collection, each document is owned by one location at
// a time, its home, which alone may write it. Suppose that Frankfurt owns a document and goes down. The other members of the fabric
// evict it, and Tokyo takes the document over and writes it. When Frankfurt restarts, its disk still says that it is the owner.
//
// So a location that may have been evicted starts with owners.unconfirmed set, and reads and writes that rely on its ownership wait.
// confirmMembership clears the flag once another member has answered, because members do not answer an evicted location. If they
// reject it instead, the waiting requests fail.

// RejectedGate is the name to pass to Fabric.RefuseWrites once other members have rejected this location's membership. Under this
// name, strong reads fail as well.
const RejectedGate = "rejected"

const (
	// membershipRoundTimeout is how long all members get to answer before a single answer is enough. Two locations that were evicted
	// together would otherwise confirm each other.
	membershipRoundTimeout = time.Second
	membershipRetryDelay   = 20 * time.Millisecond // while replication is not running
)

// mayBeEvicted reports whether a fabric that has just been opened must have its membership confirmed.
func (ps *Promises) mayBeEvicted() bool {
	state := ps.core.state.Load()
	hasOtherMembers := len(state.members.Counted()) > 1
	isStrong := func(coll *schema.Collection) bool { return coll.Promises.Strong() }
	return hasOtherMembers && slices.ContainsFunc(state.schema.WithUpkeep(), isStrong) // that list includes all strong collections
}

// confirmMembership asks the other members for their progress in rounds, and marks this location's membership as confirmed once a
// round ends with at least one answer, or no other member is left. It gives up if ctx ends or a snapshot replaces core, the
// local replica.
func confirmMembership(ctx context.Context, f *Fabric, core *Core) {
	defer f.pipeline.changed.fire() // wakes awaitMembership
	for timeout := membershipRoundTimeout; f.Core() == core; {
		round, cancel := context.WithTimeout(ctx, timeout)
		// Fresh is a read barrier: it waits until this location has what each member has committed, and lists those that it still
		// waits for.
		silent, err := f.cfg.Fresh(round)
		cancel()
		others := len(core.state.Load().members.Counted()) - 1
		timedOut, someAnswered := errors.Is(err, context.DeadlineExceeded), len(silent) < others
		if err == nil || others < 1 || timedOut && someAnswered {
			core.promises.owners.unconfirmed.Store(false)
			return
		}
		// If the round timed out although a member is connected, allow the next one longer: the member may be slow, and late answers are lost.
		if timedOut && len(f.pipeline.outage().Silent) < others {
			timeout = min(2*timeout, ownershipTimeout)
		} else {
			timeout = membershipRoundTimeout
		}
		if env.Sleep(ctx, f.cfg.Env.Clock, membershipRetryDelay) != nil {
			return
		}
	}
}

// AwaitMembership waits until this location may answer strong reads of the documents that it owns. turn is the request's CPU slot,
// which other requests may use during the wait.
func (ps *Promises) AwaitMembership(ctx context.Context, turn rows.Turn) error {
	f := ps.fabric
	if fl := f.pipeline.follower; fl != nil { // this is a read-only copy: another machine of the location runs the fabric
		return fl.refusal()
	}
	if f.Core().promises.owners.unconfirmed.Load() {
		return waitWithoutTurn(ctx, turn, f.pipeline.awaitMembership)
	}
	return f.pipeline.checkNotRejected()
}

// requireMembership returns a function that waits until another member confirms that this location was not evicted. It returns
// nil if the transaction does not need that.
func (p *commitPipeline) requireMembership(t *Prepared, _ *commitOptions) acquireFunc {
	if !t.needs.unconfirmed {
		return nil
	}
	return p.awaitMembership
}

// awaitMembership waits for confirmMembership, at most for ownershipTimeout. It fails sooner if this location is rejected, or if the
// request has asked to fail fast and all other members are known not to answer.
func (p *commitPipeline) awaitMembership(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, ownershipTimeout)
	defer cancel()
	ctx, stop := p.cancelWhen(limited, func() error {
		if err := p.checkNotRejected(); err != nil {
			return err
		}
		others := len(p.core.Load().state.Load().members.Counted()) - 1
		return p.outageError(limited, func(o Outage) bool { return len(o.Silent) >= others })
	})
	defer stop()
	for {
		wake := p.changed.wait()
		if err := p.checkNotRejected(); err != nil || !p.core.Load().promises.owners.unconfirmed.Load() {
			return err
		}
		if ctx.Err() != nil {
			return failure(HomeUnreachable, "no other location has answered this one since its start, so it may have been evicted and cannot act as the home of strong documents: "+
				"restore the link, or evict the others if they are gone").from(ctx.Err())
		}
		select {
		case <-wake:
		case <-ctx.Done():
		}
	}
}

// checkNotRejected returns an error once other members have rejected this location's membership.
func (p *commitPipeline) checkNotRejected() error {
	if p.gate.shown.Load() == nil { // the fabric has no reason to refuse writes
		return nil
	}
	p.gate.mu.Lock()
	defer p.gate.mu.Unlock()
	if reason := p.gate.reasons[RejectedGate]; reason != nil {
		return failure(ReadOnly, "this location cannot act as the home of strong documents: %s", reason.Message)
	}
	return nil
}
