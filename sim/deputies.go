package sim

import (
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/sim/check"
)

// A run with Config.Failover has no operator who evicts. Locations are lost for longer than the fabric's duration, the anchor evicts
// them, and they come back as new members. Every answer that relies on a constraint waits for a deputy, and is then held to two rules:
//
//   - No log ever ends before an entry that the operation had seen or written.
//   - The operation ran before the log of its own location was ended, after which a successor may own what it had.
//
// Together with the checks of ownership, bounds and seals, that means that no failover undoes an answer.

// failoverAfter is the duration, in milliseconds. It is shorter than users may set, so that a run has several evictions.
const failoverAfter = 8000

// evictAfter is the duration of a run. In a large one, a member is heard too seldom for a shorter one than users may set.
func (c *Config) evictAfter() int64 {
	if c.Large() {
		return 30_000
	}
	return failoverAfter
}

// answers is what the clients of a run with failover were told.
type answers struct {
	held     clock.Vector           // all that confirmed operations had seen or written
	closedAt map[clock.Origin]int64 // when the log of a member was first ended
	terms    map[clock.Stamp]termDecisions
	unstable []sample // oldest first
	strikes  bool     // see strike
	rng      random
}

// termDecisions is what was committed with the ballots of one term.
type termDecisions struct {
	victims   []clock.Origin // of the anchor
	successor clock.Origin
	known     []clock.Origin // the victims that the successor's ballot named
}

// failoverFaults leaves out what ends the guarantee, such as an operator's eviction or an old disk.
func failoverFaults() []string {
	return []string{"loss", "repeat", "reorder", "cut", "slow", "crash", "disk", "clock", "join", "leave", "anchor", "outage", "switch", "voters"}
}

// FailoverMutants lists the mistakes that a run with Config.Failover can make.
func FailoverMutants() []Mutant { return append(deputyMutants(), voterMutants()...) }

func deputyMutants() []Mutant {
	undone := []check.Property{check.Durability, check.Ownership}
	return []Mutant{
		{"no-second-copy", "a write that relies on a constraint is answered at once", undone},
		{"any-second-copy", "any member may confirm an answer", undone},
		{"no-deputies", "a member is evicted together with its deputies", undone},
		{"one-deputy", "an eviction needs only one of the two deputies", undone},
		{"no-fence", "a home answers a strong read without asking, if its deputy has the data", undone},
		{"clock-lease", "a home trusts a confirmation for a third of the duration, by a clock that stands still while it is suspended", undone},
		{"no-salvage", "an evicted location drops its unsent writes", undone},
		{"plain-bids", "bids are answered at once", undone},
		{"plain-final", "the final result of a seal is answered at once", undone},
		{"unarmed", "evictions begin before all members know the setting", undone},
		{"minority", "a minority may evict", []check.Property{check.Convergence}},
	}
}

// planFailover switches failover on, and plans the faults and reads of such a run.
func (w *world) planFailover() {
	if !w.cfg.Failover {
		return
	}
	rng, end := w.rng.split(), w.cfg.Duration.Microseconds()
	w.answers.closedAt, w.answers.terms = map[clock.Origin]int64{}, map[clock.Stamp]termDecisions{}
	if w.cfg.Seed%4 != 0 {
		w.nameVoters(&rng)
	}
	if !w.voters.named.IsZero() && slices.Contains(w.cfg.faults(), "voters") {
		w.repeatedly(&rng, 45_000_000, end, w.nameVoters)
	}
	offUntil := int64(0)
	var watch func()
	watch = func() {
		if a := w.anchor(); a.canCommitMembers() {
			a.govern(w.now >= offUntil || w.healed)
		}
		w.withdrawProposals()
		w.after(500_000, watch)
	}
	w.after(100_000, watch)
	if slices.Contains(w.cfg.faults(), "switch") {
		w.repeatedly(&rng, 30_000_000, end, func(rng *random) { offUntil = w.now + rng.between(500_000, 3_000_000) })
	}
	if slices.Contains(w.cfg.faults(), "outage") {
		interval := int64(14_000_000)
		if w.cfg.Large() {
			interval = 30_000_000
			w.after(end/2, func() { w.separate([]*site{w.anchor()}, false, 2*w.cfg.evictAfter()*1000) }) // chance would hardly choose it
		}
		w.repeatedly(&rng, interval, end, w.loseSome)
		w.answers.strikes, w.answers.rng = true, rng.split()
	}
	w.repeatedly(&rng, w.crowded(150_000), end, func(rng *random) { pick(rng, w.sites).readAtHome(rng) })
}

// govern does at the anchor what reconciliation does in a real location, and counts how failover stands.
func (s *site) govern(on bool) {
	members, count := s.core.Members(), &s.w.count
	if setting := members.Failover(); setting.On() != on {
		after := int64(0)
		if on {
			after = s.w.cfg.evictAfter()
		}
		s.carryMember(members.SetFailover(after), ceilingAttempts)
	} else if change, isDue := members.TowardsVoters(s.w.voters.named, len(s.machine.Status().Failover.Away) == 0); isDue {
		s.carryMember(change, ceilingAttempts)
	}
	if !s.up {
		return
	}
	status := s.machine.Status()
	group := members.Failover().Voters
	if count.FailoverChecks++; status.Failover.Blocker != (member.Blocker{}) || !group.IsZero() && !s.w.reachesVoters(s, group) {
		count.FailoverBlocked++
	}
	s.measureBacklog()
	s.tamperVerdicts(status.Failover)
	if s.up {
		s.settle()
	}
}

// readAtHome reads a strong document if this location believes that it is the home.
func (s *site) readAtHome(rng *random) {
	if !s.serves() {
		return
	}
	if home, err := s.core.Promises().Home(vaultName, fmt.Sprint("v", rng.below(4))); err == nil && home == s.self {
		s.answer("read", nil)
	}
}

// answer waits for a deputy, like fabric.Promises.AwaitDeputy, and then records the answer and runs then, unless that is nil.
func (s *site) answer(kind string, then func()) {
	w, ranAt := s.w, s.w.now
	s.whenDurable(func() {
		s.later(1, func() {
			self, held := s.self, store{s}.Progress().Vector
			want := replication.Want{DeputyOf: self, Held: held}
			given := func() {
				w.count.Confirmed++
				w.checkAnswer(s, kind, self, held, ranAt)
				if then != nil {
					then()
				}
			}
			switch w.mutant + " " + kind {
			case "no-second-copy write", "plain-bids bid", "plain-final final", "early-admission join":
				given()
				return
			case "any-second-copy write", "no-fence read":
				want = replication.Want{Held: held, Copies: 2}
			}
			switch voters := s.core.Members().Failover().Voters; {
			case w.mutant == "clock-lease" && kind == "read" && w.now < s.leaseEnd:
				given()
			case w.mutant == "voter-lease" && !voters.IsZero() && !w.reachesVoters(s, voters):
			default:
				s.waitFor(want, func() {
					s.leaseEnd = w.now + w.cfg.evictAfter()*1000/3
					given()
				})
			}
		})
	})
}

// confirmJoin lets the answer to a join wait for a deputy of the anchor.
func (s *site) confirmJoin(then func(cluster.Outcome)) {
	confirmed := false
	s.answer("join", func() {
		confirmed = true
		s.later(1, func() { then(cluster.Outcome{}) })
	})
	s.later(3_500_000, func() { // after waitFor has given up
		if !confirmed {
			then(cluster.Outcome{Err: errTimeout})
		}
	})
}

// answerCommit gives the outcome of a transaction to its client, if that needs a deputy.
func (c *commit) answerCommit() {
	if !c.s.w.cfg.Failover || !c.needsDeputy || len(c.writes) == 0 { // no client waits for a grant
		return
	}
	kind := "write"
	if c.writes[0].Collection == lotsName {
		kind = "bid"
	}
	c.s.answer(kind, nil)
}

func (w *world) checkAnswer(s *site, kind string, self clock.Origin, held clock.Vector, ranAt int64) {
	if at, closed := w.answers.closedAt[self]; closed && at < ranAt {
		w.fail(check.Ownership, s, "answers a %s that ran after the end of its log", kind)
	}
	for _, row := range held {
		if end, closed := w.ledger.End(row.Origin); closed && end < row.Time {
			w.fail(check.Durability, s, "answers a %s that saw the log of %s up to %s, which ends at %s", kind, row.Origin, row.Time, end)
		}
	}
	w.answers.held = w.answers.held.Max(held)
}

// checkMemberChange is told of each change of the members, which s has just committed.
func (s *site) checkMemberChange(change member.Change) {
	w := s.w
	if change.Ballot != nil || change.Kind == member.Verdict || change.Kind == member.Join || change.Kind == member.End {
		w.strike(s)
	}
	switch {
	case !w.cfg.Failover:
	case change.Takeover:
		w.count.AnchorsReplaced++
		w.checkDecision(s, change)
	case change.Kind == member.Verdict || change.Kind == member.Evict && !change.Departs:
		w.checkDecision(s, change)
		if w.count.Verdicts++; len(s.core.Members().Remaining()) < 2 {
			w.fail(check.Convergence, s, "has evicted all others")
		}
	case change.Kind == member.End:
		if _, closed := w.answers.closedAt[change.Origin]; !closed {
			w.answers.closedAt[change.Origin] = w.now
		}
		if at := w.answers.held.At(change.Origin); at > change.End {
			w.fail(check.Durability, s, "ends the log of %s at %s, but an answer relied on it up to %s", change.Origin, change.End, at)
		}
	}
}

// checkDecision holds the verdicts and takeovers of one term to their order: a takeover is the last, and evicts all that the anchor has.
func (w *world) checkDecision(s *site, change member.Change) {
	if change.Ballot == nil {
		return
	}
	term, members := w.answers.terms[change.Ballot.Term], s.core.Members()
	if change.Takeover {
		if term.successor != 0 && members.StateOf(term.successor) != member.Closed {
			w.fail(check.Convergence, s, "takes over from an anchor that %s has replaced", term.successor)
		}
		term.successor, term.known = s.self, change.Ballot.Leaving
	} else {
		term.victims = append(term.victims, change.Origin)
	}
	for _, o := range term.victims {
		_, isClosed := w.answers.closedAt[o]
		if term.successor != 0 && !isClosed && !slices.Contains(term.known, o) && members.StateOf(term.successor) != member.Closed {
			w.fail(check.Convergence, s, "%s has taken over without knowing that the anchor evicts %s", term.successor, o)
		}
	}
	w.answers.terms[change.Ballot.Term] = term
}

// tamperVerdicts evicts where the anchor would not.
func (s *site) tamperVerdicts(status replication.FailoverStatus) {
	members := s.core.Members()
	isAway := func(o clock.Origin) bool {
		return members.StateOf(o) == member.Evicting || slices.ContainsFunc(status.Away, func(a replication.AwayMember) bool { return a.Origin == o })
	}
	for _, away := range status.Away {
		deputies := members.DeputiesOf(away.Origin).All()
		present := len(deputies) - len(slices.DeleteFunc(slices.Clone(deputies), func(o clock.Origin) bool { return !isAway(o) }))
		armed, majority := members.Failover().Armed, !status.Blocker.Minority
		mistaken := map[string]bool{
			"no-deputies": armed && majority,
			"one-deputy":  armed && majority && present > 0,
			"unarmed":     !armed && status.Blocker == member.Blocker{},
			"minority":    armed && present == len(deputies),
		}
		if s.up && away.SilentMs >= s.w.cfg.evictAfter() && mistaken[s.w.mutant] {
			s.carryMember(member.Change{Kind: member.Evict, Origin: away.Origin}, ceilingAttempts)
		}
	}
}
