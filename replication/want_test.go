package replication_test

import (
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/replication"
)

// asked is a pending Want with the time of its registration. A Want is a condition that a client waits for: that entries are
// durable at enough locations (Held, Copies), or that the local copy is up to date (Fresh).
type asked struct {
	replication.Want
	at int64
}

// want registers a random Want at a site, if the site is an active member.
func (w *world) want(s *site) {
	if s.rejected != 0 || s.fake.durable.members.StateOf(s.fake.self) != member.Joined {
		return
	}
	end := s.fake.durable.head(s.fake.self).Stamp.Time
	wants := []replication.Want{
		{Held: clock.VectorOf(clock.Row{Origin: s.fake.self, Time: end}), Copies: 2 + w.rng.Intn(2)},
		{Held: s.fake.durable.vector.Clone(), Copies: replication.Everywhere},
		{Fresh: true, AgeMs: int64(w.rng.Intn(1000))},
		{Fresh: true, Now: true},
		{Fresh: true, Now: true, Of: []clock.Origin{w.sites[w.rng.Intn(len(w.sites))].fake.self}},
	}
	w.registerWant(s, wants[w.rng.Intn(len(wants))])
}

// registerWant submits want to the machine of s, and returns an id that stays in w.wants until the want is met.
func (w *world) registerWant(s *site, want replication.Want) uint64 {
	w.wanted++
	w.wants[w.wanted] = asked{want, w.now}
	s.machine.Want(w.instant(s), w.wanted, want)
	id := w.wanted
	w.effects(s)
	return id
}

// checkMet verifies a want that a machine reports as met against the actual state of all locations.
func (w *world) checkMet(s *site, want asked) {
	w.met++
	if want.Copies == replication.Everywhere {
		w.checkEverywhere(s, want.Held)
	} else if copies := w.countCopies(want.Held); len(want.Held) > 0 && copies < want.Copies {
		w.t.Fatalf("%s: %s should be at %d locations, and is at %d", s.name, want.Held, want.Copies, copies)
	}
	if !want.Fresh {
		return
	}
	until := want.at - want.AgeMs
	if want.Now {
		until = want.at
	}
	for stamp, at := range w.durableAt {
		if at > until || len(want.Of) > 0 && stamp.Origin != want.Of[0] || w.closed[stamp.Origin] || s.fake.durable.members.StateOf(stamp.Origin) == member.Closed {
			continue
		}
		// When the end of a closed log is applied but not durable yet, only the durable vector still has its row.
		if max(s.fake.visible.vector.At(stamp.Origin), s.fake.durable.vector.At(stamp.Origin)) < stamp.Time {
			w.t.Fatalf("%s should have everything up to time %d at time %d, but lacks %s, durable since %d", s.name, until, w.now, stamp, at)
		}
	}
}

// countCopies counts the locations that have all of v on disk. It reads their logs, because version vectors omit the closed logs of former members.
func (w *world) countCopies(v clock.Vector) (n int) {
	for _, p := range w.sites {
		if !slices.ContainsFunc(v, func(row clock.Row) bool { return p.fake.durable.head(row.Origin).Stamp.Time < row.Time }) {
			n++
		}
	}
	return n
}

func (w *world) checkEverywhere(s *site, v clock.Vector) {
	for _, p := range w.sites {
		if w.closed[p.fake.self] || p.fake.durable.members.IsZero() {
			continue
		}
		for _, row := range v {
			m, _ := p.fake.durable.members.ByOrigin(row.Origin)
			if p.fake.durable.vector.At(row.Origin) < row.Time && (m.State != member.Closed || m.End < row.Time) {
				w.t.Fatalf("%s: %s should be everywhere, but %s has %s", s.name, v, p.name, p.fake.durable.vector)
			}
		}
	}
}

// TestWantsTakeOneRoundTrip checks that a want that needs replies from other locations is met after one round trip, without
// waiting for their next periodic heartbeat.
func TestWantsTakeOneRoundTrip(t *testing.T) {
	t.Parallel()
	const delay = 40
	w := newWorld(t, 1, network{delay: delay}, "a", "b", "c")
	w.quiesce()
	a := w.site("a")
	for name, want := range map[string]func() replication.Want{
		"now": func() replication.Want { return replication.Want{Fresh: true, Now: true} },
		"now of one": func() replication.Want {
			return replication.Want{Fresh: true, Now: true, Of: []clock.Origin{w.site("b").fake.self}}
		},
		"fresh":                       func() replication.Want { return replication.Want{Fresh: true, AgeMs: 2*delay + 15} },
		"fresher than the round trip": func() replication.Want { return replication.Want{Fresh: true, AgeMs: 1} },
		"held": func() replication.Want {
			w.commit(a, 100)
			w.sync(a)
			end := a.fake.durable.head(a.fake.self).Stamp.Time
			return replication.Want{Held: clock.VectorOf(clock.Row{Origin: a.fake.self, Time: end}), Copies: 3}
		},
		"everywhere": func() replication.Want {
			w.commit(a, 100)
			w.sync(a)
			return replication.Want{Held: a.fake.durable.vector.Clone(), Copies: replication.Everywhere}
		},
	} {
		w.run(700)
		id := w.registerWant(a, want())
		began := w.now
		for waits := true; waits; _, waits = w.wants[id] {
			if w.now++; w.now > began+5*delay {
				t.Fatalf("%s: not met after %d ms with links of %d ms", name, w.now-began, delay)
			}
			w.step(0)
			for _, s := range w.sites {
				w.sync(s)
			}
		}
		if took := w.now - began; took > 2*delay+15 {
			t.Errorf("%s took %d ms with links of %d ms", name, took, delay)
		}
	}
}

// A want that names one member (Want.Of) waits only for that member, even while another is unreachable.
func TestWantWaitsOnlyForNamedMembers(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, network{delay: 10}, "a", "b", "c")
	w.quiesce()
	a, b, c := w.site("a"), w.site("b"), w.site("c")
	w.setCut("a", "c", true)
	for _, tc := range []struct {
		id    uint64
		waits bool
	}{
		{w.registerWant(a, replication.Want{Fresh: true, Now: true, Of: []clock.Origin{a.fake.self}}), false},
		{w.registerWant(a, replication.Want{Fresh: true, Now: true, Of: []clock.Origin{b.fake.self}}), false},
		{w.registerWant(a, replication.Want{Fresh: true, Now: true, Of: []clock.Origin{c.fake.self}}), true},
		{w.registerWant(a, replication.Want{Fresh: true, Now: true}), true},
	} {
		w.run(1500)
		if _, waits := w.wants[tc.id]; waits != tc.waits {
			t.Errorf("want %d waits: %v", tc.id, waits)
		}
	}
}

// With Want.Whole, a waits for everything that b has applied, not only for b's own writes. Here b has an entry of c, which a cannot reach.
func TestWholeWaitsForAllThatMemberApplied(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, network{delay: 10}, "a", "b", "c")
	w.quiesce()
	a, b, c := w.site("a"), w.site("b"), w.site("c")
	w.setCut("a", "c", true)
	w.commit(c, 10)
	w.sync(c)
	stamp := c.fake.durable.head(c.fake.self).Stamp
	for !b.fake.durable.vector.Covers(stamp) {
		w.step(1)
		w.sync(b)
	}
	if a.fake.durable.vector.Covers(stamp) {
		t.Fatal("a has the entry too early for this test")
	}
	id := w.registerWant(a, replication.Want{Fresh: true, Now: true, Whole: true, Of: []clock.Origin{b.fake.self}})
	for range 5000 {
		if _, waits := w.wants[id]; !waits {
			break
		}
		w.step(1)
	}
	if _, waits := w.wants[id]; waits || !a.fake.visible.vector.Covers(stamp) {
		t.Errorf("waits: %v; a has %s, not %s", waits, a.fake.visible.vector, stamp)
	}
}

// Location a closes the log of the evicted b, while c is unaware of that and lacks the log's last entry. A wait for that entry
// to be everywhere is met only once c has it.
func TestEverywhereWaitsForEntriesOfClosedLog(t *testing.T) {
	t.Parallel()
	w := calmWorld(t, "a", "b", "c")
	a, b, c := w.site("a"), w.site("b"), w.site("c")
	w.setCut("b", "c", true)
	w.commit(b, 50)
	w.sync(b)
	last := b.fake.durable.head(b.fake.self).Stamp
	w.step(int64(calm.delay) - 1)
	w.evictSite(b)
	for a.fake.durable.members.StateOf(b.fake.self) != member.Closed { // the entry arrives after the eviction, so the eviction does not depend on it
		w.step(1)
		w.sync(a)
		w.sync(c)
	}
	if a.fake.durable.head(b.fake.self).Stamp != last || c.fake.durable.vector.Covers(last) {
		t.Fatalf("for this test a must have %s, and c must not", last)
	}
	id := w.registerWant(a, replication.Want{Held: clock.VectorOf(clock.Row{Origin: last.Origin, Time: last.Time}), Copies: replication.Everywhere})
	w.run(1000)
	if _, waits := w.wants[id]; waits {
		t.Error("the entry is at all members, but a still waits")
	}
}
