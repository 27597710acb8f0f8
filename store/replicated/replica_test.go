package replicated

import (
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/store/kv"
)

func wantError(t testing.TB, err error, targets ...error) {
	t.Helper()
	if err == nil {
		t.Fatal("no error")
	}
	for _, mark := range targets {
		if !errors.Is(err, mark) {
			t.Fatalf("%v, want %v", err, mark)
		}
	}
}

// A machine that returns after the entries it needs were truncated catches up promptly, with a single copy of the store.
func TestCatchUpAfterLogTruncationNeedsOneCopy(t *testing.T) {
	t.Parallel()
	simulate(t, threeMachines, func(c *cluster) {
		late := c.machines[2]
		late.copiesReceived.Store(0)
		leaveBehind(c)
		time.Sleep(15 * time.Second) // raft's own delay between attempts would now be ten seconds
		began := time.Now()
		c.healAndVerify()
		if took := time.Since(began); late.copiesReceived.Load() != 1 || took > 2*time.Second {
			c.t.Errorf("%d copies in %v", late.copiesReceived.Load(), took)
		}
		must(c.t, c.awaitOwner().handOver(late))
		c.healAndVerify()
	})
}

func TestTrimKeepsWhatOthersNeed(t *testing.T) {
	t.Parallel()
	simulate(t, threeMachines, func(c *cluster) {
		w := c.awaitOwner()
		trim := func(keep Retention, want uint64) {
			c.t.Helper()
			must(c.t, w.write(0))
			synctest.Wait()
			w.replica.lastTrim -= trimInterval
			must(c.t, w.replica.Trim(keep))
			if first, _ := w.log.FirstIndex(); first != want {
				c.t.Errorf("%+v: the log begins at %d, want %d", keep, first, want)
			}
		}
		trim(Retention{Needed: 2, NeededByReachable: 2, RetainBytes: math.MaxInt64}, 2)
		trim(Retention{Needed: 3, NeededByReachable: 3, RetainBytes: math.MaxInt64}, 2) // a member has not reached the last snapshot
		trim(Retention{Needed: 4, NeededByReachable: math.MaxUint64, RetainBytes: 1 << 30}, 4)
		trim(Retention{Needed: 4, NeededByReachable: 4, RetainBytes: 1}, w.replica.Index()+1)
	})
}

// The leader resends entries for which it got no reply. The follower must accept them even if it has since truncated them from its log.
func TestFollowerAcceptsResentTruncatedEntries(t *testing.T) {
	t.Parallel()
	simulate(t, threeMachines, func(c *cluster) {
		follower := c.machines[2]
		follower.killAndWait()
		time.Sleep(time.Second) // the leader is now repeating a request without entries
		for range 5 {
			must(c.t, c.awaitOwner().write(0))
		}
		c.beforeSync.Store(new(func(m *machine) { m.cutOff[0].Store(m.running.Load() != nil) }))
		c.heal()
		time.Sleep(time.Second)
		c.beforeSync.Store(nil)
		must(c.t, follower.trim())
		follower.killAndWait()
		time.Sleep(callTimeout)
		c.healAndVerify()
	})
}

func TestSlowFollowersDoNotDeposeTheOwner(t *testing.T) {
	t.Parallel()
	simulate(t, threeMachines, func(c *cluster) {
		c.machines[1].syncHangs.Store(true)
		c.machines[2].syncHangs.Store(true)
		began := time.Now()
		time.AfterFunc(5*c.timeout, c.heal)
		must(c.t, c.awaitOwner().write(0))
		if time.Since(began) < 5*c.timeout {
			c.t.Error("the batch was acknowledged before a majority had synced it")
		}
	})
}

func TestOwnerWhoseLogHangsIsReplaced(t *testing.T) {
	t.Parallel()
	simulate(t, threeMachines, func(c *cluster) {
		w := c.awaitOwner()
		w.syncHangs.Store(true)
		c.work.Go(func() { _ = w.write(0) })
		c.converge(c.machines[1:]...)
		c.healAndVerify()
	})
}

func TestFailedHandoversLeaveTheOwnerWriting(t *testing.T) {
	t.Parallel()
	simulate(t, threeMachines, func(c *cluster) {
		w, down := c.awaitOwner(), c.machines[2]
		down.killAndWait()
		for _, to := range []Member{down.member, down.member, down.member, w.self, {ID: "stranger"}} {
			wantError(c.t, w.replica.Transfer(c.ctx, to))
			must(c.t, w.write(0))
		}
	})
}

func TestHandoverDoesNotWaitForTheLease(t *testing.T) {
	t.Parallel()
	simulate(t, threeMachines, func(c *cluster) {
		old, began := c.awaitOwner(), time.Now()
		must(c.t, old.handOver(c.machines[1]))
		if next := c.awaitOwner(); next.number != 1 || time.Since(began) >= leaseDuration {
			c.t.Errorf("machine %d is the owner after %v", next.number, time.Since(began))
		}
		wantError(c.t, old.owner.Confirm(), kv.ErrClosed)
		_, err := old.replica.Claim()
		wantError(c.t, err, ErrDeposed)
	})
}

func TestDeposedOwnerReadsNothing(t *testing.T) {
	t.Parallel()
	simulate(t, threeMachines, func(c *cluster) {
		w := c.awaitOwner()
		must(c.t, w.replica.raft.Apply(record{kind: claimRecord}.encode(), 0).Error()) // a new claim of the store deposes the owner without a change of Raft leader
		s := w.owner.Snapshot()
		defer s.Close()
		for _, reader := range []kv.Reader{w.owner, s} {
			for _, key := range [][]byte{[]byte("register"), []byte("absent")} {
				_, _, err := reader.Get(key)
				wantError(c.t, err, ErrDeposed, kv.ErrSync)
				_, err = reader.View(key, func([]byte) error { return nil })
				wantError(c.t, err, ErrDeposed)
				_, err = reader.Scan(key, nil)
				wantError(c.t, err, ErrDeposed)
			}
		}
	})
}

func TestReadersShareALease(t *testing.T) {
	t.Parallel()
	simulate(t, threeMachines, func(c *cluster) {
		time.Sleep(leaseDuration)
		w := c.awaitOwner()
		before, results := w.replica.raft.LastIndex(), make(chan error, 20)
		for range cap(results) {
			go func() { results <- w.owner.Confirm() }()
		}
		for range cap(results) {
			must(c.t, <-results)
		}
		if records := w.replica.raft.LastIndex() - before; records != 1 {
			c.t.Errorf("%d records, want 1", records)
		}
	})
}

func TestVerifyDoesNotTrustTheLease(t *testing.T) {
	t.Parallel()
	simulate(t, threeMachines, func(c *cluster) {
		w := c.awaitOwner()
		must(c.t, w.owner.Verify())
		w.isolate()
		must(c.t, w.owner.Confirm())
		wantError(c.t, w.owner.Verify(), ErrDeposed)
	})
}

func TestCloseEndsWaitingCallsAtOnce(t *testing.T) {
	t.Parallel()
	simulate(t, threeMachines, func(c *cluster) {
		w, began, results := c.awaitOwner(), time.Now(), make(chan error, 3)
		w.isolate()
		go func() { results <- w.write(0) }()
		go func() { results <- w.replica.Remove(c.ctx, c.machines[2].member) }()
		go func() { results <- w.replica.Transfer(c.ctx, c.machines[1].member) }()
		synctest.Wait()
		w.exit()
		for range cap(results) {
			wantError(c.t, <-results)
		}
		synctest.Wait()
		if w.current.Load() != nil || time.Since(began) > 0 {
			c.t.Errorf("the process has not ended at once: %v have passed", time.Since(began))
		}
	})
}

func TestMemberMovesToAnotherAddress(t *testing.T) {
	t.Parallel()
	simulate(t, threeMachines, func(c *cluster) {
		w, moved := c.awaitOwner(), c.machines[2]
		moved.killAndWait()
		moved.member.Address = "elsewhere"
		wantError(c.t, w.replica.Add(c.ctx, Member{ID: "a@b", Address: "c"}))
		must(c.t, w.replica.Add(c.ctx, moved.member))
		c.healAndVerify()
		if r := moved.running.Load().replica; r.Leader().ID != w.self.ID || r.Members()[2] != moved.member {
			c.t.Errorf("leader %v, members %v", r.Leader(), r.Members())
		}
	})
}
