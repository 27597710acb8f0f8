package replicated

import (
	"testing"
	"time"
)

var slowElections = clusterConfig{3, time.Second, time.Millisecond}

// If the store of the owner (the writing leader) hangs, another machine takes over, and the stalled one is not elected again.
func TestOwnerWhoseStoreHangsIsReplaced(t *testing.T) {
	t.Parallel()
	simulate(t, slowElections, func(c *cluster) {
		w := c.awaitOwner()
		w.storeBlocks.Store(true)
		c.work.Go(func() { _ = w.write(0) })
		c.converge(c.machines[1:]...)
		wantError(c.t, w.owner.Confirm())
		if !w.replica.IsDiskStalled() || c.awaitOwner().replica.IsDiskStalled() {
			c.t.Error("only the former owner should report that it hangs")
		}

		_ = c.awaitOwner().replica.Transfer(c.ctx, w.self)
		for range 20 {
			if pause(c.ctx, tick) && w.replica.IsLeader() {
				c.t.Fatal("the machine was elected while its store hangs")
			}
		}
		c.healAndVerify()
	})
}

func TestWriteStallDoesNotDeposeTheOwner(t *testing.T) {
	t.Parallel()
	simulate(t, slowElections, func(c *cluster) {
		w := c.awaitOwner()
		w.storeBlocks.Store(true)
		c.work.Go(func() {
			defer c.heal()
			for i := 0; i < 4 && pause(c.ctx, callTimeout/2); i++ {
				_ = applySynced(w.store, w.store.NewBatch()) // simulates a compaction, whose writes show that the disk still works
			}
		})
		must(c.t, w.write(0))
	})
}

func TestLargeBatchDoesNotDeposeTheOwner(t *testing.T) {
	t.Parallel()
	simulate(t, threeMachines, func(c *cluster) {
		w := c.awaitOwner()
		w.storeBlocks.Store(true)
		time.AfterFunc(callTimeout+3*time.Second/2, c.heal)
		must(c.t, w.write(2<<20))
	})
}
