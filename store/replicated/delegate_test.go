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

// delegateWriter continues the owner's sequence at another machine.
type delegateWriter struct {
	writer
	db *Delegate
}

func (w *writer) delegate(ctx context.Context, p *process, g *Grant) *delegateWriter {
	db := p.replica.Delegate(ctx, g.Token(), func(_ context.Context, batch []byte) (Commit, error) {
		return w.ask(p, func() (Commit, error) { return g.Apply(w.owner, batch) })
	})
	d := &delegateWriter{writer{process: p, apply: db.Apply, turn: newSemaphore()}, db}
	d.sequence = d.storedSequence(&db.guardedStore)
	return d
}

// storedSequence ends the writer if it cannot read.
func (p *process) storedSequence(store *guardedStore) (sequence int) {
	if err := p.use(func(*pebble.DB) (err error) {
		sequence, err = sequenceIn(store)
		return err
	}); err != nil {
		store.end(err)
	}
	return sequence
}

// checkView demands that the last batch that a delegate can read is the last that it knows of.
func (d *delegateWriter) checkView() {
	if stored := d.storedSequence(&d.db.guardedStore); d.db.Err() == nil && stored != d.sequence {
		d.cluster.history.sawSuccessor.Store(true)
	}
}

// lendTo lets a machine write for a moment, and revokes that without telling it.
func (w *writer) lendTo(m *machine) error {
	c, p := w.cluster, m.running.Load()
	if p == nil {
		return kv.ErrClosed
	}
	w.turn.acquire()
	defer w.turn.release()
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

func earlyDelegate(c *cluster, mutated bool) error {
	w, p := c.owner(), c.machines[1].running.Load()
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

// unrevokedGrant writes at a delegate that has not yet got its fence.
func unrevokedGrant(c *cluster, mutated bool) error {
	w, p := c.owner(), c.machines[1].running.Load()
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

func ignoredFence(c *cluster, mutated bool) error {
	w := c.owner()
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

func TestDelegateEnds(t *testing.T) {
	t.Parallel()
	simulate(t, threeMachines, func(c *cluster) {
		w, m := c.owner(), c.machines[1]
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

		must(c.t, m.trim()) // the restart skips the fence, although no batch follows it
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
		owner := c.owner().owner
		g := owner.Grant()
		_, err := g.Apply(owner, []byte(sampleBatch[:14]))
		wantError(c.t, err, errMalformedBatch)
		c.work.Go(func() { _, _ = g.Apply(slowStore{owner}, []byte(sampleBatch)) })
		pause(c.ctx, tick)
		must(c.t, g.Revoke())
		wantText(c.t, kvtest.Dump(c.t, owner, nil, []byte("l")), "k=v ")
	})
}

func TestSampleFence(t *testing.T) {
	t.Parallel()
	const sample = "\x01\x03" + number + "\x02" + number + "\x04" + "\x00\x00\x00\x00" + number + "\x05"
	wantText(t, string(record{leaseRecord, 2, 4, 0, encodeFence(5)}.encode()), sample)
	m := newStateMachine(t)
	m.Apply(&raft.Log{Index: 3, Data: []byte(sample)})
	wantError(t, m.fences.register(nil, Token{Epoch: 2, Number: 5, LastIndex: 2}, 2), ErrRevoked)
	wantText(t, kvtest.Dump(t, m.store, nil, nil), "") // as on a machine that knows no fences
}

type delegateSinceClaim struct {
	*Delegate
	owner sinceClaim
}

func (d delegateSinceClaim) Metrics() kv.Metrics { return d.owner.Metrics() }

func TestDelegateConforms(t *testing.T) {
	t.Parallel()
	kvtest.Run(t, func(t *testing.T) kv.DB {
		owner := claim(t, soleMember(t))
		g := owner.Grant()
		d := owner.replica.Delegate(owner.ctx, g.Token(), func(_ context.Context, batch []byte) (Commit, error) { return g.Apply(owner, batch) })
		return delegateSinceClaim{d, sinceClaim{owner, owner.Metrics().Batches}}
	})
}
