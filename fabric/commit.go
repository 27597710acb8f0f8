package fabric

import (
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/lockqueue"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/store/kv"
)

// A local transaction commits with optimistic concurrency control:
//
//  1. The caller's goroutine prepares it: it computes the writes from the current state (Core), and records what it read.
//  2. The transaction may turn out to need something first. For example, another location owns a single-writer document that it
//     writes, or holds the share of a bounded counter (escrow) that it spends. The caller acquires that and returns to step 1.
//     prerequisites.go lists the cases.
//  3. The sequencer, the fabric's only writer at this location, validates the reads, assigns a commit timestamp (stamp), and adds
//     the writes to a group commit. A stale read is a conflict, after which the transaction is prepared again.

// maxOptimisticConflicts is how many conflicts a transaction may lose before it is prepared under the sequencer's lock, where it cannot
// conflict.
const maxOptimisticConflicts = 2

// maxCeilingAttempts bounds how often a commit waits for the clock's ceiling to be raised. The ceiling is a time on disk that no
// stamp may exceed, so that stamps do not go backwards after a restart.
const maxCeilingAttempts = 4

// commitOptions specifies how a transaction is committed, and tracks its waits across attempts.
type commitOptions struct {
	async          bool            // acknowledge before the commit is durable, if the transaction allows it
	turn           rows.Turn       // the caller's CPU slot, released while it waits
	lock           *lockqueue.Lock // the key ranges that a retried transaction has locked; nil otherwise
	age            uint64          // position in the lock queue; 0 before the first wait
	caughtUp       bool            // this location has applied what the others had committed when the transaction arrived
	escrowDeadline time.Duration   // monotonic; 0 before the first wait for escrow
	lockDeadline   time.Duration   // monotonic; 0 before the first wait for locks
	// acquisition asks other locations to hand over ownership or escrow; nil if none is needed. It is stored in the fabric, so it
	// must be withdrawn whether or not the transaction commits.
	acquisition *Acquisition
	// divisible is set for the independent writes of a bulk request. Preparing them again under the sequencer's lock is cheap,
	// because it only leaves out those that conflict.
	divisible bool
	bulk      bool // see Tx.AsBulk

	useReserve bool // see Transaction.UseReserve

	// strong says that every outcome relies on a constraint, whatever the attempt has recorded.
	strong       bool
	onlyConfirms bool      // it writes nothing of the caller, and may only hand back ownership
	hasDeputy    bool      // the wait for a deputy's connection is over
	core         *Core     // of the last attempt
	attempt      *Prepared // the last one; nil if it has failed without a result

	writer              *spanning.Writer         // has the reservations of unique values that span scopes; nil until one is needed
	claims              *keyClaims               // of the bare keys that it creates in a shard; nil until one is needed
	references          *spanning.ReferenceCheck // likewise for references that cross scopes
	reservationDeadline time.Duration            // monotonic; 0 before the first reservation
}

// waitWithoutTurn gives up the caller's CPU slot while wait runs.
func waitWithoutTurn(ctx context.Context, turn rows.Turn, wait func(context.Context) error) error {
	if turn != nil {
		turn.Pause()
		defer turn.Resume(ctx)
	}
	return wait(ctx)
}

// commitLocally runs the steps at the top of this file, and returns when the transaction is durable (but see commitOptions.async). It
// gives up after Limits.Attempts conflicts.
func (p *commitPipeline) commitLocally(ctx context.Context, c *commitOptions, prepare prepareFunc) (Receipt, error) {
	if p.follower != nil { // this machine has only a read-only replica
		return Receipt{}, p.follower.refusal()
	}
	defer func() { p.withdraw(c.acquisition) }()
	defer func() { c.claims.release(&p.claims) }()
	if fence, ok := ctx.Value(schemaFenceKey{p}).(SchemaFence); ok {
		prepare = fence.wrap(prepare)
	}
	withdrawsAcquisition := false
	for conflicts := 0; ; {
		ctx, core, t, err := p.prepareAdmitted(ctx, c, prepare)
		if err != nil {
			return Receipt{}, err
		}
		// A transaction without writes is done, unless it still needs something from another location, such as ownership of what it read.
		if t.Empty() && !t.Lacks() {
			return p.emptyReceipt(ctx, core, t)
		}
		if acquire := p.nextPrerequisite(t, c); acquire != nil {
			if err := waitWithoutTurn(ctx, c.turn, acquire); err != nil {
				return Receipt{}, err
			}
			if c.acquisition != nil && !withdrawsAcquisition { // make the commit itself withdraw the request to other locations
				prepare, withdrawsAcquisition = c.acquisition.withWithdrawal(prepare), true
			}
			continue
		}
		if covered, err := p.reserveAcrossScopes(ctx, t, c); err != nil {
			return Receipt{}, err
		} else if !covered {
			continue
		}
		if conflicts == 0 {
			if err := p.admitFirstAttempt(ctx, t, c); err != nil {
				return Receipt{}, err
			}
		}
		r := &request{prepared: t, reply: make(chan ack, 1), ackEarly: c.async && t.allowsAsync(), lock: c.lock, useReserve: c.useReserve}
		r.bulk = c.divisible && len(t.Puts) >= minBulkPuts || c.bulk && c.lock == nil // others wait for the holder of a lock
		// Let the sequencer resolve a conflict by preparing the transaction again under its lock, if that is cheap or conflicts persist.
		if c.divisible || conflicts >= maxOptimisticConflicts && !t.needs.readsIndex { // indexes lack the open group's writes
			r.prepare = withVerdicts(prepare, c.references)
		}
		if err := r.fence(ctx); err != nil {
			return Receipt{}, err
		}
		switch stamp, err := p.submitBelowCeiling(ctx, r, c.turn); {
		case err == nil && r.prepared.Empty():
			c.attempt = r.prepared
			return p.emptyReceipt(ctx, core, r.prepared)
		case err == nil:
			if c.attempt = r.prepared; c.acquisition != nil {
				c.acquisition.Withdraw = !r.prepared.Quiet // the commit has withdrawn the acquisition, unless it made no log entry
			}
			receipt := r.prepared.Receipt(stamp)
			receipt.Vector = core.durable.Load().with(stamp)
			return receipt, nil
		case !errors.Is(err, sequencer.ErrStale):
			return Receipt{}, p.withCode(err)
		default:
			if conflicts++; conflicts >= core.limits.Attempts {
				return Receipt{}, failure(Conflict, "write conflict: %d attempts lost to concurrent commits; retry the transaction", conflicts)
			}
		}
	}
}

func (p *commitPipeline) submitBelowCeiling(ctx context.Context, r *request, turn rows.Turn) (clock.Stamp, error) {
	stamp, err := p.submit(ctx, r, turn)
	// After ErrCeiling the sequencer has raised the ceiling. Resubmit the request as it is: preparing a large one again could take so long
	// that the clock passes the new ceiling too.
	for n := 0; errors.Is(err, clock.ErrCeiling) && n < maxCeilingAttempts; n++ {
		stamp, err = p.submit(ctx, r, turn)
	}
	return stamp, err
}

func (p *commitPipeline) admitFirstAttempt(ctx context.Context, t *Prepared, c *commitOptions) error {
	// Apply the backpressure of time series and search indexes, except to a lock holder: that would stall the writers of other collections.
	if c.lock == nil {
		if err := p.admission.admitSearchable(ctx, t, c.turn); err != nil {
			return err
		}
		if err := p.admission.admitPoints(ctx, t, c.turn); err != nil {
			return err
		}
	}
	return p.commitDependencies(ctx) // order the commit causally after the metadata changes seen here, such as revoked permissions
}

// submit waits for room in the sequencer's queue, adds a request and waits for its reply. It releases the caller's CPU slot meanwhile.
// The error code Overloaded means that the context ended before the request was queued, so it is not committed.
func (p *commitPipeline) submit(ctx context.Context, r *request, turn rows.Turn) (clock.Stamp, error) {
	cancelled := ctx.Done()
	if r.prepared.certain { // the caller must learn the outcome, even after its deadline
		cancelled = nil
	}
	if turn != nil {
		turn.Pause()
		defer turn.Resume(ctx)
	}
	// If there were recent interactive commits, admit one bulk commit at a time, so that bulk loads do not crowd them out.
	usesBulkLane := r.bulk && p.arbiter.Contended(p.cfg.Env.Clock.Monotonic())
	if err := p.admission.admit(ctx, usesBulkLane); err != nil {
		return clock.Stamp{}, err
	}
	if usesBulkLane {
		defer p.admission.bulkLane.release()
	}
	p.arbiter.Queued()
	p.delay.queued.Add(1)
	if !p.queue.put(r) {
		p.delay.queued.Add(-1)
		p.arbiter.Answered(1)
		p.admission.queueSlots.release()
		return clock.Stamp{}, p.gate.check()
	}
	p.delay.onQueued()
	select {
	case a := <-r.reply:
		return a.stamp, a.err
	case <-cancelled:
		return clock.Stamp{}, timedOut(ctx, "the transaction may still be committed")
	}
}

// exclusive runs work in a group commit of its own and waits until the group is durable. Because work takes stamps, it runs
// only if the wall clock is trusted. With nil work, exclusive only waits.
func (p *commitPipeline) exclusive(ctx context.Context, work func(core *Core, wall int64) error) error {
	for attempt := 0; ; attempt++ {
		if err := p.gate.failure(); err != nil {
			return err
		}
		untilMs, err := askFence(ctx)
		if err != nil {
			return err
		}
		r := &request{reply: make(chan ack, 1)}
		err = p.group(func(core *Core, wall int64) []ack {
			var err error
			if untilMs != 0 && wall >= untilMs {
				err = failure(Conflict, "the lease of the change has expired: repeat it")
			} else if work != nil {
				if err = p.clockErr; err == nil {
					err = work(core, wall)
				}
			}
			if errors.Is(err, clock.ErrCeiling) {
				core.Renew() // this group raises the ceiling for the next attempt
			}
			return []ack{{r, clock.Stamp{}, err}}
		})
		if err != nil {
			return err
		}
		select {
		case a := <-r.reply:
			if errors.Is(a.err, clock.ErrCeiling) && attempt < maxCeilingAttempts {
				continue
			}
			return p.latch(a.err)
		case <-ctx.Done():
			return timedOut(ctx, "the change may still happen")
		}
	}
}

// renew raises the clock's durable ceiling, so that more stamps can be issued.
func (p *commitPipeline) renew(ctx context.Context) error {
	return p.exclusive(ctx, func(core *Core, _ int64) error { core.Renew(); return nil })
}

// durableError returns the error of a failed preparation once the state that caused it is durable. Otherwise a client could be told
// that a key exists, for example, although a crash can still undo its insertion.
func (p *commitPipeline) durableError(ctx context.Context, core *Core, err error) error {
	switch err = p.withCode(err); CodeOf(err) {
	case Failed, Timeout, Closed, ReadOnly:
		return err
	}
	lastVisibleCommit := core.applying.Load()
	if failed := p.waitDurable(ctx, lastVisibleCommit); failed != nil {
		return failed
	}
	return err
}

// emptyReceipt returns the receipt of a transaction that writes nothing, once what it has read is durable.
func (p *commitPipeline) emptyReceipt(ctx context.Context, core *Core, t *Prepared) (Receipt, error) {
	if err := p.waitDurable(ctx, core.applying.Load()); err != nil {
		return Receipt{}, err
	}
	receipt := t.Receipt(clock.Stamp{})
	receipt.Vector = core.durable.Load().vector
	return receipt, nil
}

// latch stops all writes if err is a failure of the store, and returns the error for the caller.
func (p *commitPipeline) latch(err error) error {
	if errors.Is(err, kv.ErrSync) || errors.Is(err, kv.ErrCorrupt) || errors.Is(err, kv.ErrFull) {
		p.fail(err)
		return p.gate.failure()
	}
	return err
}

// withCode is like latch, and also gives the code Failed to an error that has no Code.
func (p *commitPipeline) withCode(err error) error {
	if CodeOf(err) != "" && CodeOf(err) != Failed {
		return err
	}
	if failed := p.latch(err); failed == nil || CodeOf(failed) != "" {
		return failed
	}
	return failure(Failed, "%v", err).from(err)
}

// allowsAsync reports whether the transaction may be acknowledged before it is durable. A change of a bounded counter may not,
// because a crash would let the same escrow be spent twice.
func (p *Prepared) allowsAsync() bool {
	for _, d := range p.docs {
		if d.changed && (!d.collection.AllowAsync || p.needs.spendsEscrow) {
			return false
		}
	}
	if p.lasting { // some part of it must be durable before the acknowledgement
		return false
	}
	for _, series := range p.points {
		if !series.collection.AllowAsync {
			return false
		}
	}
	return true
}
