package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/sim/check"
)

func TestFailover(t *testing.T) {
	long(t)
	t.Parallel()
	var all Campaign
	for seed := range uint64(testsize.Of(4, 200)) {
		cfg := Config{Failover: true, Seed: seed + 1, Locations: []int{5, 3, 7, 10}[(seed+seed/4)%4], Sparse: (seed+seed/4)%4 == 3, Duration: 40 * time.Second, CommitsPerSecond: 0.2}
		r, err := Run(cfg)
		if err != nil || r.Count > 0 {
			t.Fatalf("%+v: %v %v", cfg, r.Violations, err)
		}
		all.Add(r)
	}
	if c := all.Counters.Failover; c.Verdicts == 0 || c.Confirmed == 0 || c.FailoverBlocked == 0 {
		t.Errorf("the runs have counted %+v", c)
	}
}

// Random outages take many seeds to catch some of these, so each gets the outage in which its mistake matters.
func TestFailoverMutants(t *testing.T) {
	long(t)
	t.Parallel()
	for _, m := range deputyMutants() {
		t.Run(m.Name, func(t *testing.T) {
			t.Parallel()
			if found := runOutageFor(t, m.Name, m.Name); len(found) == 0 || !slices.Contains(m.Breaks, found[0].Property) {
				t.Errorf("it is not caught: %v", found)
			}
			if found := runOutageFor(t, m.Name, ""); len(found) > 0 {
				t.Errorf("without the mutant: %v", found)
			}
		})
	}
}

func runOutageFor(t *testing.T, name, mutant string) []check.Violation {
	cfg := Config{Failover: true, Locations: 7, Mutant: mutant, Duration: 30 * time.Second, failFast: true}
	if name == "minority" {
		cfg.Locations = 3
	}
	w := newQuietWorld(t, cfg)
	lost := w.sites[2]
	group := []*site{lost}
	if name == "unarmed" {
		w.separate(group, false, 30_000_000)
	}
	w.planFailover()
	w.pass(2 * time.Second)
	for range 12 { // it becomes the home of the documents
		lost.writeVault(w.rng.split())
		w.pass(250 * time.Millisecond)
	}
	lost.bid(lotKey(0), w.rng.split())
	w.pass(time.Second)
	lost.sealLot(lotKey(0))
	w.pass(2 * time.Second)
	deputies := w.table().DeputiesOf(lost.self)
	for _, s := range w.sites[1:] {
		isAlong := map[string]bool{"no-deputies": deputies.Has(s.self), "one-deputy": deputies.Has(s.self) && len(group) == 1,
			"any-second-copy": s != lost && len(group) == 1 && !deputies.Has(s.self) && !w.table().DeputiesOf(s.self).Has(lost.self)}
		if isAlong[name] {
			group = append(group, s)
		}
	}
	w.separate(group, false, 30_000_000)
	switch name {
	case "minority":
		w.after(14_000_000, func() { w.separate(w.sites[1:2], false, 30_000_000) })
	case "plain-bids":
		lost.bid(lotKey(1), w.rng.split())
	case "plain-final":
		w.after(15_000_000, lost.checkLots)
	case "no-fence", "clock-lease": // it only reads
	case "no-salvage":
		lost.bid(lotKey(1), w.rng.split())
		w.pass(35 * time.Second)
		w.checkLeft()
	default:
		for range 4 {
			lost.writeVault(w.rng.split())
		}
	}
	w.pass(26 * time.Second)
	return w.report.Violations
}

// newQuietWorld has no faults and no clients.
func newQuietWorld(t *testing.T, cfg Config) *world {
	t.Helper()
	cfg.Seed, cfg.Faults = max(cfg.Seed, 1), "none"
	if err := cfg.check(); err != nil {
		t.Fatal(err)
	}
	w := newWorld(cfg)
	if err := w.found(); err != nil {
		t.Fatal(err)
	}
	return w
}

// quietWorld has run for a while, and must have no violation in the end.
func quietWorld(t *testing.T, cfg Config) *world {
	t.Helper()
	w := newQuietWorld(t, cfg)
	w.planFailover()
	w.until(5_000_000, w.stop)
	t.Cleanup(func() {
		if w.report.Count > 0 {
			t.Errorf("violations: %v", w.report.Violations)
		}
	})
	return w
}

func (w *world) pass(d time.Duration) { w.until(w.now+d.Microseconds(), w.stop) }

func TestLostMemberIsEvictedInTimeAndReturns(t *testing.T) {
	t.Parallel()
	for _, cfg := range []Config{{Locations: 3}, {Locations: 5}, {Locations: 14, Sparse: true}} {
		t.Run(fmt.Sprint(cfg.Locations), func(t *testing.T) {
			t.Parallel()
			cfg.Failover = true
			w := quietWorld(t, cfg)
			lost := w.sites[2]
			origin := lost.self
			w.separate([]*site{lost}, false, 20_000_000)
			if w.pass(failoverAfter*time.Millisecond - 3*time.Second); w.table().StateOf(origin) != member.Joined {
				t.Fatal("it is evicted too early")
			}
			if w.pass(8 * time.Second); w.table().StateOf(origin) != member.Closed {
				t.Fatalf("5 s after the duration it is %s%s", w.table().StateOf(origin), w.awaited())
			}
			for _, s := range w.sites {
				answered := false
				s.answer("read", func() { answered = true })
				if w.pass(500 * time.Millisecond); answered == (s == lost) {
					t.Errorf("%s has answered: %v", s, answered)
				}
			}
			if w.pass(20 * time.Second); !lost.serves() || lost.self == origin || len(w.table().Remaining()) != cfg.Locations {
				t.Errorf("%s has not returned", lost)
			}
		})
	}
}

func TestAnchorThatWasCutOffEvictsNobody(t *testing.T) {
	t.Parallel()
	w := quietWorld(t, Config{Failover: true, Locations: 7, Seed: 4}) // without voters, so that it stays the anchor
	for i, s := range w.sites[1:] {                                   // its links come back one after the other
		w.net.cut(w.sites[0], s, false)
		w.after(20_000_000+int64(i)*300_000, func() { w.net.heal(w.sites[0], s) })
	}
	w.net.cut(w.sites[6], w.sites[1], false)
	for _, s := range w.sites[1:6] { // and nobody relays for the last
		w.net.cut(w.sites[6], s, false)
		w.after(23_000_000, func() { w.net.heal(w.sites[6], s) })
	}
	if w.pass(40 * time.Second); w.count.Verdicts > 0 {
		t.Errorf("%d members were evicted", w.count.Verdicts)
	}
}

// The old anchor has ended a log, and names itself as the successor when it is cut off already.
func TestOldAnchorDoesNotInheritBesideTheNewOne(t *testing.T) {
	t.Parallel()
	w := quietWorld(t, Config{Locations: 4})
	old, next, gone := w.sites[0], w.sites[1], w.sites[2]
	homeAt := func(s *site) clock.Origin {
		home, err := s.core.Promises().Home(vaultName, "v0")
		if err != nil {
			t.Fatal(err)
		}
		return home
	}
	for homeAt(old) != gone.self {
		gone.writeVault(w.rng.split())
		w.pass(time.Second)
	}
	w.healed = true // the evicted location stays away
	gone.emptied()
	old.holdoff = w.now + 6_000_000 // it commits changes of members, and nothing else
	w.evict(gone, gone.self, func() {})
	if w.pass(5 * time.Second); next.core.Members().StateOf(gone.self) != member.Closed || homeAt(old) != gone.self {
		t.Fatal("the eviction must be complete, without a successor")
	}
	w.separate([]*site{old}, false, 15_000_000)
	w.pass(2 * time.Second)
	next.run(follow(next, next, true), func(_ []byte, err error) {
		if err != nil {
			t.Error(err)
		}
	})
	if w.pass(8 * time.Second); homeAt(old) != old.self || next.core.Members().Anchor() != next.self || homeAt(next) == next.self {
		t.Fatalf("the home is %s at the old anchor, and %s at the new one", homeAt(old), homeAt(next))
	}
	if w.pass(10 * time.Second); homeAt(old) != old.self || homeAt(next) != old.self {
		t.Errorf("after the cut, the home is %s at the old anchor, and %s at the new one", homeAt(old), homeAt(next))
	}
}

func TestDeputyThatLeavesWaitsForTheFailover(t *testing.T) {
	t.Parallel()
	w := quietWorld(t, Config{Failover: true, Locations: 7})
	lost := w.sites[2]
	deputies := w.table().DeputiesOf(lost.self)
	deputy := w.sites[slices.IndexFunc(w.sites, func(s *site) bool { return s != w.anchor() && deputies.Has(s.self) })]
	origin := deputy.self
	w.healed = true // nobody else leaves afterwards
	lost.emptied()
	deputy.leave(&w.rng)
	if w.pass(20 * time.Second); w.table().StateOf(lost.self) != member.Closed || w.table().StateOf(origin) != member.Closed {
		t.Errorf("the lost member is %s, and its deputy %s", w.table().StateOf(lost.self), w.table().StateOf(origin))
	}
}

// votersWorld has changed to voters that are neither the anchor nor its deputies.
func votersWorld(t *testing.T, mutant string) (w *world, anchor *site, deputies []*site) {
	w = newQuietWorld(t, Config{Failover: true, Locations: 7, Mutant: mutant, failFast: true})
	anchor = w.sites[0]
	w.planFailover()
	w.pass(5 * time.Second)
	var others []clock.Origin
	for _, s := range w.sites[1:] {
		if w.table().DeputiesOf(anchor.self).Has(s.self) {
			deputies = append(deputies, s)
		} else {
			others = append(others, clock.Origin(s.index+1))
		}
	}
	w.voters.named = member.Voters{Nonce: 9, Origins: [5]clock.Origin{others[0], others[1], others[2]}}
	if w.pass(8 * time.Second); w.table().Failover().Voters != w.voters.named {
		t.Fatalf("the setting is %+v", w.table().Failover())
	}
	return w, anchor, deputies
}

func TestLostAnchorIsReplacedAndReturns(t *testing.T) {
	t.Parallel()
	w, anchor, deputies := votersWorld(t, "")
	origin := anchor.self
	w.separate([]*site{anchor}, false, 20_000_000)
	if w.pass(failoverAfter*time.Millisecond + 5*time.Second); w.table().StateOf(origin) != member.Closed || !slices.Contains(deputies, w.anchor()) {
		t.Fatalf("the old anchor is %s, and %s is the anchor", w.table().StateOf(origin), w.anchor())
	}
	if w.pass(20 * time.Second); !anchor.serves() || anchor.self == origin || w.report.Count > 0 {
		t.Errorf("%s has not returned: %v", anchor, w.report.Violations)
	}
}

func TestNewAnchorAnswersAJoinAgain(t *testing.T) {
	t.Parallel()
	w, anchor, _ := votersWorld(t, "")
	ask := func(at *site) cluster.JoinReply {
		a := cluster.Admit{Fabric: fabricView{at}, Listed: true, Request: cluster.JoinRequest{Fabric: fabricName, Name: "new", Nonce: "n"}}
		at.run(a.Next, func([]byte, error) {})
		w.pass(time.Second)
		return a.Reply
	}
	first := ask(anchor)
	anchor.run(follow(anchor, w.sites[1], false), func([]byte, error) {})
	w.pass(2 * time.Second)
	if again := ask(w.sites[1]); again.Anchor != w.sites[1].name || first.Origin == 0 || again.Origin != first.Origin || again.Join != first.Join {
		t.Errorf("the answers are %+v and %+v", first, again)
	}
}

func TestVotersMutants(t *testing.T) {
	t.Parallel()
	for name, outage := range map[string]func(w *world, anchor *site, deputies []*site){
		// Both deputies find the anchor silent at once, and their entries are slow.
		"no-record": func(w *world, anchor *site, deputies []*site) {
			w.separate([]*site{anchor}, false, 30_000_000)
			w.pass(5 * time.Second)
			for _, s := range deputies {
				for _, to := range w.sites {
					w.net.link(s.index, to.index).slow = 1_000_000
				}
				s.commitMember(s.core.Members().TakeOver(s.self), func(cluster.Outcome) {})
			}
			w.pass(10 * time.Second)
		},
		// A deputy crashes between the record of its takeover and the commit. The anchor must still be able to evict.
		"no-withdrawal": func(w *world, anchor *site, deputies []*site) {
			d := deputies[0]
			d.commitMember(d.core.Members().TakeOver(d.self), func(cluster.Outcome) {})
			for !slices.ContainsFunc(w.voters.stored[w.voters.named], func(r cluster.SwapReply) bool { return r.Record.EndedBy != 0 }) {
				w.pass(time.Millisecond)
			}
			w.crash(d, 500_000)
			w.pass(5 * time.Second)
			lost := w.sites[w.voters.named.Origins[0]-1]
			w.separate([]*site{lost}, false, 30_000_000)
			if w.pass(20 * time.Second); w.table().StateOf(lost.self) != member.Closed {
				w.fail(check.Convergence, anchor, "cannot evict %s", lost)
			}
		},
		"voter-lease": func(w *world, anchor *site, _ []*site) {
			voters := w.voters.named.All()
			w.separate([]*site{w.sites[voters[0]-1], w.sites[voters[1]-1]}, false, 30_000_000)
			w.pass(15 * time.Second)
			answered := false
			anchor.answer("read", func() { answered = true })
			if w.pass(time.Second); !answered {
				w.fail(check.Convergence, anchor, "has a deputy, and gives no answer")
			}
		},
		// The eviction of a newcomer's deputy waits for the newcomer, which no verdict may evict together with that deputy.
		"no-second-answer": func(w *world, anchor *site, _ []*site) {
			lost := w.sites[w.voters.named.Origins[0]-1]
			newcomer := w.addSite("new", len(w.sites), newDisk())
			newcomer.place = lost.place
			newcomer.place.Latitude -= 5 // just outside its area
			w.linkByPlan()
			join := newcomer.asks()
			first := cluster.Admit{Fabric: fabricView{anchor}, Listed: true, Request: join.Request}
			anchor.run(first.Next, func([]byte, error) {})
			w.pass(time.Second)
			lost.emptied()
			anchor.commitMember(member.Change{Kind: member.Evict, Origin: lost.self}, func(cluster.Outcome) {})
			w.pass(time.Second)
			newcomer.run(join.Next, func(_ []byte, err error) { newcomer.joined(join, err) })
			if w.pass(25 * time.Second); w.table().StateOf(lost.self) != member.Closed {
				w.fail(check.Convergence, anchor, "cannot end the eviction of %s", lost)
			}
		},
		"hasty-heir": inheritAtTwoAnchors,
		// The anchor admits a location when it is cut off already.
		"early-admission": func(w *world, anchor *site, _ []*site) {
			w.separate([]*site{anchor}, false, 30_000_000)
			a := cluster.Admit{Fabric: fabricView{anchor}, Listed: true, Request: cluster.JoinRequest{Fabric: fabricName, Name: "new", Nonce: "n"}}
			anchor.run(a.Next, func([]byte, error) {})
			w.pass(20 * time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if !slices.ContainsFunc(FailoverMutants(), func(m Mutant) bool { return m.Name == name }) {
				t.Error("the mutant is not listed")
			}
			for _, mutant := range []string{name, ""} {
				w, anchor, deputies := votersWorld(t, mutant)
				if outage(w, anchor, deputies); (w.report.Count > 0) != (mutant != "") {
					t.Errorf("with the mutant %q: %v", mutant, w.report.Violations)
				}
			}
		})
	}
}

// inheritAtTwoAnchors lets the anchor inherit when only one deputy hears it, and the other take over before it has that entry.
func inheritAtTwoAnchors(w *world, anchor *site, deputies []*site) {
	gone, witness, successor := w.sites[w.voters.named.Origins[0]-1], deputies[0], deputies[1]
	isHome := func(at, home *site) bool {
		o, err := at.core.Promises().Home(vaultName, "v0")
		return err == nil && o == home.self
	}
	for !isHome(anchor, gone) {
		gone.writeVault(w.rng.split())
		w.pass(time.Second)
	}
	gone.emptied()
	anchor.holdoff = w.now + 15_000_000 // it commits changes of members, and nothing else
	w.pass(14 * time.Second)
	for _, from := range w.sites {
		w.net.link(from.index, successor.index).slow = 4_000_000
	}
	w.pass(3 * time.Second)
	successor.commitMember(successor.core.Members().TakeOver(successor.self), func(cluster.Outcome) {})
	inherited := isHome(witness, anchor)
	if w.pass(time.Second); inherited && isHome(successor, successor) {
		w.fail(check.Ownership, successor, "inherits from %s beside %s", gone, anchor)
	}
}
