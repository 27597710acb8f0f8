package fabric

import (
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/claims"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/store/kv"
)

// aloneAfter is how often a transaction is prepared beside others before it is prepared where nothing comes between.
const aloneAfter = 2

// ceilingAttempts bounds how often a commit waits for the clock's ceiling to be renewed.
const ceilingAttempts = 4

// committing is how a transaction is committed, and how long it has waited for others.
type committing struct {
	async    bool
	turn     rows.Turn
	claim    *claims.Claim // of a transaction that runs again
	age      uint64        // in the order of claims, once it has one
	fresh    bool          // all is applied here that others had committed when the transaction came
	rightsBy time.Duration // it waits for rights no longer; 0 before it has waited
	until    time.Duration // it waits for claims no longer; 0 before it has waited
	asks     *Asking       // for what other locations own, nil for nothing
}

// rest does without the turn what only waits.
func rest(ctx context.Context, turn rows.Turn, wait func(context.Context) error) error {
	if turn != nil {
		turn.Pause()
		defer turn.Resume(ctx)
	}
	return wait(ctx)
}

// commit prepares a transaction, queues it, and returns when it is durable. It prepares the transaction again after acquiring
// something that it must own (ownership.go), and when another one has changed what it read: up to Limits.Attempts times.
func (p *pipeline) commit(ctx context.Context, c committing, prepare prepareFunc) (Receipt, error) {
	defer func() { p.takeBack(c.asks) }()
	concludes := false
	for lost := 0; ; {
		if err := p.gate.check(); err != nil {
			return Receipt{}, err
		}
		core := p.core.Load()
		t, err := prepare(core, p.wall(), false)
		if err != nil {
			return Receipt{}, p.refused(ctx, core, err)
		}
		if t.Empty() && !t.Lacks() {
			return p.unchanged(ctx, core, t)
		}
		if acquire := p.missing(t, &c); acquire != nil {
			if err := rest(ctx, c.turn, acquire); err != nil {
				return Receipt{}, err
			}
			if c.asks != nil && !concludes {
				prepare, concludes = c.asks.concluding(prepare), true
			}
			continue
		}
		if lost == 0 {
			if err := p.precede(ctx); err != nil {
				return Receipt{}, err
			}
		}
		r := &request{prepared: t, reply: make(chan ack, 1), early: c.async && t.allowsAsync(), claim: c.claim}
		if lost >= aloneAfter && !t.needs.beside {
			r.prepare = prepare
		}
		stamp, err := p.submit(ctx, r, c.turn)
		// The refusal has renewed the ceiling. Preparing a large transaction again could take longer than the new one lasts.
		for n := 0; errors.Is(err, clock.ErrCeiling) && n < ceilingAttempts; n++ {
			stamp, err = p.submit(ctx, r, c.turn)
		}
		switch {
		case err == nil && r.prepared.Empty():
			return p.unchanged(ctx, core, r.prepared)
		case err == nil:
			if c.asks != nil {
				c.asks.End = !r.prepared.Quiet
			}
			receipt := r.prepared.Receipt(stamp)
			receipt.Vector = core.durable.Load().with(stamp)
			return receipt, nil
		case !errors.Is(err, sequencer.ErrStale):
			return Receipt{}, p.coded(err)
		default:
			if lost++; lost >= core.limits.Attempts {
				return Receipt{}, failure(Conflict, "the transaction met %d others that changed what it reads: try again", lost)
			}
		}
	}
}

// submit queues a request and waits for its answer, without the turn.
func (p *pipeline) submit(ctx context.Context, r *request, turn rows.Turn) (clock.Stamp, error) {
	over := ctx.Done()
	if r.prepared.certain {
		over = nil
	}
	if !p.queue.put(r, p.cfg.QueueLimit) {
		if err := p.gate.check(); err != nil {
			return clock.Stamp{}, err
		}
		return clock.Stamp{}, failure(Overloaded, "%d transactions are waiting to be committed: try again in a moment", p.cfg.QueueLimit)
	}
	if turn != nil {
		turn.Pause()
		defer turn.Resume(ctx)
	}
	select {
	case a := <-r.reply:
		return a.stamp, a.err
	case <-over:
		return clock.Stamp{}, timedOut(ctx, "the transaction may still be committed; repeat it with the same idempotency key")
	}
}

// exclusive runs work in a group of its own while nothing else is sequenced, and waits until it is durable. Work stamps,
// so it needs a clock that is trusted; without work nothing does.
func (p *pipeline) exclusive(ctx context.Context, work func(core *Core, wall int64) error) error {
	for attempt := 0; ; attempt++ {
		if err := p.gate.failure(); err != nil {
			return err
		}
		r := &request{reply: make(chan ack, 1)}
		err := p.group(func(core *Core, wall int64) []ack {
			var err error
			if work != nil {
				if err = p.distrust; err == nil {
					err = work(core, wall)
				}
			}
			if errors.Is(err, clock.ErrCeiling) {
				core.Renew()
			}
			return []ack{{r, clock.Stamp{}, err}}
		})
		if err != nil {
			return err
		}
		select {
		case a := <-r.reply:
			if errors.Is(a.err, clock.ErrCeiling) && attempt < ceilingAttempts {
				continue
			}
			return p.latched(a.err)
		case <-ctx.Done():
			return timedOut(ctx, "the change may still happen")
		}
	}
}

// renew makes room below the clock's durable ceiling.
func (p *pipeline) renew(ctx context.Context) error {
	return p.exclusive(ctx, func(core *Core, _ int64) error { core.Renew(); return nil })
}

// refused gives the error of a transaction that could not be prepared, once what it is about is durable.
func (p *pipeline) refused(ctx context.Context, core *Core, err error) error {
	switch err = p.coded(err); CodeOf(err) {
	case Failed, Timeout, Closed, ReadOnly:
		return err
	}
	if failed := p.waitDurable(ctx, core.applying.Load()); failed != nil {
		return failed
	}
	return err
}

// unchanged answers a transaction that writes nothing.
func (p *pipeline) unchanged(ctx context.Context, core *Core, t *Prepared) (Receipt, error) {
	if err := p.waitDurable(ctx, core.applying.Load()); err != nil {
		return Receipt{}, err
	}
	receipt := t.Receipt(clock.Stamp{})
	receipt.Vector = core.durable.Load().vector
	return receipt, nil
}

// latched shuts the gate when an error is a failure of the store, and returns what callers are told of it.
func (p *pipeline) latched(err error) error {
	if errors.Is(err, kv.ErrSync) || errors.Is(err, kv.ErrCorrupt) || errors.Is(err, kv.ErrFull) {
		p.fail(err)
		return p.gate.failure()
	}
	return err
}

// coded is latched for errors that may have no code yet: it gives them one.
func (p *pipeline) coded(err error) error {
	if CodeOf(err) != "" && CodeOf(err) != Failed {
		return err
	}
	if failed := p.latched(err); failed == nil || CodeOf(failed) != "" {
		return failed
	}
	return failure(Failed, "%v", err).from(err)
}

// allowsAsync says whether every collection written allows an early acknowledgement. A change of a bounded counter has none: after a
// crash the same rights could be spent once more.
func (p *Prepared) allowsAsync() bool {
	for _, d := range p.docs {
		if d.changed && (!d.collection.AllowAsync || p.needs.spends) {
			return false
		}
	}
	if p.lasting {
		return false
	}
	for _, g := range p.points {
		if !g.collection.AllowAsync {
			return false
		}
	}
	return true
}
