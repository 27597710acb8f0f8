package partition

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream/delivery"
)

// A global subscription is a consumer group that spans locations; a local one exists at a single location. The messages of a global
// subscription are divided into partitions, and one location at a time owns and delivers each. Each partition has a document that only
// one location at a time, its home, may write. A location takes partitions over with a claim: a transaction that writes their
// documents, and so makes it their home.

// Config gives a Coordinator its clock and its source of randomness.
type Config struct {
	Clock env.Clock
	Rand  env.Rand
}

// Coordinator holds this location's in-memory state of the subscriptions of one fabric: consumers, leases on messages, owned
// partitions and claims. It is safe for concurrent use.
type Coordinator struct {
	cfg           Config
	subscriptions *delivery.Subscriptions
	ctx           context.Context // ends with Stop
	cancel        context.CancelFunc
	tasks         sync.WaitGroup

	mu      sync.Mutex
	sets    map[string]*setState // by Subscription.ID
	claims  Claims
	results map[*Claim]*claimResult // of the claims in flight
}

const (
	maxSets         = 4096             // global subscriptions whose state is cached between requests
	joinGracePeriod = time.Second      // how long a claimed partition stays here without consumers, so that they can join
	purgeTimeout    = 10 * time.Second // for removing the partitions of a removed subscription
)

// Start returns a running coordinator. The caller stops it before closing the fabric.
func Start(cfg Config) *Coordinator {
	c := &Coordinator{cfg: cfg, subscriptions: delivery.NewSubscriptions(cfg.Clock), sets: map[string]*setState{}, results: map[*Claim]*claimResult{}}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// Stop ends all consumers with delivery.ErrClosed, stores their positions and waits for its goroutines. Later consumers are refused.
func (c *Coordinator) Stop() {
	c.mu.Lock()
	c.cancel()
	clear(c.sets)
	c.mu.Unlock()
	c.tasks.Wait()
	c.subscriptions.Close()
}

// Subscriptions returns the local subscriptions and the partitions that have consumers.
func (c *Coordinator) Subscriptions() *delivery.Subscriptions { return c.subscriptions }

// Set returns this location's handle of the partitions of a subscription.
func (c *Coordinator) Set(s *Subscription) *Set {
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.sets[s.ID]
	if state == nil {
		if len(c.sets) >= maxSets {
			clear(c.sets) // the partitions' positions are read from the store again
		}
		state = &setState{owned: map[string]*Owned{}}
		c.sets[s.ID] = state
	}
	return &Set{coordinator: c, sub: s, setState: state}
}

// Remove removes a subscription that has no consumers at this location. Consumers elsewhere end when the removal reaches them.
func (c *Coordinator) Remove(ctx context.Context, s *Subscription) (fabric.Receipt, error) {
	for _, p := range s.Partitions() {
		// WhileIdle also waits for a partition whose last consumer has just left.
		if err := c.subscriptions.WhileIdle(ctx, s.Key(p), func() error { return nil }); err != nil {
			return fabric.Receipt{}, err
		}
	}
	t := removeTransaction(s.key)
	if s.Spec.Pipeline != "" { // while the commit waits for the home, a successor of the pipeline may subscribe under the same name
		t.Writes[0].IfRev = s.rev
	}
	receipt, err := s.Log.Fabric.Commit(ctx, t)
	if code := fabric.CodeOf(err); code == fabric.RevConflict || code == fabric.NotFound { // another location has removed it
		return fabric.Receipt{}, nil
	}
	if err == nil {
		c.Purge(s)
	}
	return receipt, err
}

// Purge removes the partitions of a removed or repositioned subscription in the background. A document that it fails to remove only wastes space.
func (c *Coordinator) Purge(s *Subscription) {
	c.spawn(purgeTimeout, func(ctx context.Context) {
		for _, p := range s.Partitions() {
			if _, found, err := s.Log.Fabric.Get(ctx, fabric.PartitionsCollection, s.Key(p)); err == nil && found {
				_, _ = s.Log.Fabric.Commit(ctx, removeTransaction(s.Key(p)))
			}
		}
	})
}

// spawn runs a task in the background, unless the coordinator is stopped.
func (c *Coordinator) spawn(timeout time.Duration, task func(ctx context.Context)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() == nil {
		c.spawnLocked(timeout, task)
	}
}

func (c *Coordinator) spawnLocked(timeout time.Duration, task func(ctx context.Context)) {
	c.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(c.ctx, timeout)
		defer cancel()
		task(ctx)
	})
}

// claimResult is the outcome of a claim. A claim outlives the request that began it, because other requests may wait for it.
type claimResult struct {
	done chan struct{}
	err  error // valid when done is closed
}

func (r *claimResult) wait(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, claimTimeout) // a claim that waits for the disk has no deadline
	defer cancel()
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// claim makes this location the owner of partitions. They then stay here for the duration grace, even without consumers.
func (c *Coordinator) claim(ctx context.Context, s *Subscription, grace time.Duration, wanted ...Partition) error {
	results, err := c.beginClaim(s, grace, wanted)
	for _, r := range results {
		err = cmp.Or(err, r.wait(ctx))
	}
	return err
}

// beginClaim starts a claim in the background for those wanted partitions that need one, as Claims.Begin decides. It returns the
// results to wait for, including those of earlier claims that are still in flight.
func (c *Coordinator) beginClaim(s *Subscription, grace time.Duration, wanted []Partition) (results []*claimResult, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.ctx.Err(); err != nil {
		return nil, err
	}
	self, statuses := s.self(), make([]Status, len(wanted))
	for i, p := range wanted { // under the lock, so that no claim finishes between this read and Begin
		if statuses[i], err = s.ownership(p, self); err != nil {
			return nil, err
		}
	}
	claim, earlier := c.claims.Begin(self, statuses)
	for _, other := range earlier {
		results = append(results, c.results[other])
	}
	if claim == nil {
		return results, nil
	}
	result, pin := &claimResult{done: make(chan struct{})}, c.newPin()
	c.results[claim] = result
	pin.extend(claimTimeout)
	for _, p := range claim.Partitions {
		s.Log.Core.Promises().PinHome(fabric.PartitionsCollection, p.Key, p.Origin, pin.active) // keep ownership here while the pin is active
	}
	f, t := s.Log.Fabric, claim.Transaction(func() string { return NewID(c.cfg.Rand) })
	c.spawnLocked(claimTimeout, func(ctx context.Context) {
		_, result.err = f.Commit(ctx, t)
		pin.extend(grace)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.claims.Finish(claim)
		delete(c.results, claim)
		close(result.done)
	})
	return append(results, result), nil
}

// awaitClaim waits for the claim of a partition if one is in flight.
func (c *Coordinator) awaitClaim(ctx context.Context, key string) error {
	c.mu.Lock()
	result := c.results[c.claims.InFlight(key)]
	c.mu.Unlock()
	if result == nil {
		return nil
	}
	return result.wait(ctx)
}

// ownershipPin keeps the ownership of a partition at this location until a deadline.
type ownershipPin struct {
	clock env.Clock
	until atomic.Int64
}

func (c *Coordinator) newPin() *ownershipPin { return &ownershipPin{clock: c.cfg.Clock} }

// extend makes the pin end d from now.
func (p *ownershipPin) extend(d time.Duration) { p.until.Store(int64(p.clock.Monotonic() + d)) }

func (p *ownershipPin) active() bool { return int64(p.clock.Monotonic()) < p.until.Load() }
