package replicated

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

const (
	testGroup   = 7
	maxMachines = 4
	tick        = 50 * time.Millisecond
)

type clusterConfig struct {
	size             int
	timeout, latency time.Duration // Raft's timeout, and the one-way network delay
}

var threeMachines = clusterConfig{3, 300 * time.Millisecond, time.Millisecond}

// cluster is a Raft group of simulated machines in virtual time. Its owner is the leader once it has claimed the replicated
// store, and so may write to it.
type cluster struct {
	clusterConfig
	t          *testing.T
	ctx        context.Context
	began      time.Time
	machines   []*machine
	work       sync.WaitGroup
	history    history
	beforeSync atomic.Pointer[func(*machine)] // called before each sync of an open store
}

// simulate runs a scenario on a cluster whose first machine owns the store. A leaked goroutine fails the test.
func simulate(t *testing.T, l clusterConfig, scenario func(c *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		c := &cluster{clusterConfig: l, t: t, ctx: ctx, began: time.Now()}
		defer func() {
			cancel()
			for _, m := range c.machines {
				m.kill()
			}
			c.work.Wait()
		}()
		for i := range l.size {
			c.machines = append(c.machines, &machine{cluster: c, number: i, disk: newDisk(), member: Member{fmt.Sprint("id", i), fmt.Sprint("m", i), true}})
		}
		for _, m := range c.machines {
			c.work.Go(m.run)
		}
		for _, m := range c.machines {
			c.await("a start", func() bool { return m.running.Load() != nil })
			must(t, c.awaitOwner().replica.Add(ctx, m.member))
		}
		c.converge(c.machines...)
		scenario(c)
	})
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (c *cluster) await(what string, done func() bool) {
	c.t.Helper()
	for began := time.Now(); !done(); time.Sleep(c.timeout / 10) {
		if time.Since(began) < 2*time.Minute {
			continue
		}
		for _, m := range c.machines {
			if p := m.running.Load(); p != nil {
				c.t.Log(m.number, p.replica.raft.Stats())
			}
		}
		c.t.Fatalf("timed out waiting for %s", what)
	}
}

func (c *cluster) awaitOwner() *writer { return c.awaitOwnerAmong(c.machines...) }

func (c *cluster) awaitOwnerAmong(machines ...*machine) (w *writer) {
	c.t.Helper()
	c.await("an owner", func() bool {
		for i := 0; w == nil && i < len(machines); i++ {
			w = machines[i].owner()
		}
		return w != nil
	})
	return w
}

// heal clears the injected faults, which also restarts killed machines.
func (c *cluster) heal() {
	for _, m := range c.machines {
		for _, fault := range []*atomic.Bool{&m.poweredOff, &m.diskFull, &m.syncsSlowly, &m.syncHangs, &m.appliesLate, &m.storeBlocks} {
			fault.Store(false)
		}
		for i := range m.cutOff {
			m.cutOff[i].Store(false)
		}
	}
}

// converge performs one more write, and waits until the machines have applied the log up to the same position.
func (c *cluster) converge(machines ...*machine) {
	c.t.Helper()
	c.await("a write", func() bool { return c.awaitOwnerAmong(machines...).write(0) == nil })
	c.await("equal positions", func() bool {
		positions := map[Position]int{}
		var p Position
		for _, m := range machines {
			if m.running.Load().withStore(func(store *pebble.DB) (err error) {
				if p, err = PositionOf(store); err != nil {
					return err
				}
				return c.history.compareDigest(store)
			}) == nil {
				positions[p]++
			}
		}
		return positions[p] == len(machines)
	})
}

// violations waits for the machines to converge, and returns what the checkers find in the history and the final state.
func (c *cluster) violations(machines ...*machine) error {
	c.t.Helper()
	c.converge(machines...)
	var stored map[string]string
	c.await("the final read", func() bool {
		w := c.awaitOwnerAmong(machines...)
		return w.read(w.owner.Confirm) == nil && w.withStore(func(*pebble.DB) (err error) {
			stored, err = storedWrites(w.owner)
			return err
		}) == nil
	})
	return c.history.check(stored)
}

// healAndVerify clears all faults, and fails the test unless the cluster recovers without violations.
func (c *cluster) healAndVerify() {
	c.t.Helper()
	c.heal()
	must(c.t, c.violations(c.machines...))
}
