package replication_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/replication/plan"
)

// sevenOverFewLinks is a quiet world whose logs go down long trees.
func sevenOverFewLinks(t *testing.T) *world {
	w := newWorldOf(t, 1, network{delay: 20}, fewLinks(0), "a", "b", "c", "d", "e", "f", "g")
	w.run(11_000) // until all have the last plan
	w.quiesce()
	return w
}

// writeAll has all sites that run commit, in so many steps of 5 ms.
func (w *world) writeAll(steps int) {
	for range steps {
		for _, s := range w.live() {
			w.commit(s, 50)
		}
		w.step(5)
	}
}

func (w *world) sum(of func(replication.Counters) uint64) (n uint64) {
	for _, s := range w.live() {
		n += of(s.machine.Status().Counters)
	}
	return n
}

// TestEarlierVersionsGetNoGenerators relies on the world, which compares the dependencies of each entry that is applied with those at its origin.
func TestEarlierVersionsGetNoGenerators(t *testing.T) {
	t.Parallel()
	w := sevenOverFewLinks(t)
	w.writeAll(200)
	w.quiesce()
	for _, s := range w.sites {
		if n := s.machine.Status().Counters.Expanded; s.config.Feature < feature.Generators && n > 0 {
			t.Errorf("%s, of feature level %d, got %d entries with generators", s.name, s.config.Feature, n)
		}
	}
	if w.sum(func(c replication.Counters) uint64 { return c.Expanded }) == 0 {
		t.Error("no entry named generators")
	}
}

// TestUnknownGeneratorsArePulled has locations that remember next to nothing, and whose logs tell only of their last entries.
func TestUnknownGeneratorsArePulled(t *testing.T) {
	t.Parallel()
	w := sevenOverFewLinks(t)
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

// TestFeederLoop gives two locations plans by which each gets a log from the other.
func TestFeederLoop(t *testing.T) {
	t.Parallel()
	w := sevenOverFewLinks(t)
	w.writeAll(50) // ends what is followed by earlier plans
	w.quiesce()
	origin, a, b, plans := loopIn(t, w)
	apart := func(cut bool) {
		for _, s := range w.sites {
			if s != a && s != b {
				w.setCut(a.name, s.name, cut)
				w.setCut(b.name, s.name, cut)
			}
		}
		w.run(1000)
	}
	apart(true) // so that neither follows the log elsewhere while b starts
	b.config.Plans = plans
	w.crash(b)
	w.run(1000)
	apart(false)
	w.commit(origin, 50)
	w.sync(origin)
	if w.run(1000); a.fake.durable.vector.Dominates(origin.fake.durable.vector) {
		t.Fatal("the entry came as if there were no loop")
	}
	arrives := func(within int64) {
		t.Helper()
		w.run(within)
		for _, s := range w.sites {
			if !s.fake.durable.vector.Dominates(origin.fake.durable.vector) {
				t.Fatalf("after %d ms %s has %s of %s", within, s.name, s.fake.durable.vector, origin.fake.durable.vector)
			}
		}
	}
	arrives(15_000) // vectors of neighbours show it
	for range 3 {
		w.commit(origin, 50)
		w.sync(origin)
		arrives(500) // an echo within the loop does not end the way around it
	}
	b.config.Plans = w.links.plans
	w.crash(b)
	w.quiesce()
}

// loopIn finds a location a that gets the log of origin from b, and plans by which b gets it from a.
func loopIn(t *testing.T, w *world) (origin, a, b *site, plans *replication.Plans) {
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

// TestAwayForAMonth has a location come back after the others have written every hour. It gets each entry about once.
func TestAwayForAMonth(t *testing.T) {
	t.Parallel()
	w := sevenOverFewLinks(t)
	away := w.site("d")
	for _, s := range w.sites {
		if s != away {
			w.setCut("d", s.name, true)
			w.links.laid[[2]string{"a", s.name}], w.links.laid[[2]string{s.name, "a"}] = true, true // the others stay connected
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
	before := w.sum(func(c replication.Counters) uint64 { return c.BytesSent })
	var lacking int
	for _, s := range w.sites {
		if s != away {
			lacking += missingBytes(t, s, away.fake.durable.vector) + missingBytes(t, away, s.fake.durable.vector)
		}
	}
	w.quiesce()
	if sent := w.sum(func(c replication.Counters) uint64 { return c.BytesSent }) - before; lacking < hours*12*50 || sent > 2*uint64(lacking) {
		t.Errorf("%d bytes were sent for %d that were missing", sent, lacking)
	}
}

// missingBytes is how much of the own log of a site a vector lacks.
func missingBytes(t *testing.T, s *site, has clock.Vector) int {
	batch, _, err := s.fake.Read(s.fake.self, has.At(s.fake.self), 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	return len(batch)
}

// TestAnswersGoToTheAskerAlone counts the beats that one question costs: about one on each hop of the ways to the asker, not one on each link for
// each member.
func TestAnswersGoToTheAskerAlone(t *testing.T) {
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
	met := w.met
	for range 60 {
		if w.met == met {
			w.step(5)
		}
	}
	if n := len(names); w.met == met || w.answers > n*n/2 {
		t.Errorf("met %v after 300 ms, with %d answers sent", w.met > met, w.answers)
	}
}

// TestClocksOverSlowLinks compares clocks over a link whose round trip is always long.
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

// TestClaimsGetIntoALoop cuts an origin's links to two neighbours that then follow its log at each other. It writes nothing, so no entry is missed.
func TestClaimsGetIntoALoop(t *testing.T) {
	t.Parallel()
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
		if lag := w.now + wallStart - s.machine.Status().Watermark.Millis(); lag > 15_000 { // a fabric at rest makes claims each 5 s
			t.Errorf("the watermark of %s is %d ms behind", s.name, lag)
		}
	}
}

// childrenThatLoop finds two children of an origin whose next best feeders lie below each other.
func childrenThatLoop(t *testing.T, w *world, p *plan.Plan) (origin, a, b *site) {
	below := func(log, of, other clock.Origin) bool {
		next := slices.DeleteFunc(p.Feeders(log, of), func(f clock.Origin) bool { return f == log })
		return p.Feeder(log, of) == log && len(next) > 0 && (next[0] == other || p.Through(log, next[0], other))
	}
	for _, origin := range w.sites {
		for _, a := range w.sites {
			for _, b := range w.sites {
				if log := origin.fake.self; a != b && below(log, a.fake.self, b.fake.self) && below(log, b.fake.self, a.fake.self) {
					return origin, a, b
				}
			}
		}
	}
	t.Fatal("no two children would form a loop")
	return nil, nil, nil
}

// TestUpgradeOfAFormerNeighbour has a location learn of it from claims alone.
func TestUpgradeOfAFormerNeighbour(t *testing.T) {
	t.Parallel()
	w := sevenOverFewLinks(t)
	for _, old := range w.sites {
		if old.config.Feature == feature.Trees {
			i := slices.IndexFunc(w.sites, func(s *site) bool { return s != old && w.linked(s.name, old.name) })
			w.setCut(old.name, w.sites[i].name, true)
			old.config.Feature = feature.Generators
			w.crash(old)
		}
	}
	w.run(60_000)
	for _, s := range w.sites {
		if level := s.machine.Status().Feature; level != feature.Generators {
			t.Errorf("%s takes %d for the level of all", s.name, level)
		}
	}
}
