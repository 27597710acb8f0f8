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

// A location may have been evicted while it was stopped. Its store then names it as the home (the only writer) of strong documents
// that a successor has written since. So after a start it does not act as a home until another member has answered it. Members do
// not answer an evicted location.

// RejectedGate names the write refusal that applies once other members have rejected this location's membership.
// Strong (linearizable) reads fail as well.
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
	// Eviction matters only with other current members and a strong collection. WithUpkeep includes every collection with constraints.
	return len(state.members.Counted()) > 1 && slices.ContainsFunc(state.schema.WithUpkeep(), func(coll *schema.Collection) bool { return coll.Promises.Strong() })
}

// confirmMembership asks the other members for their progress in rounds, and marks this location's membership as confirmed once a
// round ends with at least one answer, or no other member is left. It gives up if ctx ends or the fabric's core is replaced.
func confirmMembership(ctx context.Context, f *Fabric, core *Core) {
	defer f.pipeline.changed.fire()
	for timeout := membershipRoundTimeout; f.Core() == core; {
		round, cancel := context.WithTimeout(ctx, timeout)
		silent, err := f.cfg.Fresh(round) // silent lists the members that have not answered
		cancel()
		others := len(core.state.Load().members.Counted()) - 1
		if err == nil || others < 1 || errors.Is(err, context.DeadlineExceeded) && len(silent) < others {
			core.promises.owners.unconfirmed.Store(false)
			return
		}
		// If the round timed out although a member is connected, allow the next one longer: the member may be slow, and late answers are lost.
		if errors.Is(err, context.DeadlineExceeded) && len(f.pipeline.outage().Silent) < others {
			timeout = min(2*timeout, ownershipTimeout)
		} else {
			timeout = membershipRoundTimeout
		}
		if env.Sleep(ctx, f.cfg.Env.Clock, membershipRetryDelay) != nil {
			return
		}
	}
}

// AwaitMembership returns when this location may answer strong reads as the home of documents.
func (ps *Promises) AwaitMembership(ctx context.Context, turn rows.Turn) error {
	f := ps.fabric
	if fl := f.pipeline.follower; fl != nil {
		return fl.refusal()
	}
	if f.Core().promises.owners.unconfirmed.Load() {
		return waitWithoutTurn(ctx, turn, f.pipeline.awaitMembership) // releases turn, the caller's share of the processor, during the wait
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
			return failure(HomeUnreachable, "no other location has answered this one since its start, so it may have been evicted and cannot decide about strong documents: "+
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
		return failure(ReadOnly, "this location cannot decide about strong documents: %s", reason.Message)
	}
	return nil
}
