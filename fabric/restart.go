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

// A location may have been evicted while it was stopped. Its disk then says that it is the home of documents which an heir has
// written since. So after a start it acts as no home until another member has answered it, which members refuse to an evicted one.

// RejectedGate is the name under which writes are refused once other members have rejected this incarnation. Strong reads fail then too.
const RejectedGate = "rejected"

const (
	// membershipRound is how long all members get to answer before one is enough: two that were evicted together would confirm each other.
	membershipRound = time.Second
	membershipRetry = 20 * time.Millisecond // while replication is not running
)

// mayBeEvicted says whether a fabric that has just been opened must have its membership confirmed.
func mayBeEvicted(core *Core) bool {
	state := core.state.Load()
	return len(state.members.Counted()) > 1 && slices.ContainsFunc(state.schema.WithUpkeep(), func(in *schema.Collection) bool { return in.Promises.Strong() })
}

// confirmMembership asks the other members until one has answered, or none is left.
func confirmMembership(ctx context.Context, f *Fabric, core *Core) {
	defer f.pipeline.changed.fire()
	for span := membershipRound; f.Core() == core; {
		round, cancel := context.WithTimeout(ctx, span)
		silent, err := f.cfg.Fresh(round)
		cancel()
		others := len(core.state.Load().members.Counted()) - 1
		if err == nil || others < 1 || errors.Is(err, context.DeadlineExceeded) && len(silent) < others {
			core.owners.unconfirmed.Store(false)
			return
		}
		if errors.Is(err, context.DeadlineExceeded) && len(f.pipeline.outage().Silent) < others {
			span = min(2*span, patienceForHomes) // a member is connected, and a late answer counts for no later round
		} else {
			span = membershipRound
		}
		if env.Sleep(ctx, f.cfg.Env.Clock, membershipRetry) != nil {
			return
		}
	}
}

// AwaitMembership returns when this location may answer strong reads as the home of documents.
func AwaitMembership(ctx context.Context, f *Fabric, turn rows.Turn) error {
	if f.Core().owners.unconfirmed.Load() {
		return rest(ctx, turn, f.pipeline.awaitMembership)
	}
	return f.pipeline.rejection()
}

// membership is missing while a transaction needs a home that this location may have lost in an eviction.
func (p *pipeline) membership(t *Prepared, _ *committing) acquisition {
	if !t.needs.unconfirmed {
		return nil
	}
	return p.awaitMembership
}

func (p *pipeline) awaitMembership(ctx context.Context) error {
	patient, cancel := context.WithTimeout(ctx, patienceForHomes)
	defer cancel()
	ctx, stop := p.until(patient, func() error {
		if err := p.rejection(); err != nil {
			return err
		}
		others := len(p.core.Load().state.Load().members.Counted()) - 1
		return p.refusal(patient, func(o Outage) bool { return len(o.Silent) >= others })
	})
	defer stop()
	for {
		wake := p.changed.wait()
		if err := p.rejection(); err != nil || !p.core.Load().owners.unconfirmed.Load() {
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

// rejection is an error once other members have rejected this incarnation.
func (p *pipeline) rejection() error {
	if p.gate.shown.Load() == nil {
		return nil
	}
	p.gate.mu.Lock()
	defer p.gate.mu.Unlock()
	if reason := p.gate.reasons[RejectedGate]; reason != nil {
		return failure(ReadOnly, "this location cannot decide about strong documents: %s", reason.Message)
	}
	return nil
}
