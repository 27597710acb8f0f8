package replicated

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/kvtest"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// delegateWriter continues the owner's sequence of writes on another machine. A Delegate is a follower that writes through the
// owner (the leader) under a Grant. Revoking the grant appends a fence record to the log, which ends the delegate.
type delegateWriter struct {
	writer
	db *Delegate
}

func (w *writer) delegate(ctx context.Context, p *process, g *Grant) *delegateWriter {
	db := p.replica.Delegate(ctx, g.Token(), func(_ context.Context, batch []byte) (Commit, error) {
		return w.callFrom(p, func() (Commit, error) { return g.Apply(w.owner, batch) })
	})
	d := &delegateWriter{writer{process: p, apply: db.Apply, writeLock: newSemaphore()}, db}
	d.sequence = d.storedSequence(&db.guardedStore)
	return d
}

// storedSequence returns the last sequence number in store. If the read fails, it ends the store with that error.
func (p *process) storedSequence(store *guardedStore) (sequence int) {
	if err := p.withStore(func(*pebble.DB) (err error) {
		sequence, err = sequenceIn(store)
		return err
	}); err != nil {
		store.end(err)
	}
	return sequence
}

// checkView records a violation if an active delegate can read a batch that was written after its own last one.
func (d *delegateWriter) checkView() {
	if stored := d.storedSequence(&d.db.guardedStore); d.db.Err() == nil && stored != d.sequence {
		d.cluster.history.sawSuccessor.Store(true)
	}
}

// delegateBriefly lets m write as a delegate for a moment, and then revokes the grant without notifying m.
func (w *writer) delegateBriefly(m *machine) error {
	c, p := w.cluster, m.running.Load()
	if p == nil {
		return kv.ErrClosed
	}
	w.writeLock.acquire()
	defer w.writeLock.release()
	g := w.owner.Grant()
	c.work.Go(func() {
		d := w.delegate(p.ctx, p, g)
		for writes := 1 + g.token.Number%2*2; writes > 0 && d.write(0) == nil; writes-- {
			d.checkView()
		}
		for pause(d.db.ctx, tick) {
			d.checkView()
		}
	})
	pause(w.ctx, 4*c.latency)
	err := g.Revoke()
	w.sequence = w.storedSequence(&w.owner.guardedStore)
	return err
}

// earlyDelegate starts a delegate on a follower that lags. If mutated, the delegate does not wait for the owner's earlier writes.
func earlyDelegate(c *cluster, mutated bool) error {
	w, p := c.awaitOwner(), c.machines[1].running.Load()
	p.isolate()
	must(c.t, w.write(0))
	g := w.owner.Grant()
	if mutated {
		g.token.Start = Commit{}
	}
	time.AfterFunc(tick, c.heal)
	d := w.delegate(c.ctx, p, g)
	pause(c.ctx, 2*tick)
	must(c.t, d.write(0))
	must(c.t, g.Revoke())
	w.sequence++
	return c.violations(c.machines...)
}

// unrevokedGrant writes at a delegate that has not yet received its fence. If mutated, the owner still honours the revoked grant.
func unrevokedGrant(c *cluster, mutated bool) error {
	w, p := c.awaitOwner(), c.machines[1].running.Load()
	g := w.owner.Grant()
	d := w.delegate(c.ctx, p, g)
	w.cutOff[p.number].Store(true)
	if must(c.t, g.Revoke()); mutated {
		g.revoked = false
	}
	must(c.t, w.write(0))
	wantError(c.t, d.write(0), ErrDeposed, kv.ErrSync)
	wantError(c.t, d.db.Err(), ErrDeposed)
	c.heal()
	return c.violations(c.machines...)
}

// ignoredFence reads at a delegate after its revocation. If mutated, the fence names another grant, so the delegate stays active.
func ignoredFence(c *cluster, mutated bool) error {
	w := c.awaitOwner()
	g := w.owner.Grant()
	d := w.delegate(c.ctx, c.machines[1].running.Load(), g)
	if mutated {
		g.token.Number++
	}
	must(c.t, g.Revoke())
	c.converge(c.machines...)
	d.checkView()
	return c.violations(c.machines...)
}

func TestDelegateEndsOnRevocationRestartOrNewOwner(t *testing.T) {
	t.Parallel()
	simulate(t, threeMachines, func(c *cluster) {
		w, m := c.awaitOwner(), c.machines[1]
		begin := func(g *Grant) *Delegate { return m.running.Load().replica.Delegate(c.ctx, g.Token(), nil) }
		wantEnded := func(d *Delegate, cause ...error) {
			c.t.Helper()
			wantError(c.t, context.Cause(d.Context()), cause...)
		}
		kept, revoked := w.owner.Grant(), w.owner.Grant()
		d := begin(kept)
		must(c.t, revoked.Revoke())
		pause(c.ctx, 6*tick)
		wantEnded(begin(revoked), ErrRevoked)
		wantEnded(begin(kept), errTokenUsed)
		must(c.t, d.Err())

		must(c.t, m.trim()) // so the fence is not replayed after the restart, even though no batch follows it
		m.killAndWait()
		wantEnded(d)
		c.heal()
		c.await("the restart", func() bool { return m.running.Load() != nil })
		wantEnded(begin(revoked), errFenceUnknown)

		d, late := begin(w.owner.Grant()), w.owner.Grant()
		must(c.t, d.Err())
		w.kill()
		c.converge(c.machines[1:]...)
		wantEnded(d, errEpochEnded)
		wantEnded(begin(late), errEpochEnded)
	})
}

// slowStore delays batches on their way to the owner.
type slowStore struct{ *Owner }

func (s slowStore) Apply(b kv.Batch) (kv.Pending, error) {
	pause(s.ctx, 2*tick)
	return s.Owner.Apply(b)
}

func TestRevokeWaitsForBatches(t *testing.T) {
	t.Parallel()
	simulate(t, threeMachines, func(c *cluster) {
		owner := c.awaitOwner().owner
		g := owner.Grant()
		_, err := g.Apply(owner, []byte(sampleBatch[:14]))
		wantError(c.t, err, errMalformedBatch)
		c.work.Go(func() { _, _ = g.Apply(slowStore{owner}, []byte(sampleBatch)) })
		pause(c.ctx, tick)
		must(c.t, g.Revoke())
		wantText(c.t, kvtest.Dump(c.t, owner, nil, []byte("l")), "k=v ")
	})
}

func TestFenceRecordMatchesGoldenBytes(t *testing.T) {
	t.Parallel()
	const sample = "\x01\x03" + uint64Padding + "\x02" + uint64Padding + "\x04" + "\x00\x00\x00\x00" + uint64Padding + "\x05"
	wantText(t, string(record{leaseRecord, 2, 4, 0, encodeFence(5)}.encode()), sample)
	m := newStateMachine(t)
	m.Apply(&raft.Log{Index: 3, Data: []byte(sample)})
	wantError(t, m.fences.register(nil, Token{Epoch: 2, Number: 5, LastIndex: 2}, 2), ErrRevoked)
	wantText(t, kvtest.Dump(t, m.store, nil, nil), "") // the store is unchanged, as on an older version without fences
}

// delegateSinceClaim is a Delegate whose metrics exclude the batches that set up the Raft group and its owner.
type delegateSinceClaim struct {
	*Delegate
	owner sinceClaim
}

func (d delegateSinceClaim) Metrics() kv.Metrics { return d.owner.Metrics() }

func TestDelegatePassesKVConformanceSuite(t *testing.T) {
	t.Parallel()
	kvtest.Run(t, func(t *testing.T) kv.DB {
		owner := startOwner(t, soleMember(t))
		g := owner.Grant()
		d := owner.replica.Delegate(owner.ctx, g.Token(), func(_ context.Context, batch []byte) (Commit, error) { return g.Apply(owner, batch) })
		return delegateSinceClaim{d, sinceClaim{owner, owner.Metrics().Batches}}
	})
}
