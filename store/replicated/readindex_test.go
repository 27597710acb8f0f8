package replicated

import (
	"context"
	"fmt"
	"iter"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// simulateHop waits for the network latency between two machines, and fails if the message would be lost.
func simulateHop(from, to *process) error {
	if !pause(from.ctx, from.cluster.latency) || !from.canReach(to.machine) || to.ctx.Err() != nil {
		return errUnreachable
	}
	return nil
}

// callFrom simulates an RPC from another machine to the owner (the writing leader), which runs call.
func (w *writer) callFrom(from *process, call func() (Commit, error)) (Commit, error) {
	if err := simulateHop(from, w.process); err != nil {
		return Commit{}, err
	}
	commit, err := call()
	if err != nil {
		return Commit{}, err
	}
	return commit, simulateHop(w.process, from)
}

// readAt performs a linearizable read at m: it gets the owner's read index, waits until m has applied it, and reads m's store.
func (w *writer) readAt(m *machine) error {
	p := m.running.Load()
	if p == nil {
		return kv.ErrClosed
	}
	ctx, cancel := context.WithTimeout(p.ctx, time.Second)
	defer cancel()
	var commit Commit
	return w.cluster.history.read(func() (err error) {
		if commit, err = w.callFrom(p, w.owner.ReadIndex); err != nil {
			return err
		}
		return p.replica.Await(ctx, commit)
	}, func(key []byte) (value []byte, found bool, err error) {
		err = p.withStore(func(store *pebble.DB) (err error) {
			value, found, err = store.Get(key)
			return err
		})
		if p.replica.raft.CurrentTerm() != commit.Term { // the random faults include a Transfer without Close
			err = errSuperseded
		}
		return value, found, err
	})
}

// skippedAwait reads at a follower that applies entries late. If mutated, it does not wait for the read index.
func skippedAwait(c *cluster, mutated bool) error {
	w, follower := c.awaitOwner(), c.machines[1]
	follower.appliesLate.Store(true)
	if must(c.t, w.write(0)); mutated {
		must(c.t, c.history.read(w.owner.Confirm, follower.running.Load().store.Get))
	}
	must(c.t, w.readAt(follower))
	c.heal()
	return c.violations(c.machines...)
}

// followerAhead reads at a follower and then at the owner, while the owner has not yet applied a committed batch. If mutated,
// the owner announces that commit to the follower too early.
func followerAhead(c *cluster, mutated bool) error {
	w := c.awaitOwner()
	w.appliesLate.Store(true)
	c.work.Go(func() { _ = w.write(0) })
	if pause(c.ctx, tick); mutated {
		w.replica.lastRecord.Store(0)
	}
	pause(c.ctx, 6*tick)
	w.owner.leaseEnd.Store(int64(time.Since(c.began) + tick)) // a renewal would wait for the batch
	must(c.t, w.readAt(c.machines[1]))
	must(c.t, w.read(w.owner.Confirm))
	c.heal()
	return c.violations(c.machines...)
}

// uncheckedTerm awaits a commit at a deposed leader, whose log has a different entry at that index. If mutated, the commit
// names the old term, so that entry passes for it.
func uncheckedTerm(c *cluster, mutated bool) error {
	old := c.awaitOwner()
	term := old.replica.raft.CurrentTerm()
	old.isolate()
	for range 20 {
		old.owner.append(leaseRecord, nil)
	}
	next := c.awaitOwnerAmong(c.machines[1:]...)
	must(c.t, next.write(0))
	commit, err := next.owner.ReadIndex()
	if must(c.t, err); mutated {
		commit.Term = term
	}
	ctx, cancel := context.WithTimeout(c.ctx, tick)
	defer cancel()
	_ = c.history.read(func() error { return old.replica.Await(ctx, commit) }, old.store.Get)
	return c.violations(c.machines[1:]...)
}

// A follower that already has an entry applies it in Await, without waiting for Raft to announce the commit.
func TestAwaitAppliesEntryBeforeRaftAnnouncesCommit(t *testing.T) {
	t.Parallel()
	simulate(t, threeMachines, func(c *cluster) {
		w, follower := c.awaitOwner(), c.machines[1]
		c.machines[2].killAndWait() // so each commit needs the follower
		for _, padding := range []int{maxPartBytes, 0} {
			p := follower.running.Load()
			must(c.t, w.write(padding))
			commit, err := w.owner.ReadIndex()
			must(c.t, err)
			began := time.Now()
			must(c.t, c.history.read(func() error { return p.replica.Await(c.ctx, commit) }, p.store.Get))
			if took := time.Since(began); took > 0 {
				c.t.Errorf("Await took %v", took)
			}
			must(c.t, follower.trim()) // while the store is ahead of raft
			follower.killAndWait()
			commit.Index++
			wantError(c.t, p.replica.Await(c.ctx, commit))
			follower.poweredOff.Store(false)
			c.converge(c.machines[:2]...)
			if w = c.awaitOwner(); w.machine == follower {
				follower = c.machines[0]
			}
		}
		c.healAndVerify()
	})
}

func TestInterceptSeesEachBatchOnce(t *testing.T) {
	t.Parallel()
	m, seen := newStateMachine(t), ""
	m.replica.cfg.Intercept = func(batch iter.Seq[kv.Operation], apply func() error) error {
		for op := range batch {
			seen += fmt.Sprintf("%d%s%s ", op.Kind, op.Key, op.Value)
		}
		return apply()
	}
	for i, r := range []record{{partRecord, 2, 1, 0, []byte(sampleBatch[:5])}, {batchRecord, 2, 1, 1, []byte(sampleBatch[5:])}, {kind: claimRecord}} {
		entry := &raft.Log{Index: uint64(3 + i), Data: r.encode()}
		must(t, m.Apply(entry).(applyResult).err)
		wantError(t, m.Apply(entry).(applyResult).err, errOutcomeLost)
	}
	wantText(t, seen, "0kv 1a 2bd ")
}

func TestCommitEncoding(t *testing.T) {
	t.Parallel()
	const sample = uint64Padding + "\x09" + uint64Padding + "\x03"
	wantText(t, string(Commit{9, 3}.Encode()), sample)
	if c, err := DecodeCommit([]byte(sample)); c != (Commit{9, 3}) {
		t.Error(c, err)
	}
	_, err := DecodeCommit([]byte(sample[1:]))
	wantError(t, err)
}
