package fabric

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// RedisMarker is an empty system collection. It exists in a fabric that has had Redis keys.
const RedisMarker = "_system.redis"

func hasRedisKeys(s *schema.Schema) bool {
	_, ok := s.Collection(RedisMarker)
	return ok
}

// Keys runs transactions on the Redis keys of a fabric's collections.
//
// Redis clients write few hot keys, on which optimistic transactions would mostly conflict. So one goroutine for each collection runs
// all writes that wait, one after the other, in one transaction. A write that needs another location leaves that queue, and commits alone.
type Keys struct {
	fabric  *Fabric
	mu      sync.Mutex
	queues  map[string]*keyQueue // by collection, while they have writes
	waiting keyWaiting
	events  keyEvents
	spare   sync.Pool // of answered *keyJob
}

// Keys returns the Redis keys of the fabric.
func (f *Fabric) Keys() *Keys { return &f.keys }

// KeyWrite is one transaction that writes keys.
type KeyWrite struct {
	// Run may run several times, on another goroutine, and never after Write has returned. If it fails, it writes nothing.
	Run   func(*KeyTx) error
	Watch *KeyWatch // if it has noticed a change, Write fails with ErrWatchChanged
	Turn  rows.Turn // the caller's CPU slot, released while it waits
	// KeepHomes makes Write fail with ErrHomeElsewhere, where it would acquire the home of a strong key.
	KeepHomes bool
	// Committed, unless nil, runs once if the last Run is durable, in the order of the collection's writes. They wait for it.
	Committed func(Receipt)
}

// keyQueue holds the writes of one collection.
type keyQueue struct {
	collection string
	jobs       []*keyJob // guarded by Keys.mu, as the next three
	running    bool      // its goroutine runs
	users      int
	gatherTo   int           // the number of jobs that ends the wait of gather; 0 outside it
	gathered   chan struct{} // capacity 1
	turn       semaphore     // held from the preparation of a commit to its end
}

// keyJob is a KeyWrite in a queue.
type keyJob struct {
	KeyWrite
	ctx     context.Context // of its caller
	taken   atomic.Bool     // by a commit, or by its caller, who gives up
	done    chan struct{}   // capacity 1; after its signal only the caller uses the job
	receipt Receipt
	err     error
}

const (
	// A shared commit takes no further job once it has this many documents or bytes, or has taken this long.
	sharedKeyWrites = 4096
	sharedKeyBytes  = maxSharedBytes
	sharedKeyTime   = 50 * time.Millisecond
	// maxKeyGatherTime bounds the wait for further jobs, which is also at most half the time of the last commit.
	maxKeyGatherTime = 3 * time.Millisecond
	// A commit that takes diskBoundFactor times as long as its preparation has mostly waited for the disk.
	diskBoundFactor = 10
	// keyCommitTimeout bounds a shared commit, which has no single caller whose deadline could.
	keyCommitTimeout = 2 * time.Minute
)

var (
	// ErrHomeElsewhere is the failure of a write with KeepHomes. It has written nothing.
	ErrHomeElsewhere = errors.New("another location is the home of a key")
	errJobFailed     = errors.New("a job has failed, so the others must run again without it")
)

// Read runs a function on a snapshot, and returns when all that it saw is durable.
func (k *Keys) Read(ctx context.Context, collection string, run func(*KeyTx) error) error {
	f := k.fabric
	v := f.View()
	err := v.ReadKeys(collection, run)
	_ = v.Close()
	if v.number > v.core.durable.Load().number {
		if err := f.Settle(ctx, v.number); err != nil {
			return err
		}
	}
	return f.pipeline.latch(err)
}

// WasStrong reports whether the last collection of a name was strong when it was dropped.
func (k *Keys) WasStrong(collection string) (bool, error) {
	v := k.fabric.View()
	defer func() { _ = v.Close() }()
	s := v.state.schema
	catalog, _ := s.Collection(schema.Replicated)
	record, found, err := v.reader.Get(v.core.keys.Document(nil, catalog.Number, schema.Key(collection, s.Newest(collection))))
	if !found || err != nil {
		return false, err
	}
	return schema.IsDroppedStrong(value.Lazy(codec.RecordText(record))), nil
}

// enable creates RedisMarker.
func (k *Keys) enable(ctx context.Context) error {
	f := k.fabric
	if hasRedisKeys(f.Schema()) {
		return nil
	}
	if primary := f.Primary(); primary != nil {
		return primary.Ensure(ctx, RedisMarker)
	}
	_, err := f.CreateCollection(ctx, CollectionSpec{Name: RedisMarker, Type: DocumentCollection, Model: "DOC", System: true}, nil)
	if CodeOf(err) == CollectionExists {
		return nil
	}
	return err
}

// Write runs a transaction, and returns when it is durable. It retries conflicts, and acquires the homes of strong keys.
func (k *Keys) Write(ctx context.Context, collection string, w KeyWrite) (Receipt, error) {
	if _, refusal := writableKeyCollection(k.fabric.Schema(), collection); refusal != nil {
		return Receipt{}, refusal
	}
	if w.Turn != nil {
		w.Turn.Pause()
		defer w.Turn.Resume(ctx)
	}
	if err := k.enable(ctx); err != nil {
		return Receipt{}, err
	}
	job, ok := k.spare.Get().(*keyJob)
	if !ok {
		job = &keyJob{done: make(chan struct{}, 1)}
	}
	job.KeyWrite, job.ctx = w, ctx
	q := k.enqueue(collection, job)
	defer k.leave(q)
	select {
	case <-job.done:
	case <-ctx.Done():
		if job.taken.CompareAndSwap(false, true) {
			return Receipt{}, timedOut(ctx, "nothing was written")
		}
		<-job.done
	}
	if errors.Is(job.err, ErrHomeElsewhere) && !w.KeepHomes {
		return k.commitAlone(ctx, q, job)
	}
	receipt, err := job.receipt, job.err
	*job = keyJob{done: job.done}
	k.spare.Put(job)
	return receipt, err
}

func (k *Keys) enqueue(collection string, job *keyJob) *keyQueue {
	k.mu.Lock()
	defer k.mu.Unlock()
	q := k.queues[collection]
	if q == nil {
		q = &keyQueue{collection: collection, turn: make(semaphore, 1), gathered: make(chan struct{}, 1)}
		if k.queues == nil {
			k.queues = map[string]*keyQueue{}
		}
		k.queues[collection] = q
	}
	q.jobs, q.users = append(q.jobs, job), q.users+1
	if len(q.jobs) == q.gatherTo {
		q.gatherTo = 0
		q.gathered <- struct{}{}
	}
	if !q.running {
		q.running, q.users = true, q.users+1
		go k.serve(q)
	}
	return q
}

func (k *Keys) leave(q *keyQueue) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if q.users--; q.users == 0 {
		delete(k.queues, q.collection)
	}
}

// serve commits the jobs of a queue until it is empty.
func (k *Keys) serve(q *keyQueue) {
	defer k.leave(q)
	var left []*keyJob
	for {
		q.turn <- struct{}{}
		k.mu.Lock()
		waiting := q.jobs
		q.jobs, q.running = nil, len(waiting)+len(left) > 0
		k.mu.Unlock()
		if len(waiting)+len(left) == 0 {
			q.turn.release()
			return
		}
		commit := keyCommit{fabric: k.fabric, collection: q.collection, jobs: left}
		for _, job := range waiting {
			if job.taken.CompareAndSwap(false, true) {
				commit.jobs = append(commit.jobs, job)
			}
		}
		began := k.fabric.cfg.Env.Clock.Monotonic()
		receipt, err := commit.commit()
		callers := len(commit.jobs) + k.length(q)
		left = commit.answer(receipt, err)
		q.turn.release()
		if len(left) == 0 {
			k.gather(q, callers, gatherTime(callers, k.fabric.cfg.Env.Clock.Monotonic()-began, commit.preparing))
		}
	}
}

func (k *Keys) length(q *keyQueue) int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(q.jobs)
}

// gatherTime returns how long to wait for the next writes of the callers that were just answered. Without a wait they form two halves
// that take turns, and each sync serves only one of them. That is faster unless the disk takes most of the time, because one half
// uses the network while the other commits.
func gatherTime(callers int, took, preparing time.Duration) time.Duration {
	if callers < minDelayCallers || took < diskBoundFactor*preparing {
		return 0
	}
	return min(took/2, maxKeyGatherTime)
}

// gather waits until most of the callers have queued, for at most limit.
func (k *Keys) gather(q *keyQueue, callers int, limit time.Duration) {
	k.mu.Lock()
	enough := callers - callers/8
	if limit == 0 || len(q.jobs) >= enough {
		k.mu.Unlock()
		return
	}
	q.gatherTo = enough
	k.mu.Unlock()
	timer := k.fabric.cfg.Env.Clock.Timer(limit)
	defer timer.Stop()
	select {
	case <-q.gathered:
		return
	case <-timer.C():
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if q.gatherTo == 0 { // the last one came with the timer
		<-q.gathered
	}
	q.gatherTo = 0
}

// keyCommit is the commit that some jobs share.
type keyCommit struct {
	fabric     *Fabric
	collection string
	jobs       []*keyJob
	ran        int           // how many of them the last preparation has taken
	limit      int           // how many it may take
	deadline   time.Duration // monotonic
	preparing  time.Duration // how long the last preparation took

	mu    sync.Mutex // held by a preparation, which the sequencer may begin after the commit has timed out
	ended bool
}

// keyCommitOptions makes the errors of commands on strong keys wait for a deputy too. The commit runs without the jobs that have failed.
func keyCommitOptions(f *Fabric, collection string) commitOptions {
	coll, ok := f.Collection(collection)
	return commitOptions{strong: ok && coll.Promises.Strong()}
}

func (c *keyCommit) commit() (Receipt, error) {
	ctx, cancel := context.WithTimeout(context.Background(), keyCommitTimeout)
	defer cancel()
	options := keyCommitOptions(c.fabric, c.collection)
	if c.ran = len(c.jobs); options.strong {
		ctx = FailFast(ctx) // a wait for unreachable deputies would hold up the whole queue
	}
	receipt, err := c.fabric.pipeline.commit(ctx, options, func(core *Core, wall int64, _ bool) (*Prepared, error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.ended {
			return nil, timedOut(ctx, "nothing was written")
		}
		return c.prepare(core, wall)
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = true
	return receipt, err
}

// answer ends the jobs that the commit has taken, and returns the others.
func (c *keyCommit) answer(receipt Receipt, err error) (left []*keyJob) {
	if CodeOf(err) == TooLarge && c.ran > 1 { // the commit as a whole was refused, perhaps for one job's document
		for _, job := range c.jobs[:c.ran] {
			alone := keyCommit{fabric: c.fabric, collection: c.collection, jobs: []*keyJob{job}}
			alone.answer(alone.commit())
		}
		return c.jobs[c.ran:]
	}
	for _, job := range c.jobs[:c.ran] {
		if job.err == nil || job.err != ErrHomeElsewhere && (errors.Is(err, ErrNoDeputy) || errors.Is(err, ErrUnconfirmed)) {
			job.receipt, job.err = receipt, err
		}
		job.announce(job.receipt, job.err)
		job.done <- struct{}{}
	}
	return c.jobs[c.ran:]
}

// prepare runs the jobs that have not failed. Failures are rare, so it starts again after one, and needs no savepoints.
func (c *keyCommit) prepare(core *Core, wallMs int64) (*Prepared, error) {
	began := c.fabric.cfg.Env.Clock.Monotonic()
	c.limit, c.deadline = len(c.jobs), began+sharedKeyTime
	for {
		p, err := core.PrepareKeys(c.collection, wallMs, c.runJobs)
		if !errors.Is(err, errJobFailed) {
			c.preparing = c.fabric.cfg.Env.Clock.Monotonic() - began
			return p, err
		}
	}
}

func (c *keyCommit) runJobs(t *KeyTx) error {
	for c.ran = 0; c.ran < c.limit && t.writes+int(t.cleared) < sharedKeyWrites && t.bytes < sharedKeyBytes; c.ran++ {
		job := c.jobs[c.ran]
		if job.err != nil {
			continue
		}
		if job.ctx.Err() != nil {
			job.err = timedOut(job.ctx, "nothing was written")
			continue
		}
		if job.Watch != nil && job.Watch.hasChanged(c.fabric, t) {
			job.err = ErrWatchChanged
			continue
		}
		if job.err = c.fabric.pipeline.latch(job.run(t)); t.prepared.Lacks() {
			job.err = ErrHomeElsewhere
		}
		if c.fabric.cfg.Env.Clock.Monotonic() > c.deadline {
			c.limit = c.ran + 1
		}
		if job.err != nil {
			t.err = nil
			return errJobFailed
		}
	}
	return nil
}

func (job *keyJob) run(t *KeyTx) (err error) {
	defer func() { // it is not on the goroutine of its request, which would recover
		if r := recover(); r != nil {
			err = fmt.Errorf("a Redis command has panicked: %v\n%s", r, debug.Stack())
		}
	}()
	t.beginJob()
	if job.Watch != nil {
		job.Watch.addReads(t)
	}
	t.fail(job.Run(t))
	return t.err
}

// commitAlone commits a job that needs other locations. It holds the queue's turn only while it lacks nothing.
func (k *Keys) commitAlone(ctx context.Context, q *keyQueue, job *keyJob) (receipt Receipt, err error) {
	var mu sync.Mutex // as in keyCommit
	hasTurn, ended, requested := false, false, map[string]bool{}
	defer func() {
		mu.Lock()
		defer mu.Unlock()
		job.announce(receipt, err)
		if ended = true; hasTurn {
			q.turn.release()
		}
	}()
	return k.fabric.pipeline.commit(ctx, keyCommitOptions(k.fabric, q.collection), func(core *Core, wall int64, inOrder bool) (*Prepared, error) {
		mu.Lock()
		defer mu.Unlock()
		if ended || !hasTurn && (inOrder || !q.turn.acquire(ctx)) {
			return nil, timedOut(ctx, "nothing was written")
		}
		p, err := core.PrepareKeys(q.collection, max(wall, k.fabric.pipeline.wall()), func(t *KeyTx) error {
			if job.Watch != nil && job.Watch.hasChanged(k.fabric, t) {
				return ErrWatchChanged
			}
			t.requested = requested
			return job.run(t)
		})
		if hasTurn = p == nil || !p.Lacks() || inOrder; !hasTurn {
			for i := range p.needs.missing {
				requested[p.needs.missing[i].name] = true
			}
			q.turn.release()
			return p, nil // its error may come from a stale copy
		}
		return p, err
	})
}
