package replicated

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/kvtest"
)

// quickElections is a cluster whose elections finish long before a leader's lease expires.
var quickElections = clusterConfig{size: 3, timeout: 10 * time.Millisecond}

// Each scenario must pass as it is, and report the expected violation when mutated enables its deliberate bug (mutant).
func TestCheckersCatchMutants(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it compares many random runs, which takes too long")
	for name, m := range map[string]struct {
		layout   clusterConfig
		scenario func(c *cluster, mutated bool) error
		want     error
	}{
		"lying disk":            {threeMachines, lyingDisk, errLost},
		"reused ID":             {threeMachines, reusedID, errLost},
		"early acknowledgement": {threeMachines, earlyAcknowledgement, errLost},
		"no fence":              {threeMachines, noFence, errTwoOwners},
		"write beside the log":  {threeMachines, writeBypassingLog, errUnequal},
		"incomplete copy":       {threeMachines, incompleteCopy, errUnequal},
		"skipped Confirm":       {threeMachines, readAtFrozenOwner, errStale},
		"standing clock":        {threeMachines, frozenClock, errStale},
		"skipped lease wait":    {quickElections, skippedLeaseWait, errStale},
		"skipped Await":         {threeMachines, skippedAwait, errStale},
		"follower ahead":        {threeMachines, followerAhead, errStale},
		"unchecked term":        {threeMachines, uncheckedTerm, errStale},
		"early delegate":        {threeMachines, earlyDelegate, errTwoOwners},
		"unrevoked grant":       {threeMachines, unrevokedGrant, errTwoOwners},
		"ignored fence":         {threeMachines, ignoredFence, errSuccessor},
	} {
		for _, want := range []error{nil, m.want} {
			t.Run(fmt.Sprint(name, "/", want != nil), func(t *testing.T) {
				t.Parallel()
				simulate(t, m.layout, func(c *cluster) {
					if err := m.scenario(c, want != nil); !errors.Is(err, want) {
						c.t.Errorf("the checkers report %v, want %v", err, want)
					}
				})
			})
		}
	}
}

// lyingDisk cuts the power of all machines after a write. If mutated, their disks ignore syncs.
func lyingDisk(c *cluster, mutated bool) error {
	for _, m := range c.machines {
		m.skipsSyncs.Store(mutated)
	}
	must(c.t, c.awaitOwner().write(0))
	for _, m := range c.machines {
		m.killAndWait()
	}
	c.heal()
	return c.violations(c.machines...)
}

// reusedID replaces the disk of one of the two machines that have a batch, while the other is off. If mutated, the emptied machine keeps its Raft ID.
func reusedID(c *cluster, mutated bool) error {
	first, replaced, behind := c.machines[0], c.machines[1], c.machines[2]
	behind.killAndWait()
	must(c.t, c.awaitOwner().write(0))
	first.killAndWait()
	replaced.killAndWait()
	if replaced.disk = newDisk(); !mutated {
		replaced.member.ID = "new"
	}
	replaced.poweredOff.Store(false)
	behind.poweredOff.Store(false)
	if mutated {
		return c.violations(replaced, behind)
	}
	time.Sleep(10 * c.timeout)
	c.heal()
	return c.violations(first, behind)
}

// earlyAcknowledgement writes at an isolated owner (the writing leader). If mutated, the write is acknowledged before it is committed.
func earlyAcknowledgement(c *cluster, mutated bool) error {
	w := c.awaitOwner()
	if w.isolate(); mutated {
		w.apply = func(b kv.Batch) (kv.Pending, error) {
			c.work.Go(func() { _, _ = w.owner.Apply(b) })
			return alreadyDurable{}, nil
		}
	}
	_ = w.write(0)
	return c.violations(c.machines[1:]...)
}

// noFence revives a former owner after its successor has claimed the store. Only the stale epoch in its records keeps them from
// taking effect; if mutated, it uses the new epoch.
func noFence(c *cluster, mutated bool) error {
	old := c.awaitOwner()
	old.owner.end(errSuperseded)
	next := c.awaitOwner()
	must(c.t, next.write(0))
	revived := &Owner{guardedStore: guardedStore{old.store, c.ctx, func(error) {}}, replica: old.replica, appending: newSemaphore()}
	if revived.epoch.Store(old.owner.epoch.Load()); mutated {
		revived.epoch.Store(next.owner.epoch.Load())
	}
	old.apply = revived.Apply
	_ = old.write(0)
	return c.violations(c.machines...)
}

func writeBypassingLog(c *cluster, mutated bool) error {
	var db kv.DB = c.awaitOwner().owner
	if mutated {
		db = c.awaitOwner().store
	}
	kvtest.Put(c.t, db, "key", "value")
	return c.violations(c.machines...)
}

// incompleteCopy makes a machine catch up with a full copy of the store. If mutated, the copy loses its batches.
func incompleteCopy(c *cluster, mutated bool) error {
	leaveBehind(c)
	c.machines[2].dropsFrames.Store(mutated)
	c.heal()
	return c.violations(c.machines...)
}

// readAtFrozenOwner pauses an owner that has just renewed its lease, and reads there as soon as its successor has written.
func readAtFrozenOwner(c *cluster, skipConfirm bool) error {
	old := c.awaitOwner()
	must(c.t, old.write(0))
	old.freeze()
	c.work.Go(func() { _ = old.write(0) })
	must(c.t, c.awaitOwnerAmong(c.machines[1:]...).write(0))
	confirm := old.owner.Confirm
	if skipConfirm {
		confirm = old.owner.Err
	}
	c.work.Go(func() { _ = old.read(confirm) })
	synctest.Wait()
	c.heal()
	return c.violations(c.machines[1:]...)
}

func frozenClock(c *cluster, mutated bool) error {
	c.machines[0].clockFrozen.Store(mutated)
	return readAtFrozenOwner(c, false)
}

func skippedLeaseWait(c *cluster, mutated bool) error {
	for _, m := range c.machines {
		m.skipsLeaseWait.Store(mutated)
	}
	return readAtFrozenOwner(c, false)
}
