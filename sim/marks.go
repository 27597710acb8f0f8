package sim

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/replication"
)

// An eviction mark is an acknowledgement: a log entry in which a member records that it has acted on an eviction. The anchor,
// the member that decides on membership, waits for the marks before it completes the eviction. Bugs in this protocol show when
// an evicted location keeps writing, and the locations that it still reaches learn of the eviction late: other writes then
// depend on its writes.

// memberView is the member table as a location's replication state machine (replication.Machine) sees it, which may lag behind the stored one.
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
	k := &s.marks
	if !s.learnsEvictionsLate() {
		return current
	}
	if current.Evicted() == k.known.Evicted() { // Evicted counts all evictions so far
		k.known, k.learnAt = current, 0
		return current
	}
	if k.learnAt == 0 {
		k.learnAt = s.w.now + evictionLag
	}
	// A join is never hidden: the watermark (the time up to which all logs are applied) is right only if the table has every applied join.
	if s.w.now >= k.learnAt || k.known.IsZero() || len(current.Members()) != len(k.known.Members()) {
		k.known, k.learnAt = current, 0
	}
	return k.known
}

// tamperMarks applies the injected bugs (mutants) in which the anchor assumes marks that were never written.
func (w *world) tamperMarks(p replication.Progress) replication.Progress {
	if p.Members.Anchor() != p.Self || len(p.Members.Leaving()) == 0 {
		return p
	}
	// Find the members whose marks the anchor will assume, and add those marks to its copy of the member table. The bug
	// "half-marked" assumes all missing marks once at least half of the members have written theirs.
	evicted, marked := p.Members.Evicted(), 1
	var missing []clock.Origin
	for _, m := range p.Members.Remaining() {
		switch {
		case m.Origin == p.Self:
		case p.Members.Marked(m.Origin) == evicted: // its last mark covers all evictions
			marked++
		case w.mutant == "half-marked" || w.sawEvictions(p, m.Origin):
			missing = append(missing, m.Origin)
		}
	}
	if len(missing) == 0 || w.mutant == "half-marked" && marked < len(missing) {
		return p
	}
	for _, o := range missing {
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
	seen := w.ledger.SeenBy(clock.Stamp{Time: p.Vector.At(o), Origin: o})
	for _, m := range p.Members.Leaving() {
		if !seen.Covers(m.Evict) {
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
	if self, ok := members.ByOrigin(s.self); ok && self.State == member.Joined && members.Anchor() != s.self && members.Marked(s.self) != members.Evicted() {
		s.carryMember(member.Change{Kind: member.Mark, Origin: s.self, Evicted: members.Evicted()}, 0) // commits the mark
	}
}
