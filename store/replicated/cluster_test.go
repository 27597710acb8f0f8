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

type layout struct {
	size             int
	timeout, latency time.Duration
}

var threeMachines = layout{3, 300 * time.Millisecond, time.Millisecond}

// cluster is a group of machines in virtual time.
type cluster struct {
	layout
	t        *testing.T
	ctx      context.Context
	began    time.Time
	machines []*machine
	work     sync.WaitGroup
	history  history
	onStep   atomic.Pointer[func(*machine)] // called before each sync of an open store
}

// simulate runs a scenario on a group whose first machine owns the store. A goroutine that is left over fails the test.
func simulate(t *testing.T, l layout, scenario func(c *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		c := &cluster{layout: l, t: t, ctx: ctx, began: time.Now()}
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
			must(t, c.owner().replica.Add(ctx, m.member))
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
		c.t.Fatalf("waited in vain for %s", what)
	}
}

func (c *cluster) owner() *writer { return c.ownerAmong(c.machines...) }

func (c *cluster) ownerAmong(machines ...*machine) (w *writer) {
	c.t.Helper()
	c.await("an owner", func() bool {
		for i := 0; w == nil && i < len(machines); i++ {
			w = machines[i].owner()
		}
		return w != nil
	})
	return w
}

func (c *cluster) heal() {
	for _, m := range c.machines {
		for _, fault := range []*atomic.Bool{&m.off, &m.full, &m.slow, &m.hangs, &m.appliesLate, &m.storeBlocks} {
			fault.Store(false)
		}
		for i := range m.cutOff {
			m.cutOff[i].Store(false)
		}
	}
}

// converge writes once more, and returns when the machines are at the same position after that.
func (c *cluster) converge(machines ...*machine) {
	c.t.Helper()
	c.await("a write", func() bool { return c.ownerAmong(machines...).write(0) == nil })
	c.await("equal positions", func() bool {
		positions := map[Position]int{}
		var p Position
		for _, m := range machines {
			if m.running.Load().use(func(store *pebble.DB) (err error) {
				if p, err = PositionOf(store); err != nil {
					return err
				}
				return c.history.sample(store)
			}) == nil {
				positions[p]++
			}
		}
		return positions[p] == len(machines)
	})
}

// violations runs all checkers on what the machines converge to.
func (c *cluster) violations(machines ...*machine) error {
	c.t.Helper()
	c.converge(machines...)
	var stored map[string]string
	c.await("the final read", func() bool {
		w := c.ownerAmong(machines...)
		return w.read(w.owner.Confirm) == nil && w.use(func(*pebble.DB) (err error) {
			stored, err = storedWrites(w.owner)
			return err
		}) == nil
	})
	return c.history.check(stored)
}

// verify ends all faults, and demands that the group recovers and has kept its guarantees.
func (c *cluster) verify() {
	c.t.Helper()
	c.heal()
	must(c.t, c.violations(c.machines...))
}
