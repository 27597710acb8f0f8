package replication_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/replication/plan"
)

// newSparseWorld simulates seven converged locations without a full mesh. Each location's log is relayed along a deep tree; a
// location's parent in that tree is its feeder for the log.
func newSparseWorld(t *testing.T) *world {
	w := newWorldOf(t, 1, network{delay: 20}, sparsePlans(0), "a", "b", "c", "d", "e", "f", "g")
	w.run(11_000) // until every location uses the final link plan
	w.quiesce()
	return w
}

// writeAll commits at every running site in each of the given number of 5 ms steps.
func (w *world) writeAll(steps int) {
	for range steps {
		for _, s := range w.live() {
			w.commit(s, 50)
		}
		w.step(5)
	}
}

func (w *world) sumCounter(counter func(replication.Counters) uint64) (n uint64) {
	for _, s := range w.live() {
		n += counter(s.machine.Status().Counters)
	}
	return n
}

// Generators compress an entry's dependencies: they are the few entries that imply the rest. The simulation
// itself checks that every applied entry has the same dependencies as at its origin.
func TestEntriesTravelWithGenerators(t *testing.T) {
	t.Parallel()
	w := newSparseWorld(t)
	w.writeAll(200)
	w.quiesce()
	if w.sumCounter(func(c replication.Counters) uint64 { return c.Expanded }) == 0 {
		t.Error("no entry named generators")
	}
}

// A location that cannot expand generators pulls the entry in full. Here b has a tiny cache, and can look up only the last entry of each log.
func TestUnknownGeneratorsArePulled(t *testing.T) {
	t.Parallel()
	w := newSparseWorld(t)
	s := w.site("b")
	s.config.InboxBytes, s.fake.headsOnly = 1500, true
	w.crash(s)
	w.quiesce()
	w.writeAll(200)
	w.quiesce()
	if s.fake.refusedPasts == 0 {
		t.Error("every generator was known")
	}
}

// TestFeederLoop gives two locations conflicting plans, so that each expects a log from the other. They must detect the loop and bypass it.
func TestFeederLoop(t *testing.T) {
	t.Parallel()
	w := newSparseWorld(t)
	w.writeAll(50) // ends the subscriptions to logs that earlier plans made
	w.quiesce()
	origin, a, b, plans := findFeederLoop(t, w)
	isolatePair := func(cut bool) {
		for _, s := range w.sites {
			if s != a && s != b {
				w.setCut(a.name, s.name, cut)
				w.setCut(b.name, s.name, cut)
			}
		}
		w.run(1000)
	}
	isolatePair(true) // so that neither subscribes to the log elsewhere while b restarts
	b.config.Plans = plans
	w.crash(b)
	w.run(1000)
	isolatePair(false)
	w.commit(origin, 50)
	w.sync(origin)
	if w.run(1000); a.fake.durable.vector.Dominates(origin.fake.durable.vector) {
		t.Fatal("the entry arrived as if there were no loop")
	}
	expectReplicated := func(withinMs int64) {
		t.Helper()
		w.run(withinMs)
		for _, s := range w.sites {
			if !s.fake.durable.vector.Dominates(origin.fake.durable.vector) {
				t.Fatalf("after %d ms %s has %s of %s", withinMs, s.name, s.fake.durable.vector, origin.fake.durable.vector)
			}
		}
	}
	expectReplicated(15_000) // the neighbours' version vectors reveal the missing entry
	for range 3 {
		w.commit(origin, 50)
		w.sync(origin)
		expectReplicated(500) // a copy echoed within the loop must not cancel the bypass
	}
	b.config.Plans = w.links.plans
	w.crash(b)
	w.quiesce()
}

// findFeederLoop finds a location a that receives origin's log from b, and other plans under which b receives it from a.
func findFeederLoop(t *testing.T, w *world) (origin, a, b *site, plans *replication.Plans) {
	members := w.anchor().fake.durable.members
	first := w.links.plans.Of(members)
	for near := 1; near < 6; near++ {
		plans = replication.NewPlans(plan.Shape{Near: near, Directions: near % 3, Children: 1 + near%2})
		for _, origin := range w.sites {
			for _, a := range w.sites {
				log := origin.fake.self
				i := slices.IndexFunc(w.sites, func(s *site) bool { return s.fake.self == first.Feeder(log, a.fake.self) })
				if i >= 0 && plans.Of(members).Feeder(log, w.sites[i].fake.self) == a.fake.self {
					return origin, a, w.sites[i], plans
				}
			}
		}
	}
	t.Fatal("no two plans make a loop")
	return
}

// TestCatchUpAfterMonthOffline reconnects a location after a month of hourly writes. Each missed entry must be sent about once.
func TestCatchUpAfterMonthOffline(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it repeats the same calls on many inputs, which takes too long")
	w := newSparseWorld(t)
	away := w.site("d")
	for _, s := range w.sites {
		if s != away {
			w.setCut("d", s.name, true)
			w.links.established[[2]string{"a", s.name}], w.links.established[[2]string{s.name, "a"}] = true, true // the others stay connected
		}
	}
	for _, s := range w.sites {
		s.config.InboxBytes = 16 * s.config.Window // as by default
		w.crash(s)
	}
	const hours = 30 * 24
	for range hours {
		w.step(3_600_000)
		w.writeAll(1)
		w.run(50)
	}
	w.run(15_000)
	before := w.sumCounter(func(c replication.Counters) uint64 { return c.BytesSent })
	var lacking int
	for _, s := range w.sites {
		if s != away {
			lacking += missingBytes(t, s, away.fake.durable.vector) + missingBytes(t, away, s.fake.durable.vector)
		}
	}
	w.quiesce()
	if sent := w.sumCounter(func(c replication.Counters) uint64 { return c.BytesSent }) - before; lacking < hours*12*50 || sent > 2*uint64(lacking) {
		t.Errorf("%d bytes were sent for %d that were missing", sent, lacking)
	}
}

// missingBytes returns the size of the entries in s's own log that a version vector does not cover.
func missingBytes(t *testing.T, s *site, vector clock.Vector) int {
	batch, _, err := s.fake.Read(s.fake.self, vector.At(s.fake.self), 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	return len(batch)
}

// A freshness request (replication.Want) waits until this location has applied all that was durable at the other members. Their
// answers should take about one heartbeat for each hop on the paths to the requester, rather than one per link and member.
func TestFreshnessAnswersTakeFewHeartbeats(t *testing.T) {
	t.Parallel()
	names := []string{"a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "m", "n", "o", "p"}
	w := newWorldOf(t, 1, network{delay: 20}, replication.NewPlans(plan.Shape{Near: 2, Directions: 4, Far: 2, Children: 4}), names...)
	w.run(11_000)
	w.quiesce()
	w.answers = 0
	s := w.site("a")
	w.wanted++
	w.wants[w.wanted] = asked{Want: replication.Want{Fresh: true, Now: true}, at: w.now}
	s.machine.Want(w.instant(s), w.wanted, w.wants[w.wanted].Want)
	w.effects(s)
	met := w.met // the number of waits that have completed
	for range 60 {
		if w.met == met {
			w.step(5)
		}
	}
	if n := len(names); w.met == met || w.answers > n*n/2 {
		t.Errorf("met %v after 300 ms, with %d answers sent", w.met > met, w.answers)
	}
}

// TestClocksOverSlowLinks checks the estimate of a peer's clock offset over a link whose round trip is always long.
func TestClocksOverSlowLinks(t *testing.T) {
	t.Parallel()
	s := &canned{progress: replication.Progress{Self: 1, Vector: clock.Vector{{Origin: 1, Time: 1}}, OwnEnd: 1, Members: twoMembers(t)}}
	m := machineWithPeer(1, 2, "a", "b", s, nil)
	for i, ahead := range []int64{0, 5000} {
		sent := int64(2000 + 2000*i)
		m.Receive(replication.Instant{Mono: sent + 800, Wall: wallStart + sent + 800}, "b", replication.Heartbeat{Mono: sent, Wall: wallStart + sent + ahead, Echo: sent - 800})
		if got := m.Status().Peers[0].Offset; got != ahead {
			t.Errorf("the clock is off by %d ms, want %d", got, ahead)
		}
	}
}

// TestClaimsBypassFeederLoop cuts an origin's links to two neighbours, which then subscribe to its log through each other. The
// origin writes nothing, so no missing entry reveals the loop. Its claims (progress reports) must still arrive and advance the
// watermarks.
func TestClaimsBypassFeederLoop(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it repeats the same calls on many inputs, which takes too long")
	var names []string
	for i := range 34 {
		names = append(names, fmt.Sprintf("l%02d", i))
	}
	plans := replication.NewPlans(plan.Default())
	w := newWorldOf(t, 1, network{delay: 20}, plans, names...)
	w.run(21_000)
	w.writeAll(3)
	w.quiesce()
	origin, a, b := childrenThatLoop(t, w, plans.Of(w.sites[0].fake.durable.members))
	w.setCut(origin.name, a.name, true)
	w.setCut(origin.name, b.name, true)
	w.run(60_000)
	for _, s := range w.sites {
		if lag := w.now + wallStart - s.machine.Status().Watermark.Millis(); lag > 15_000 { // members of an idle fabric report every 5 s
			t.Errorf("the watermark of %s is %d ms behind", s.name, lag)
		}
	}
}

// childrenThatLoop finds two children of an origin such that the fallback feeder of each is in the other's subtree.
func childrenThatLoop(t *testing.T, w *world, p *plan.Plan) (origin, a, b *site) {
	fallsBackThrough := func(log, of, other clock.Origin) bool {
		next := slices.DeleteFunc(p.Feeders(log, of), func(f clock.Origin) bool { return f == log })
		return p.Feeder(log, of) == log && len(next) > 0 && (next[0] == other || p.RoutesThrough(log, next[0], other))
	}
	for _, origin := range w.sites {
		for _, a := range w.sites {
			for _, b := range w.sites {
				if log := origin.fake.self; a != b && fallsBackThrough(log, a.fake.self, b.fake.self) && fallsBackThrough(log, b.fake.self, a.fake.self) {
					return origin, a, b
				}
			}
		}
	}
	t.Fatal("no two children would form a loop")
	return nil, nil, nil
}

// A location that has lost its link to a neighbour learns the neighbour's new feature level from relayed progress reports alone.
func TestUpgradeOfAFormerNeighbour(t *testing.T) {
	t.Parallel()
	w := newSparseWorld(t)
	for _, old := range w.sites {
		if old.config.Feature == feature.Oldest {
			i := slices.IndexFunc(w.sites, func(s *site) bool { return s != old && w.linked(s.name, old.name) })
			w.setCut(old.name, w.sites[i].name, true)
			old.config.Feature = feature.Current
			w.crash(old)
		}
	}
	w.run(60_000)
	for _, s := range w.sites {
		if level := s.machine.Status().Feature; level != feature.Current {
			t.Errorf("%s reports %d as the common feature level", s.name, level)
		}
	}
}
