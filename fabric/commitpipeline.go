package fabric

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/lockqueue"
	"github.com/selvedge-db/selvedge/fabric/priority"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

// commitPipeline implements group commit for one fabric, so that concurrent transactions share a disk sync. Concurrency control is
// optimistic. A transaction passes four stages:
//  1. Prepare: its caller computes the writes from a snapshot, on its own goroutine, and queues them.
//  2. Sequence: one goroutine gives it a commit timestamp (clock.Stamp) and adds it to the open group. If a concurrent commit has
//     changed what it read, it is stale (ErrStale) and must be prepared again.
//  3. Seal: the group goes to the store as one batch, and readers can see it.
//  4. Persist: a second goroutine waits for the sync and answers the callers.
//
// The fabric's state is in a state machine, Core. Only the pipeline calls its sequencing methods, under the sequencing lock.
// Code that holds that lock is said to run on the sequencing side.
//
// Guarantees:
//   - Order: one group is open at a time, and groups become durable in the order in which they were sequenced.
//   - Durability: a caller gets its answer when the group of its transaction is on disk. Exceptions are early
//     acknowledgements, which the transaction must ask for, and ErrStale.
//   - Answers: each request that enters the queue gets exactly one, also when the store fails or the pipeline closes.
//   - Bounds: at most cfg.QueueLimit requests queue, and at most maxGroupsInFlight groups are between sequencing and disk.
//   - Priority: replicated writes, background maintenance and bulk work yield to other commits, and do not starve (package priority).
//   - Failure: the first failed write or sync stops all writes permanently. Requests that still wait get the reason.
//
// Duties of the caller:
//   - A function that prepares a transaction may run several times, the last time under the sequencing lock.
//   - Work under the sequencing lock (group, exclusive, betweenGroups) must not start other such work, which would deadlock.
type commitPipeline struct {
	recommittedMs atomic.Int64 // when a Recommit last began a transaction

	cfg Config
	// commitDependencies runs before a transaction first enters the queue. It logs which changes of the installation's metadata, such as
	// revoked permissions, this location has seen, so that the transaction is causally ordered after them.
	commitDependencies func(context.Context) error
	// follower is set if another machine of the location runs the fabric. This machine then only reads, and opens no groups.
	follower *follower
	claims   claimTable // of bare keys, in a shard

	core       atomic.Pointer[Core]
	sequencing sequencingLock // held while a group is open; guards the core's sequencing methods, closed and clockErr
	closed     bool           // no further group is opened
	clockErr   error          // why the wall clock is not trusted to stamp the open group; nil if it is trusted

	queue      requestQueue
	admission  *Admission
	arbiter    *priority.Arbiter
	delay      *GroupDelay
	locks      lockqueue.Queue        // orders the transactions that are retried after a conflict
	slots      chan struct{}          // holds one element for each group between begin and durable
	groups     chan inFlightGroup     // sealed, in order
	changed    signal                 // fires when a group becomes durable, and when the store fails
	gate       gate                   // holds the reasons for which writes are refused, if any
	lastActive atomic.Int64           // monotonic ms of the last group with log entries
	resumed    chan struct{}          // signals activity after an idle period; capacity 1
	arrivals   arrivals               // counts the durable log entries of each location
	outages    atomic.Pointer[Outage] // the unreachable locations, as replication last reported them

	// withdrawals counts the goroutines that cancel a transaction's request to other locations for exclusive write access.
	withdrawals          sync.WaitGroup
	sequenced, persisted chan struct{} // closed when the goroutines that run sequence and persist, respectively, have exited
}

// inFlightGroup is a group on its way to disk and the requests that wait for it.
type inFlightGroup struct {
	core   *Core
	group  *Group // nil when there is nothing to write
	acks   []ack
	queued int           // how many of the requests came through the queue
	began  time.Duration // monotonic
}

// ack is the answer to a request.
type ack struct {
	request *request // nil once it is answered
	stamp   clock.Stamp
	err     error
}

// request is one prepared transaction in the queue.
type request struct {
	prepared *Prepared
	prepare  prepareFunc     // if set, the sequencing goroutine prepares a stale transaction again
	reply    chan ack        // has room for the one answer
	ackEarly bool            // acknowledge when sequenced, before durable
	bulk     bool            // a large chunk of a bulk request
	lock     *lockqueue.Lock // released when the transaction is visible; nil for none

	useReserve bool // see Transaction.UseReserve
}

// prepareFunc prepares a transaction against the visible state. With inOrder it runs under the sequencing lock and also sees the
// open group.
type prepareFunc func(core *Core, wallMs int64, inOrder bool) (*Prepared, error)

// maxGroupsInFlight is how many groups may be between sequencing and disk: one that syncs and one that gathers.
const maxGroupsInFlight = 2

// newPipeline makes a pipeline. The caller starts sequence and persist, which end with close.
func newPipeline(cfg Config, core *Core, commitDependencies func(context.Context) error) *commitPipeline {
	slots := maxGroupsInFlight
	if cfg.ApplyWaits {
		slots = 1 // a second group would hold the sequencing lock until it is durable, and delay the answers of the first
	}
	p := &commitPipeline{cfg: cfg, commitDependencies: commitDependencies, slots: make(chan struct{}, slots), groups: make(chan inFlightGroup, maxGroupsInFlight),
		resumed: make(chan struct{}, 1), sequenced: make(chan struct{}), persisted: make(chan struct{})}
	p.admission, p.arbiter = newAdmission(cfg.QueueLimit), priority.NewArbiter()
	if p.delay = cfg.Scope.Delay; p.delay == nil {
		p.delay = new(GroupDelay)
	}
	p.core.Store(core)
	p.queue.wake = make(chan struct{}, 1)
	p.changed.init()
	p.gate.init()
	p.lastActive.Store(-idleAfter.Milliseconds())
	return p
}

// close commits the queued requests and returns when they are durable. The caller has already made the gate refuse new writes.
func (p *commitPipeline) close() {
	p.withdrawals.Wait()
	p.queue.close()
	<-p.sequenced
	p.sequencing.Lock()
	wasClosed := p.closed
	p.closed = true
	p.core.Load().retired.retire(p.gate.closed()) // tells the core's users that the fabric is closed
	p.core.Load().streams.watchers.close()
	p.sequencing.Unlock()
	if !wasClosed {
		close(p.groups)
	}
	<-p.persisted
}

func (p *commitPipeline) wall() int64 { return p.cfg.Env.Clock.WallMs() }

// idle reports whether nothing was committed or received for idleAfter.
func (p *commitPipeline) idle() bool {
	return p.cfg.Env.Clock.Monotonic().Milliseconds()-p.lastActive.Load() > idleAfter.Milliseconds()
}

const idleAfter = 10 * time.Second

// markActive records that the fabric is in use.
func (p *commitPipeline) markActive() {
	now := p.cfg.Env.Clock.Monotonic().Milliseconds()
	if now-p.lastActive.Swap(now) > idleAfter.Milliseconds() {
		p.resumeUpkeep()
	}
}

// resumeUpkeep ends the idle wait of the upkeep loop.
func (p *commitPipeline) resumeUpkeep() {
	select {
	case p.resumed <- struct{}{}:
	default:
	}
}

// sequence is the sequencing goroutine. Each group takes all requests that queued during its delay and its wait for a slot.
func (p *commitPipeline) sequence() {
	defer close(p.sequenced)
	defer p.delay.napper.Close() // a fabric that shares it makes a new one
	var spare []*request
	for open := true; open; {
		<-p.queue.wake
		if p.queue.isDrained() {
			continue // the previous group took the request that sent this signal
		}
		p.delay.wait(p.cfg.Env.Clock.Monotonic)
		var remote *remoteWork
		err := p.group(func(core *Core, wall int64) []ack {
			var list []*request
			list, remote, open = p.queue.take(spare)
			p.delay.onTaken(len(list))
			acks := p.sequenceRequests(core, wall, list)
			clear(list) // or the buffer would keep the transactions of its largest group in memory
			if spare = list; len(list) == 0 {
				p.delay.hasCallers.Store(false) // later remote entries must not wait for callers that have left
			}
			if remote != nil && core.seq.OpenBytes() <= maxSharedGroupBytes { // after the requests, which it could make stale
				remote.run(core, wall)
				remote.hasRun = true
			}
			return acks
		})
		if remote != nil {
			close(remote.sealed)
		}
		if err != nil {
			return // close waits for this goroutine before it shuts the pipeline
		}
	}
}

// group opens a group, lets work fill it, and seals it. It returns when readers can see the group, and does not wait for
// the disk. Work returns the answers for the requests in the group. It does not run when the pipeline is closed.
func (p *commitPipeline) group(work func(core *Core, wall int64) []ack) error {
	if p.follower != nil {
		return p.follower.refusal()
	}
	p.slots <- struct{}{}
	p.sequencing.Lock()
	defer p.sequencing.Unlock()
	if p.closed {
		<-p.slots
		return p.gate.closed()
	}
	core, began := p.core.Load(), p.cfg.Env.Clock.Monotonic()
	core.Begin()
	wall := p.checkClock(core)
	p.seal(core, wall, began, work(core, wall))
	return nil
}

// maxSharedGroupBytes is the size of local commits above which remote entries get a group of their own, because too few would fit in.
const maxSharedGroupBytes = remoteBytes / 4

// shareGroup is like group for work without answers. While many callers commit, the work joins their next group and needs no sync of its own.
func (p *commitPipeline) shareGroup(work func(core *Core, wall int64)) error {
	if p.delay.hasCallers.Load() && p.follower == nil {
		if w := (&remoteWork{run: work, sealed: make(chan struct{})}); p.queue.putRemote(w) {
			if <-w.sealed; w.hasRun {
				return nil
			}
		}
	}
	return p.group(func(core *Core, wall int64) []ack {
		work(core, wall)
		return nil
	})
}

// betweenGroups runs work on the core while no group is open.
func (p *commitPipeline) betweenGroups(work func(core *Core)) {
	p.sequencing.Lock()
	defer p.sequencing.Unlock()
	work(p.core.Load())
}

// checkClock checks whether the wall clock can be trusted, and returns the time for the open group. A distrusted clock is
// capped at the hybrid clock, so that it cannot cause expiry or log truncation.
func (p *commitPipeline) checkClock(core *Core) int64 {
	p.clockErr = nil
	if p.cfg.Trust != nil {
		if refusal := p.cfg.Trust(); refusal != "" {
			p.clockErr = failure(ReadOnly, "%s", refusal)
		}
	}
	core.Trust(p.clockErr == nil)
	if p.clockErr != nil {
		return min(p.wall(), core.seq.Clock().Now().Millis())
	}
	return p.wall()
}

// admitWrites returns why writes are refused, or nil. It runs under the sequencing lock.
func (p *commitPipeline) admitWrites() error {
	if err := p.gate.admits(); err != nil {
		return err
	}
	return p.clockErr
}

// sequenceRequests sequences requests in the open group.
func (p *commitPipeline) sequenceRequests(core *Core, wall int64, list []*request) []ack {
	acks := make([]ack, len(list))
	interactive := false
	for i, r := range list {
		p.admission.queueSlots.release()
		interactive = interactive || !r.bulk
		if err := p.admitWith(r.useReserve); err != nil {
			acks[i] = ack{r, clock.Stamp{}, err}
			continue
		}
		stamp, err := core.Sequence(r.prepared, wall)
		if errors.Is(err, sequencer.ErrStale) && r.prepare != nil {
			stamp, err = r.prepareAndSequence(core, wall)
		}
		if errors.Is(err, clock.ErrCeiling) {
			// Timestamps may not pass an upper bound that is kept on disk. Make this group store a higher one.
			core.Renew()
		}
		acks[i] = ack{r, stamp, err}
	}
	p.arbiter.Sequenced(p.cfg.Env.Clock.Monotonic(), core.seq.OpenBytes(), interactive)
	return acks
}

// prepareAndSequence prepares a request against everything sequenced so far and sequences it, so it cannot conflict. It blocks all other
// transactions, and is therefore reserved for requests that have lost several conflicts or are cheap to prepare again.
func (r *request) prepareAndSequence(core *Core, wall int64) (clock.Stamp, error) {
	p, err := r.prepare(core, wall, true)
	if err != nil {
		return clock.Stamp{}, err
	}
	if p.Lacks() {
		// The transaction now needs something that another location owns, such as a unique value. The caller must request it and retry.
		return clock.Stamp{}, sequencer.ErrStale
	}
	if r.prepared, r.ackEarly = p, false; p.Empty() {
		return clock.Stamp{}, nil
	}
	return core.Sequence(p, wall)
}

// seal ends the open group and passes it on to persist. It answers requests that need not wait for the disk.
func (p *commitPipeline) seal(core *Core, wall int64, began time.Duration, acks []ack) {
	g, err := core.sealWith(wall, p.sequencing.apply)
	if err != nil {
		p.fail(err)
	}
	if reports := &core.redis.reports; len(reports.extended) > 0 {
		reports.onVisible(p.wall())
	}
	queued := 0
	for i := range acks {
		a := &acks[i]
		if a.request.prepared != nil {
			queued++
		}
		if err != nil && (a.err == nil || errors.Is(a.err, sequencer.ErrStale)) {
			a.err = err
		}
		if a.err == nil && a.request.lock != nil {
			p.locks.End(a.request.lock)
		}
		// A stale transaction can retry at once, because the commit that overtook it is visible.
		if a.request.ackEarly && a.err == nil || errors.Is(a.err, sequencer.ErrStale) {
			a.request.reply <- *a
			a.request = nil
		}
	}
	if g != nil && len(g.brought) > 0 { // the group has log entries
		p.markActive()
	}
	if g != nil && len(g.Record.Transactions) > 0 {
		p.forgetExpiry(core)
	}
	p.delay.unanswered.Add(countUnanswered(acks))
	p.groups <- inFlightGroup{core, g, acks, queued, began}
}

// persist is the sync goroutine: it waits for each group in turn to become durable, and answers its requests.
func (p *commitPipeline) persist() {
	defer close(p.persisted)
	for g := range p.groups {
		err := p.makeDurable(g.core, g.group)
		<-p.slots
		p.delay.unanswered.Add(-countUnanswered(g.acks))
		for _, a := range g.acks {
			if a.request == nil {
				continue
			}
			if err != nil && a.err == nil {
				a.err = err
			}
			a.request.reply <- a
		}
		if p.arbiter.Answered(g.queued); g.queued > 0 {
			p.delay.onAnswered(p.cfg.Env.Clock.Monotonic() - g.began)
		}
		if g.group != nil && err == nil {
			p.changed.fire()
			if p.cfg.OnDurable != nil {
				p.cfg.OnDurable()
			}
		}
	}
}

// makeDurable waits until a sealed group is durable, or returns the store's error. The store defines durable: it may also wait for
// copies on other machines.
func (p *commitPipeline) makeDurable(core *Core, g *Group) error {
	if g == nil {
		return nil
	}
	if err := g.Pending.Wait(); err != nil {
		p.fail(err)
		return err
	}
	p.arrivals.add(g, p.wall()) // counted first, so that a reader who sees the group also sees the count
	p.sequencing.inner.Lock()   // unlike the outer lock, this one is free while the store applies the next group
	defer p.sequencing.inner.Unlock()
	core.Durable(g)
	state := core.state.Load()
	core.observers.wake(&g.Record, state.schema, state.members)
	return nil
}

// fail latches a failure of the store, after which nothing is written or acknowledged.
func (p *commitPipeline) fail(err error) {
	if p.gate.fail(err) && p.cfg.OnFailure != nil {
		p.cfg.OnFailure(err)
	}
	p.changed.fire()
}

// waitDurable waits until the commit with the given number is on disk.
func (p *commitPipeline) waitDurable(ctx context.Context, number uint64) error {
	for {
		wake := p.changed.wait()
		if p.core.Load().durable.Load().number >= number {
			return nil
		}
		if err := p.gate.failure(); err != nil {
			return err
		}
		select {
		case <-wake:
		case <-ctx.Done():
			return timedOut(ctx, "what was read is not durable yet")
		}
	}
}

// replace switches to another core. It runs between groups, when everything applied is durable, so that every commit of the old
// core gets its reply.
func (p *commitPipeline) replace(core *Core) {
	core.observers = p.core.Load().observers
	old := p.core.Swap(core)
	core.observers.notify(nil)
	core.observers.wake(nil, core.state.Load().schema, core.state.Load().members) // nil wakes the watchers of all collections
	old.retired.retire(historyGone())                                             // users of the old core get a HistoryGone error
	old.streams.watchers.close()
	old.held.Shut() // releases the store snapshot that the old core's views share
	p.markActive()
	p.changed.fire()
}

func timedOut(ctx context.Context, text string) error {
	return failure(Timeout, "the deadline passed: %s", text).from(ctx.Err())
}
