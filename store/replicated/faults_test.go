package replicated

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

var faults = []struct {
	name   string
	inject func(*machine)
}{
	{"kill", (*machine).kill},
	{"kill all", func(m *machine) {
		for _, each := range m.cluster.machines {
			each.kill()
		}
	}},
	{"pause", (*machine).freeze},
	{"partition", (*machine).isolate},
	{"one-way partition", func(m *machine) { m.cutOff[(m.number+1)%m.cluster.size].Store(true) }},
	{"slow disk", func(m *machine) { m.syncsSlowly.Store(true) }},
	{"slow store", func(m *machine) { m.appliesLate.Store(true) }},
	{"full disk", func(m *machine) { m.diskFull.Store(true) }},
}

// The seed determines the faults. Raft's timers and the scheduler add their own randomness, so repeat a failed seed with -count.
func TestRandomFaults(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it repeats one run for many points of failure")
	for seed := range testsize.Of[uint64](2, 100) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			l := threeMachines
			l.size += int(seed % 2)
			simulate(t, l, func(c *cluster) { runRandomFaults(c, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func runRandomFaults(c *cluster, random *rand.Rand) {
	ctx, stop := context.WithCancel(c.ctx)
	var clients sync.WaitGroup
	for _, m := range c.machines {
		clients.Go(func() { repeatAtOwner(ctx, m, 70*time.Millisecond, func(w *writer) error { return w.write(0) }) })
		clients.Go(func() {
			repeatAtOwner(ctx, m, 30*time.Millisecond, func(w *writer) error { return w.read(w.owner.Confirm) })
		})
		for _, other := range c.machines {
			clients.Go(func() { repeatAtOwner(ctx, m, 110*time.Millisecond, func(w *writer) error { return w.readAt(other) }) })
		}
		clients.Go(func() {
			next := 0
			repeatAtOwner(ctx, m, 200*time.Millisecond, func(w *writer) error {
				next++
				return w.delegateBriefly(c.machines[next%c.size])
			})
		})
	}
	for range 12 {
		target, victim := c.machines[random.IntN(c.size)], c.machines[random.IntN(c.size)]
		action, targetsOwner := random.IntN(10), random.IntN(2) == 0
		for _, m := range c.machines {
			if w := m.owner(); w != nil {
				clients.Go(func() { _ = runOwnerAction(w, action, target) })
				if targetsOwner {
					victim = m
				}
			}
			if random.IntN(4) == 0 {
				clients.Go(func() { _ = m.trim() })
			}
		}
		pause(ctx, time.Duration(random.Int64N(int64(time.Millisecond)<<random.IntN(8))))
		faults[random.IntN(len(faults))].inject(victim)
		pause(ctx, time.Duration(random.Int64N(int64(5*c.timeout))))
		if random.IntN(3) > 0 {
			c.heal()
			pause(ctx, time.Duration(random.Int64N(int64(4*c.timeout))))
		}
	}
	stop()
	c.heal()
	clients.Wait()
	for _, m := range c.machines {
		c.await("a member to be added again", func() bool { return c.awaitOwner().replica.Add(c.ctx, m.member) == nil })
	}
	c.healAndVerify()
}

// repeatAtOwner runs call at each interval at which m believes that it is the owner (the writing leader), until ctx ends.
func repeatAtOwner(ctx context.Context, m *machine, interval time.Duration, call func(*writer) error) {
	for pause(ctx, interval) {
		if w := m.owner(); w != nil {
			_ = call(w)
		}
	}
}

func runOwnerAction(w *writer, action int, target *machine) error {
	switch action {
	case 0:
		return w.write(maxPartBytes)
	case 1, 2:
		return w.handOver(target)
	case 3:
		return w.replica.Transfer(w.ctx, target.member) // with batches in flight
	case 4, 5, 6:
		return changeMembers(w, target)
	}
	return w.trim()
}

// changeMembers performs the next step in a cycle: remove a machine, add it as a non-voter, promote it to voter. Three voters always remain.
func changeMembers(w *writer, target *machine) error {
	members := w.replica.Members()
	for _, m := range w.cluster.machines {
		if next := m.member; !slices.Contains(members, next) {
			next.Voter = slices.Contains(members, Member{next.ID, next.Address, false})
			return w.replica.Add(w.ctx, next)
		}
	}
	if len(members) > 3 {
		return w.replica.Remove(w.ctx, target.member)
	}
	return nil
}

// procedures lists the operations that TestEveryFault interrupts. Each function prepares a cluster, and returns the operation.
// In "claim" a new leader takes over the log, "parts" writes a batch that is split into several log records, and "delegate"
// lets a follower write for a moment.
var procedures = map[string]func(c *cluster) func(){
	"claim":    func(c *cluster) func() { return c.machines[0].kill },
	"handover": func(c *cluster) func() { return func() { _ = c.awaitOwner().handOver(c.machines[1]) } },
	"append":   func(c *cluster) func() { return func() { _ = c.awaitOwner().write(0) } },
	"parts":    func(c *cluster) func() { return func() { _ = c.awaitOwner().write(maxPartBytes) } },
	"delegate": func(c *cluster) func() { return func() { _ = c.awaitOwner().delegateBriefly(c.machines[1]) } },
	"snapshot": func(c *cluster) func() { return func() { _ = c.machines[0].trim() } },
	"copy": func(c *cluster) func() {
		leaveBehind(c)
		return func() { c.machines[2].poweredOff.Store(false) }
	},
}

// leaveBehind kills the last machine and truncates the other logs past its position, so that it needs a full copy of the store.
func leaveBehind(c *cluster) {
	c.machines[2].killAndWait()
	for range cachedEntries + 3 {
		must(c.t, c.awaitOwner().write(0))
	}
	c.converge(c.machines[:2]...)
	must(c.t, c.machines[0].trim())
	must(c.t, c.machines[1].trim())
}

// TestEveryFault injects a fault at each step of each procedure, where a step is a disk sync on any machine. A short run tries
// one fault per step, and a full run all of them.
func TestEveryFault(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it repeats one run for many points of failure")
	for name, prepare := range procedures {
		for offset := range testsize.Of(1, len(faults)) {
			t.Run(fmt.Sprint(name, offset), func(t *testing.T) {
				t.Parallel()
				for step, reached := 1, true; reached && !t.Failed(); step++ {
					fault := faults[(step+offset)%len(faults)]
					t.Logf("%s at step %d", fault.name, step)
					simulate(t, threeMachines, func(c *cluster) { reached = injectAtStep(c, step, fault.inject, prepare(c)) })
				}
			})
		}
	}
}

// injectAtStep runs procedure, injects a fault on the machine that performs the given step, and verifies recovery. It reports
// whether that step was reached.
func injectAtStep(c *cluster, step int, inject func(*machine), procedure func()) (reached bool) {
	var steps atomic.Int64
	count := func(m *machine) {
		if steps.Add(1) == int64(step) {
			inject(m)
		}
	}
	c.beforeSync.Store(&count)
	var work sync.WaitGroup
	work.Go(procedure)
	pause(c.ctx, 5*c.timeout)
	if step == 1 {
		c.await("the first step", func() bool { return steps.Load() > 0 })
	}
	c.beforeSync.Store(nil)
	for _, m := range c.machines {
		if w := m.owner(); w != nil {
			work.Go(func() { _, _ = w.read(w.owner.Confirm), w.write(0) })
		}
	}
	pause(c.ctx, tick)
	c.heal()
	work.Wait()
	c.healAndVerify()
	return steps.Load() >= int64(step)
}
