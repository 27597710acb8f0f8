package fabric

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/claims"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

// pipeline brings the writes of one fabric from their callers to the disk. Callers prepare transactions on their own
// goroutines and queue them; one goroutine sequences what has queued as a group; another one waits until the group is on
// disk and answers the callers. It drives the core: nothing else calls the core's sequencing methods.
//
// Guarantees:
//   - Order: one group is open at a time, and groups become durable in the order in which they were sequenced.
//   - Durability: a caller gets its answer when the group of its transaction is on disk. Exceptions are early
//     acknowledgements, which the transaction must ask for, and ErrStale, which promises nothing.
//   - Answers: each request that enters the queue gets exactly one, also when the store fails or the pipeline closes.
//   - Bounds: at most cfg.QueueLimit requests queue, and at most groupsInFlight groups are between sequencing and disk.
//   - Failure: the first failed write or sync shuts the gate for good. Requests that still wait get the reason.
//
// Duties of the caller:
//   - A function that prepares a transaction may run several times, the last time on the sequencing side.
//   - Work on the sequencing side (group, exclusive, between) must not start other such work, which would deadlock.
type pipeline struct {
	cfg Config
	// precede runs before a transaction first enters the queue: it commits what must be in the log of another fabric by then.
	precede func(context.Context) error

	core       atomic.Pointer[Core]
	sequencing sync.Mutex // held while a group is open; guards the core's sequencing side, shut and distrust
	shut       bool       // no group is opened any more
	distrust   error      // why the wall clock must not stamp anything, as of the open group

	queue     queue
	gathering gathering
	claims    claims.Queue  // of transactions that lost and run again
	flight    chan struct{} // holds one element for each group between begin and durable
	groups    chan inFlight // sealed, in order
	changed   signal        // fires when something became durable, and when nothing more will
	gate      gate
	active    atomic.Int64  // monotonic ms of the last group with log entries
	stirred   chan struct{} // has room for one: there was such a group, or another core, after a while without
	arrivals  arrivals
	outages   atomic.Pointer[Outage] // as replication has last reported it

	returns              sync.WaitGroup // asks that are taken back beside the answer
	sequenced, persisted chan struct{}  // closed when the goroutine of this name has ended
}

// inFlight is a group on its way to disk and the requests that wait for it.
type inFlight struct {
	core  *Core
	group *Group // nil when there is nothing to write
	acks  []ack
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
	prepare  prepareFunc   // not nil: prepare it again on the sequencing side when it is stale
	reply    chan ack      // has room for the one answer
	early    bool          // acknowledge when sequenced, before durable
	claim    *claims.Claim // ends when the transaction is visible; nil for none
}

// prepareFunc prepares a transaction against the present state: what is visible, or with inOrder, on the sequencing side,
// everything sequenced so far.
type prepareFunc func(core *Core, wallMs int64, inOrder bool) (*Prepared, error)

// groupsInFlight is how many groups may be between sequencing and disk: one that syncs and one that gathers.
const groupsInFlight = 2

// newPipeline starts the goroutines of a pipeline. They end with close.
func newPipeline(cfg Config, core *Core, precede func(context.Context) error) *pipeline {
	p := &pipeline{cfg: cfg, precede: precede, flight: make(chan struct{}, groupsInFlight), groups: make(chan inFlight, groupsInFlight),
		stirred: make(chan struct{}, 1), sequenced: make(chan struct{}), persisted: make(chan struct{})}
	p.core.Store(core)
	p.queue.wake = make(chan struct{}, 1)
	p.changed.init()
	p.gate.init()
	p.active.Store(-activeFor.Milliseconds())
	go p.sequence()
	go p.persist()
	return p
}

// close commits what has queued, and returns when it is durable. The gate has been ended before.
func (p *pipeline) close() {
	p.returns.Wait()
	p.queue.close()
	<-p.sequenced
	p.sequencing.Lock()
	already := p.shut
	p.shut = true
	p.core.Load().retired.retire(p.gate.closed())
	p.core.Load().followers.shut()
	p.sequencing.Unlock()
	if !already {
		close(p.groups)
	}
	<-p.persisted
}

func (p *pipeline) wall() int64 { return p.cfg.Env.Clock.WallMs() }

// idle says whether nothing was committed or received for a while.
func (p *pipeline) idle() bool {
	return p.cfg.Env.Clock.Monotonic().Milliseconds()-p.active.Load() > activeFor.Milliseconds()
}

const activeFor = 10 * time.Second

// stir notes that the fabric is in use.
func (p *pipeline) stir() {
	now := p.cfg.Env.Clock.Monotonic().Milliseconds()
	if now-p.active.Swap(now) <= activeFor.Milliseconds() {
		return
	}
	select {
	case p.stirred <- struct{}{}:
	default:
	}
}

// queue holds requests between their callers and the sequencing goroutine.
type queue struct {
	mu   sync.Mutex
	list []*request
	shut bool
	wake chan struct{} // has room for one: something has queued, or the queue is shut
}

// put adds a request; false when the queue is full or shut.
func (q *queue) put(r *request, limit int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.shut || len(q.list) >= limit {
		return false
	}
	q.list = append(q.list, r)
	q.notify()
	return true
}

func (q *queue) notify() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// take returns everything queued, and whether more may come. The queue uses spare for what comes next.
func (q *queue) take(spare []*request) (list []*request, open bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	list = q.list
	q.list = spare[:0]
	return list, !q.shut
}

func (q *queue) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.list)
}

func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.shut = true
	q.notify()
}

// sequence is the sequencing goroutine: each group takes all that queued while it gathered and waited for its place in flight.
func (p *pipeline) sequence() {
	defer close(p.sequenced)
	defer p.gathering.napper.Close()
	var spare []*request
	for open := true; open; {
		<-p.queue.wake
		p.gathering.wait(&p.queue, p.cfg.Env.Clock.Monotonic)
		err := p.group(func(core *Core, wall int64) []ack {
			var list []*request
			list, open = p.queue.take(spare)
			spare = list
			return p.order(core, wall, list)
		})
		if err != nil {
			return // close waits for this goroutine before it shuts the pipeline
		}
	}
}

// group opens a group, lets work fill it, and seals it. It returns when readers can see the group, and does not wait for
// the disk. Work returns the answers for the requests in the group. It does not run when the pipeline is closed.
func (p *pipeline) group(work func(core *Core, wall int64) []ack) error {
	p.flight <- struct{}{}
	p.sequencing.Lock()
	defer p.sequencing.Unlock()
	if p.shut {
		<-p.flight
		return p.gate.closed()
	}
	core := p.core.Load()
	core.Begin()
	wall := p.trusted(core)
	p.seal(core, wall, work(core, wall))
	return nil
}

// between runs work on the core while no group is open.
func (p *pipeline) between(work func(core *Core)) {
	p.sequencing.Lock()
	defer p.sequencing.Unlock()
	work(p.core.Load())
}

// trusted asks whether the wall clock can be trusted, and returns the time for the sequencing side. A distrusted clock shows
// no more than the hybrid clock has seen, so that nothing expires, is forgotten or trimmed because of it.
func (p *pipeline) trusted(core *Core) int64 {
	p.distrust = nil
	if p.cfg.Trust != nil {
		if refusal := p.cfg.Trust(); refusal != "" {
			p.distrust = failure(ReadOnly, "%s", refusal)
		}
	}
	core.Trust(p.distrust == nil)
	if p.distrust != nil {
		return min(p.wall(), core.seq.Clock().Now().Millis())
	}
	return p.wall()
}

// admits says on the sequencing side why writes are refused, nil when they are not.
func (p *pipeline) admits() error {
	if err := p.gate.admits(); err != nil {
		return err
	}
	return p.distrust
}

// order sequences requests in the open group.
func (p *pipeline) order(core *Core, wall int64, list []*request) []ack {
	acks := make([]ack, len(list))
	for i, r := range list {
		if err := p.admits(); err != nil {
			acks[i] = ack{r, clock.Stamp{}, err}
			continue
		}
		stamp, err := core.Sequence(r.prepared, wall)
		if errors.Is(err, sequencer.ErrStale) && r.prepare != nil {
			stamp, err = r.inOrder(core, wall)
		}
		if errors.Is(err, clock.ErrCeiling) {
			core.Renew()
		}
		acks[i] = ack{r, stamp, err}
	}
	return acks
}

// inOrder prepares a request against everything sequenced so far, and sequences it: nothing can come between. Other
// transactions wait while it does, so it is for requests that have lost several times.
func (r *request) inOrder(core *Core, wall int64) (clock.Stamp, error) {
	p, err := r.prepare(core, wall, true)
	if err != nil {
		return clock.Stamp{}, err
	}
	if p.Lacks() {
		return clock.Stamp{}, sequencer.ErrStale // something was given away meanwhile: the caller asks for it
	}
	if r.prepared, r.early = p, false; p.Empty() {
		return clock.Stamp{}, nil
	}
	return core.Sequence(p, wall)
}

// seal ends the open group and passes it on to persist. It answers requests that need not wait for the disk.
func (p *pipeline) seal(core *Core, wall int64, acks []ack) {
	g, err := core.Seal(wall)
	if err != nil {
		p.fail(err)
	}
	for i := range acks {
		a := &acks[i]
		if err != nil && (a.err == nil || errors.Is(a.err, sequencer.ErrStale)) {
			a.err = err
		}
		if a.err == nil && a.request.claim != nil {
			p.claims.End(a.request.claim)
		}
		// What a stale transaction missed can be read now, durable or not.
		if a.request.early && a.err == nil || errors.Is(a.err, sequencer.ErrStale) {
			a.request.reply <- *a
			a.request = nil
		}
	}
	if g != nil && len(g.brought) > 0 {
		p.stir()
	}
	p.gathering.unanswered.Add(waiting(acks))
	p.groups <- inFlight{core, g, acks}
}

// persist is the goroutine of the disk: it waits for one group after another to be durable, and answers the requests.
func (p *pipeline) persist() {
	defer close(p.persisted)
	for g := range p.groups {
		err := p.makeDurable(g.core, g.group)
		<-p.flight
		p.gathering.unanswered.Add(-waiting(g.acks))
		for _, a := range g.acks {
			if a.request == nil {
				continue
			}
			if err != nil && a.err == nil {
				a.err = err
			}
			a.request.reply <- a
		}
		if g.group != nil && err == nil {
			p.changed.fire()
			if p.cfg.OnDurable != nil {
				p.cfg.OnDurable()
			}
		}
	}
}

// makeDurable returns when a group can no longer be lost, or with the reason why it may be. What that takes is the store's
// business: Core.Seal has given it the group as one batch (kv.DB.Apply), and kv.Pending says when the batch is safe. A store
// that copies its batches to other machines fits in here without a change to the pipeline.
func (p *pipeline) makeDurable(core *Core, g *Group) error {
	if g == nil {
		return nil
	}
	if err := g.Pending.Wait(); err != nil {
		p.fail(err)
		return err
	}
	p.arrivals.add(g, p.wall()) // first, so that what was seen is counted
	p.sequencing.Lock()
	defer p.sequencing.Unlock()
	core.Durable(g)
	return nil
}

// fail latches a failure of the store: nothing is written or promised any more.
func (p *pipeline) fail(err error) {
	if p.gate.fail(err) && p.cfg.OnFailure != nil {
		p.cfg.OnFailure(err)
	}
	p.changed.fire()
}

// waitDurable waits until the commit with a number is on disk.
func (p *pipeline) waitDurable(ctx context.Context, number uint64) error {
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

// replace lets another core go on. It is called between groups, when everything applied before is durable, so that a
// caller that waits for a commit of the old core gets its answer.
func (p *pipeline) replace(core *Core) {
	core.observers = p.core.Load().observers
	old := p.core.Swap(core)
	core.observers.notify(nil)
	old.retired.retire(historyGone())
	old.followers.shut()
	old.held.Shut()
	p.stir()
	p.changed.fire()
}

func timedOut(ctx context.Context, text string) error {
	return failure(Timeout, "the deadline passed: %s", text).from(ctx.Err())
}
