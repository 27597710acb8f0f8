package sim

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/replication"
)

// This file simulates a race in the eviction of a location. A is evicted, but keeps writing. B has not acted on the eviction yet, so
// it accepts A's writes, and makes writes of its own that depend on them. If the fabric now ended A's log before those writes, the
// other members could never apply B's.
//
// To prevent that, a member acknowledges an eviction with a log entry, a mark, once it accepts only those of A's writes that others
// depend on. The anchor, the member that coordinates membership, waits for the marks before it completes the eviction.
//
// The first half of the file provokes the race by making some locations slow to act. The second half injects bugs (mutants) into the
// handling of marks, which the simulator's checks must detect. A world is the simulated fabric, and a site is one of its locations.

// memberView is the member table as a location's replication.Machine sees it, which may lag behind the stored one.
type memberView struct {
	known   member.Table // without the evictions that the machine has not learned of yet
	learnAt int64        // when it learns of them
}

// evictionLag is how long a slow location takes to learn of an eviction, in microseconds.
const evictionLag = 1_500_000

// learnsEvictionsLate reports whether a location is slow: its replication machine sees an eviction only after evictionLag.
func (s *site) learnsEvictionsLate() bool { return s.w.cfg.Torn && s.index%2 == 1 && s.w.anchor() != s }

// evictTorn evicts a location during a partial network partition (Config.Torn), in which it can reach only slow locations.
func (w *world) evictTorn(rng *random) {
	victims := slices.DeleteFunc(w.serving(), func(s *site) bool { return !s.learnsEvictionsLate() })
	if len(victims) < 2 {
		return
	}
	victim := pick(rng, victims)
	for _, other := range w.sites {
		if !other.learnsEvictionsLate() {
			w.net.cut(victim, other, false)
			w.after(2*evictionLag, func() { w.net.heal(victim, other) })
		}
	}
	w.evict(victim, victim.self, func() {})
}

// knownMembers returns the members as a location's replication machine knows them.
func (s *site) knownMembers(current member.Table) member.Table {
	view := &s.marks
	if !s.learnsEvictionsLate() {
		return current
	}
	if current.Evicted() == view.known.Evicted() { // Evicted counts all evictions so far
		view.known, view.learnAt = current, 0
		return current
	}
	if view.learnAt == 0 {
		view.learnAt = s.w.now + evictionLag
	}
	// A join is never hidden: the machine computes the time up to which all logs are applied, and would overlook the new member's log.
	if s.w.now >= view.learnAt || view.known.IsZero() || len(current.Members()) != len(view.known.Members()) {
		view.known, view.learnAt = current, 0
	}
	return view.known
}

// tamperMarks adds marks that were never written to the anchor's copy of the member table in p. It implements two bugs:
//
//   - "half-marked" assumes all missing marks once at least half of the members have written theirs.
//   - "any-mark" mistakes any entry that a member wrote after it applied the evictions for its mark.
func (w *world) tamperMarks(p replication.Progress) replication.Progress {
	if p.Members.Anchor() != p.Self || len(p.Members.Leaving()) == 0 {
		return p
	}
	evicted, marked := p.Members.Evicted(), 1 // the anchor counts as marked
	var assumed []clock.Origin
	for _, m := range p.Members.Remaining() {
		switch {
		case m.Origin == p.Self:
		case p.Members.Marked(m.Origin) == evicted: // its last mark covers all evictions
			marked++
		case w.mutant == "half-marked" || w.sawEvictions(p, m.Origin):
			assumed = append(assumed, m.Origin)
		}
	}
	if len(assumed) == 0 || w.mutant == "half-marked" && marked < len(assumed) {
		return p
	}
	for _, o := range assumed {
		if t, err := p.Members.Apply(member.Change{Kind: member.Mark, Origin: o, Evicted: evicted}, clock.Stamp{}); err == nil {
			p.Members = t
		}
	}
	return p
}

// sawEvictions serves the injected bug "any-mark", and returns false without it. It reports whether member o's newest log entry
// in p, even if it is not a mark, depends on all evictions in progress.
func (w *world) sawEvictions(p replication.Progress, o clock.Origin) bool {
	if w.mutant != "any-mark" {
		return false
	}
	dependencies := w.ledger.SeenBy(clock.Stamp{Time: p.Vector.At(o), Origin: o})
	for _, m := range p.Members.Leaving() {
		if !dependencies.Covers(m.Evict) {
			return false
		}
	}
	return true
}

// markEarly injects a bug: a member commits its mark as soon as it has applied an eviction, before its replication state machine acts on it.
func (s *site) markEarly(entries []codec.Entry) {
	if s.w.mutant != "early-mark" || len(entries) == 0 {
		return
	}
	members := s.core.Members()
	self, ok := members.ByOrigin(s.self)
	if ok && self.State == member.Joined && members.Anchor() != s.self && members.Marked(s.self) != members.Evicted() {
		s.carryMember(member.Change{Kind: member.Mark, Origin: s.self, Evicted: members.Evicted()}, 0) // commits the mark
	}
}
