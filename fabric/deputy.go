package fabric

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// With failover, the other members evict this location when it is silent, and take over what it owns. That must not undo an answer
// such as "this seat is yours". So each answer that relies on a constraint waits until a deputy, another member, has everything that
// the operation saw or wrote, and has shown after the operation that it knows of no eviction (replication/confirm.go).
//
// Every transaction passes commitPipeline.commit, which does that for its result and for its refusal. Reads call
// Promises.AwaitDeputy. The sequencer never waits.

// The causes of errors about deputies.
var (
	// ErrNoDeputy comes with the code HomeUnreachable: nothing was written.
	ErrNoDeputy = errors.New("no deputy is reachable")
	// ErrUnconfirmed comes with the code Timeout: the transaction is committed here, but a failover can still undo it.
	ErrUnconfirmed = errors.New("no deputy has confirmed the commit")
)

type withoutDeputyKey struct{}

// WithoutDeputy marks background work whose result no client is told. Its commits neither need a deputy nor wait for one.
func WithoutDeputy(ctx context.Context) context.Context {
	return context.WithValue(ctx, withoutDeputyKey{}, true)
}

func isWithoutDeputy(ctx context.Context) bool { return ctx.Value(withoutDeputyKey{}) != nil }

// NeedsDeputy reports whether the outcome of the transaction relies on a strong document, a unique value, a bounded counter or an
// increasing field.
func (p *Prepared) NeedsDeputy() bool {
	if n := &p.needs; n.deputy || len(n.resources)+len(n.scanned) > 0 {
		return true
	}
	return slices.ContainsFunc(p.docs, func(d *writing) bool {
		return !d.collection.Local && (d.raised || len(d.seals) > 0 || p.needs.spendsEscrow)
	})
}

// IsConstraintRefusal reports whether a code says that a constraint has refused a write, which a deputy must confirm.
func IsConstraintRefusal(code Code) bool {
	return code == UniqueViolated || code == OutOfBounds || code == NotRaised || code == Sealed
}

// mayNeedDeputy reports whether any write to a collection can rely on a constraint.
func mayNeedDeputy(coll *schema.Collection) bool {
	bounded := false
	coll.CRDT.Visit(func(_ value.Path, d crdt.Declaration) { bounded = bounded || d.Bounds != crdt.Bounds{} })
	return !coll.Local && (bounded || coll.Promises.RequiresSync() || len(coll.Promises.Increasing) > 0)
}

// noteReplay decides for a transaction that is answered from its idempotency record. The record does not say on what the first attempt
// relied, and an interactive transaction may have written other documents then.
func (p *Prepared) noteReplay(t *Transaction) {
	p.needs.deputy = p.replay != nil && (t.interactive || len(t.Positions) > 0 || slices.ContainsFunc(t.Writes, func(w Write) bool {
		coll, ok := p.schema.Collection(w.Collection)
		return ok && mayNeedDeputy(coll)
	}))
}

// commit runs a transaction (see commitLocally), and then waits for a deputy if its outcome needs one.
func (p *commitPipeline) commit(ctx context.Context, c commitOptions, prepare prepareFunc) (Receipt, error) {
	receipt, err := p.commitLocally(ctx, &c, prepare)
	// The setting is read after the commit. If it is off even now, the anchor will have the commit before it evicts anybody.
	if c.core == nil || !c.core.durable.Load().members.Failover().On() || !c.outcomeNeedsDeputy(err) || isWithoutDeputy(ctx) {
		return receipt, err
	}
	if err == nil && c.attempt.certain { // an error would say that it has not committed
		receipt.Unconfirmed = true
		return receipt, nil
	}
	c.lock.ReleaseHold() // the deputy may be waiting for entries that the hold keeps back
	wrote := err == nil && !c.onlyConfirms && (!receipt.Stamp.IsZero() || receipt.Replayed || c.attempt.needs.replayed)
	if unconfirmed := c.core.promises.AwaitDeputy(ctx, c.turn, wrote); unconfirmed != nil {
		return Receipt{}, unconfirmed
	}
	return receipt, err
}

func (c *commitOptions) outcomeNeedsDeputy(err error) bool {
	code := CodeOf(err)
	if code == Conflict || isTransient(code) { // it only tells the caller to try again
		return false
	}
	if c.strong || c.attempt != nil && c.attempt.NeedsDeputy() {
		return true
	}
	refusal, ok := errors.AsType[*Error](err)
	if !ok {
		return false
	}
	coll, found := c.core.state.Load().schema.Collection(refusal.Collection)
	if IsConstraintRefusal(code) {
		return !found || !coll.Local
	}
	return c.attempt == nil && found && coll.Promises.Strong()
}

// needsDeputy reports whether the caller of a transaction has learnt something from a constraint that its writes do not show.
func (t *Tx) needsDeputy() bool { return t.options.Strong || t.refused }

// confirmByDeputy waits for a deputy, if needsDeputy, in place of a commit.
func (t *Tx) confirmByDeputy(ctx context.Context, turn rows.Turn) error {
	if !t.needsDeputy() {
		return nil
	}
	return t.AwaitDeputy(ctx, turn, false)
}

// AwaitDeputy is Promises.AwaitDeputy for the replica on which the transaction began.
func (t *Tx) AwaitDeputy(ctx context.Context, turn rows.Turn, wrote bool) error {
	return t.core.promises.AwaitDeputy(ctx, turn, wrote)
}

// requireDeputy returns a function that waits for a deputy to be connected, so that a transaction which nobody could confirm writes nothing.
func (p *commitPipeline) requireDeputy(t *Prepared, c *commitOptions) acquireFunc {
	if !t.seen.members.Failover().On() || !t.NeedsDeputy() && !c.strong {
		return nil
	}
	if c.async = false; c.hasDeputy || !p.outage().NoDeputy {
		return nil
	}
	return func(ctx context.Context) error {
		if c.hasDeputy = true; isWithoutDeputy(ctx) {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, ownershipTimeout)
		defer cancel()
		for p.outage().NoDeputy {
			if p.outageError(ctx, func(o Outage) bool { return o.NoDeputy }) != nil || env.Sleep(ctx, p.cfg.Env.Clock, outagePollInterval) != nil {
				return deputyError(c.core, false)
			}
		}
		return nil
	}
}

// HasFailover reports whether answers wait for a deputy.
func (ps *Promises) HasFailover() bool { return ps.core.durable.Load().members.Failover().On() }

// AwaitDeputy returns when no failover can undo what is visible here, at once if failover is off. wrote says that the caller has
// committed something, and so chooses between ErrUnconfirmed and ErrNoDeputy.
func (ps *Promises) AwaitDeputy(ctx context.Context, turn rows.Turn, wrote bool) error {
	if !ps.HasFailover() {
		return nil
	}
	if visible := ps.core.applying.Load(); visible > ps.core.durable.Load().number && ps.fabric.Core() == ps.core {
		if waitWithoutTurn(ctx, turn, func(ctx context.Context) error { return ps.fabric.Settle(ctx, visible) }) != nil {
			return deputyError(ps.core, wrote)
		}
	}
	return ps.fabric.pipeline.awaitDeputy(ctx, ps.core, turn, wrote)
}

// awaitDeputy takes the core on which the operation ran, because a location that rejoins gets another, whose deputies vouch for nothing.
func (p *commitPipeline) awaitDeputy(ctx context.Context, core *Core, turn rows.Turn, wrote bool) error {
	durable := core.durable.Load()
	switch {
	case durable.self == 0:
		return failure(ReadOnly, "the fabric is being copied to this location: try again, or ask another location")
	case !durable.members.Failover().On() || p.cfg.Confirm == nil:
		return nil
	case p.follower != nil:
		return p.follower.refusal()
	}
	return waitWithoutTurn(ctx, turn, func(ctx context.Context) error {
		limited, cancel := context.WithTimeout(ctx, ownershipTimeout)
		defer cancel()
		ctx, stop := p.cancelWhen(limited, func() error {
			if err := errors.Join(p.checkNotRejected(), p.gate.closed()); err != nil {
				return err
			}
			return p.outageError(limited, func(o Outage) bool { return o.NoDeputy })
		})
		defer stop()
		for p.cfg.Confirm(ctx, durable.self, durable.vector) != nil {
			if env.Sleep(ctx, p.cfg.Env.Clock, membershipRetryDelay) != nil { // it has failed early if replication is not running
				return deputyError(core, wrote)
			}
		}
		return nil
	})
}

func deputyError(core *Core, wrote bool) error {
	state := core.state.Load()
	var names []string
	for _, o := range state.members.DeputiesOf(state.self).All() {
		names = append(names, nameOf(state.members, o))
	}
	deputies := strings.Join(names, ", ")
	if wrote {
		return failure(Timeout, "the write is committed here, but no deputy (%s) has confirmed it, so a failover may undo it: "+
			"repeat it with the same idempotency key, or read the result", deputies).from(ErrUnconfirmed)
	}
	return failure(HomeUnreachable, "nothing was written: with failover this answer needs a deputy, and none (%s) has answered", deputies).from(ErrNoDeputy)
}
