package redis

import (
	"context"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/redis"
)

// A connection waits in short requests. So its rights are checked again, and no move or shutdown waits for long. Only the connection
// tries a pop, so one that has closed pops nothing. Its waiter keeps its place in between.

const (
	// maxWaitMs is below the age at which api.Request.Recheck refuses a caller whose rights have changed in any way.
	maxWaitMs = 900
	// waiterTTL is how long the waiter of a connection whose machine has failed can delay those behind it.
	waiterTTL = 5 * time.Second
	// minHomeWait lets a pop with a very short timeout get an element whose home is another location.
	minHomeWait = time.Second
	// stalledRetryMs is the pause between tries that cannot reach a home.
	stalledRetryMs = 250
)

// Pop is one try of a blocking command.
type Pop struct {
	Collection string
	Command    []string
	Waiter     string // the id of its place among the waiting connections; empty at first
}

// PopResult has a waiter if the try has found nothing. The reply is then that of a timeout.
type PopResult struct {
	Reply  redis.Reply
	Waiter string
}

// place tells a waiter when to try. It is a *fabric.KeyWaiter for a pop, and a streamWatch for a read of streams.
type place interface {
	Ready() <-chan struct{}
	Begin(allKeys bool) (hasTurn bool)
	Block(exhausted bool)
	Close()
}

type waiter struct {
	place
	fabric   *fabric.Fabric
	deadline time.Duration // monotonic; 0 for none
	tries    int
	allKeys  bool // no try has looked at all keys, or has failed to for lack of a link
	answered bool // a try has found nothing. From then on, keys of another type are no error
	stalled  bool // the last try could not reach a home, so the next needs no push
	ready    bool // it stays set until the next try, in case a reply is lost
}

func (w *waiter) observed() *fabric.Fabric { return w.fabric }

// TryPop runs a blocking command without waiting for a push.
func TryPop(ctx context.Context, s *api.Service, c *api.Call, p Pop) (PopResult, error) {
	cmd, _ := redis.Check(p.Command)
	if cmd == nil || !cmd.Waits(p.Command) {
		return PopResult{}, api.Fail(api.BadParameter, "the command is no blocking pop")
	}
	keys, timeoutMs, failure := cmd.Wait(p.Command)
	if failure.Failed() {
		return PopResult{Reply: failure}, nil
	}
	if err := countKeys(new(int), keys); err != nil {
		return PopResult{}, err
	}
	held, w := take[*waiter](ctx, s, c, p.Waiter)
	if held == nil {
		now := s.Monotonic()
		w = &waiter{fabric: c.Fabric, allKeys: true}
		var err error
		if cmd.Pops() != rediskey.Stream {
			w.place = c.Fabric.Keys().NewWaiter(p.Collection, keys, cmd.Pops(), int64(now))
		} else if w.place, err = watchStreams(ctx, c, p.Collection, keys); err != nil {
			return PopResult{}, err
		}
		if timeoutMs > 0 {
			w.deadline = now + max(time.Duration(timeoutMs)*time.Millisecond, minHomeWait)
		}
		if held, err = s.Connections.Hold(ownerOf(c), w, waiterTTL); err != nil {
			w.Close()
			return PopResult{}, errTooManyLeases()
		}
	}
	reply, popped, err := w.try(ctx, s, c, Batch{Collection: p.Collection, Commands: [][]string{p.Command}, Write: cmd.Write})
	if popped || err != nil {
		held.Drop()
		return PopResult{Reply: reply}, err
	}
	held.Return()
	return PopResult{Reply: redis.Reply{Kind: redis.KindNullArray, Items: reply.Items}, Waiter: held.ID}, nil
}

// try runs the command once. Unless it fails or has a reply for the client, the waiter is blocked afterwards.
func (w *waiter) try(ctx context.Context, s *api.Service, c *api.Call, b Batch) (_ redis.Reply, popped bool, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	t := &popTry{waiter: w, isFirst: w.tries == 0, cancel: cancel}
	hasTurn := w.Begin(w.allKeys)
	x := &execution{ctx: ctx, service: s, call: c, Batch: b, pop: t}
	run := x.run
	if _, ofStreams := w.place.(streamWatch); ofStreams {
		run = x.readStreams
	}
	replies, err := run()
	w.tries, w.ready, w.stalled = w.tries+1, false, w.stalled && hasTurn // a try of one key says nothing about the homes of the others
	switch abandoned := t.end(); {
	case err == nil && !isNull(replies[0]):
		return replies[0], true, nil
	case err == nil:
		w.allKeys, w.answered = false, true
		w.Block(true)
		return replies[0], false, nil
	case abandoned && t.isFirst:
		w.ready = true
		w.Block(false)
	case abandoned || isUnreachable(api.AsError(err)):
		w.allKeys, w.stalled = false, true
		w.Block(hasTurn) // a try of all keys may have failed for another key than the one whose turn is due
	default:
		return redis.Reply{}, false, err
	}
	return redis.Reply{}, false, nil
}

func isNull(r redis.Reply) bool { return r.Kind == redis.KindNull || r.Kind == redis.KindNullArray }

func isUnreachable(e *api.Error) bool {
	return (e.Code == api.HomeUnreachable || e.Code == api.DeputyUnreachable) && !e.InDoubt
}

// popTry is one try of a waiter. It gives up the wait for the home of a key at the waiter's deadline, but never a commit, whose element
// would be lost. The first try does not wait for a home at all, because its connection cannot notice meanwhile that the client has gone.
type popTry struct {
	waiter  *waiter
	isFirst bool
	cancel  context.CancelFunc

	mu         sync.Mutex
	stopTimer  func() // nil until an attempt lacks a home
	overdue    bool
	committing bool // the last attempt may be committed
}

// attempt is one attempt of the try's transaction.
func (t *popTry) attempt(x *execution, tx *fabric.KeyTx) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.committing = false; t.overdue {
		t.cancel()
		return api.Fail(api.HomeUnreachable, "nothing was popped: the home of a key did not answer in time")
	}
	var keys redis.Keyspace = tx
	if turns, ok := t.waiter.place.(*fabric.KeyWaiter); ok {
		keys = waiterKeys{tx, turns, t.waiter.answered}
	}
	err := x.runCommands(keys)
	switch t.committing = !tx.LacksHome(); {
	case t.committing:
	case t.isFirst:
		t.overdue = true
		t.cancel()
	case t.stopTimer == nil && t.waiter.deadline != 0:
		t.expireAfter(t.waiter.deadline - x.service.Monotonic())
	}
	return err
}

func (t *popTry) expireAfter(wait time.Duration) {
	timer, stop := context.WithTimeout(context.Background(), wait)
	forget := context.AfterFunc(timer, t.expire)
	t.stopTimer = func() {
		forget()
		stop()
	}
}

func (t *popTry) expire() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.overdue = true; !t.committing {
		t.cancel()
	}
}

// end reports whether the try has given up, and so has popped nothing.
func (t *popTry) end() (abandoned bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopTimer != nil {
		t.stopTimer()
	}
	return t.overdue && !t.committing
}

// waiterKeys hides the keys from which a waiter must not pop.
type waiterKeys struct {
	*fabric.KeyTx
	waiter   *fabric.KeyWaiter
	answered bool
}

// Type implements redis.Keyspace.
func (k waiterKeys) Type(key string) rediskey.Type {
	return k.waiter.Type(k.KeyTx, key, !k.answered)
}

func waitContext(ctx context.Context, timeoutMs int64) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, time.Duration(min(timeoutMs, maxWaitMs))*time.Millisecond)
}

// AwaitPush reports whether a waiter should try again.
func AwaitPush(ctx context.Context, s *api.Service, c *api.Call, id string, timeoutMs int64) bool {
	held, w := take[*waiter](ctx, s, c, id)
	if held == nil {
		return true
	}
	defer held.Return()
	if w.ready {
		return true
	}
	retries := w.stalled && timeoutMs > stalledRetryMs
	if retries {
		timeoutMs = stalledRetryMs
	}
	ctx, cancel := waitContext(ctx, timeoutMs)
	defer cancel()
	select {
	case <-w.Ready():
		w.ready = true
	case <-ctx.Done():
		w.ready = retries
	}
	return w.ready
}

// AwaitCopies waits until a number of other locations store all writes of this one, and returns how many of those do.
func AwaitCopies(ctx context.Context, s *api.Service, c *api.Call, collection string, others, timeoutMs int64) (reached int64) {
	ctx, cancel := waitContext(ctx, timeoutMs)
	defer cancel()
	self, members := c.Fabric.Membership()
	possible := int64(len(members.Counted()) - 1)
	if coll, ok := c.Fabric.Collection(collection); ok && coll.Local {
		possible = 0
	}
	written := clock.VectorOf(clock.Row{Origin: self, Time: c.Fabric.Seen().At(self)})
	for ; reached < others; reached++ {
		if reached >= possible || s.AwaitCopies(ctx, c.Tenant, c.FabricName, c.Fabric, written, int(reached)+2) != nil {
			<-ctx.Done() // the connection asks again at once
			break
		}
	}
	return reached
}
