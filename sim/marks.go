package sim

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/replication"
)

// Members say in their logs when they have acted on an eviction, by marks. What can go wrong shows when a location that is evicted goes on
// writing, and those that it still reaches are slow to learn of the eviction: others come to depend on what it writes.

// marking is what a location's machine is told of the members.
type marking struct {
	before  member.Table // without the evictions that the machine has yet to learn of
	learnAt int64        // when it does
}

// learnsAfter is how long a slow location takes to learn of an eviction, in microseconds.
const learnsAfter = 1_500_000

// slow tells whether a location is slow to learn of evictions.
func (s *site) slow() bool { return s.w.cfg.Torn && s.index%2 == 1 && s.w.anchor() != s }

// evictTorn evicts a location that reaches slow ones alone.
func (w *world) evictTorn(rng *random) {
	victims := slices.DeleteFunc(w.serving(), func(s *site) bool { return !s.slow() })
	if len(victims) < 2 {
		return
	}
	victim := pick(rng, victims)
	for _, other := range w.sites {
		if !other.slow() {
			w.net.cut(victim, other, false)
			w.after(2*learnsAfter, func() { w.net.heal(victim, other) })
		}
	}
	w.evict(victim, victim.self, func() {})
}

// learns gives the members as a location's machine knows them.
func (s *site) learns(now member.Table) member.Table {
	k := &s.marks
	if !s.slow() {
		return now
	}
	if now.Evicted() == k.before.Evicted() {
		k.before, k.learnAt = now, 0
		return now
	}
	if k.learnAt == 0 {
		k.learnAt = s.w.now + learnsAfter
	}
	// A join is never hidden: the watermark relies on the table having all joins that the vector has.
	if s.w.now >= k.learnAt || k.before.IsZero() || len(now.Members()) != len(k.before.Members()) {
		k.before, k.learnAt = now, 0
	}
	return k.before
}

// tamperMarks has the anchor believe in marks that there are not.
func (w *world) tamperMarks(p replication.Progress) replication.Progress {
	if p.Members.Anchor() != p.Self || len(p.Members.Leaving()) == 0 {
		return p
	}
	evicted, marked := p.Members.Evicted(), 1
	var missing []clock.Origin
	for _, m := range p.Members.Remaining() {
		switch {
		case m.Origin == p.Self:
		case p.Members.Marked(m.Origin) == evicted:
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

// sawEvictions tells whether the newest entry of a member here, whatever it is, had seen all evictions under way.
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

// markAtOnce has a location mark an eviction as soon as it has applied it, before its machine acts on it.
func (s *site) markAtOnce(entries []codec.Entry) {
	if s.w.mutant != "early-mark" || len(entries) == 0 {
		return
	}
	members := s.core.Members()
	if self, ok := members.ByOrigin(s.self); ok && self.State == member.Joined && members.Anchor() != s.self && members.Marked(s.self) != members.Evicted() {
		s.carryMember(member.Change{Kind: member.Mark, Origin: s.self, Evicted: members.Evicted()}, 0)
	}
}
