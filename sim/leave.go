package sim

import (
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/sim/check"
)

// leaveOne makes a location leave gracefully, usually after it has been cut off for a while.
// With the fault "anchor", it may choose the anchor, the member that decides on membership.
func (w *world) leaveOne(rng *random) {
	s := w.victim(rng)
	if anchor := w.anchor(); slices.Contains(w.cfg.faults(), "anchor") && anchor.serves() && rng.chance(30) {
		s = anchor
	}
	if s == nil {
		w.after(500_000, func() { w.leaveOne(rng) })
		return
	}
	if rng.chance(70) {
		w.isolate(s, rng.between(1_500_000, 8_000_000))
		w.after(rng.between(500_000, 1_500_000), func() { s.leave(rng) })
		return
	}
	s.leave(rng)
}

// leaveTimeout is the timeout of one attempt to leave, in microseconds.
const leaveTimeout = 10_000_000

// leave makes a location leave gracefully. If it is evicted first, another one leaves.
func (s *site) leave(rng *random) {
	w, self, triedInLife, counted := s.w, s.self, 0, false
	w.event("leave", s.index, uint64(self), 0)
	w.member.leaves = s
	var retry func()
	retry = func() {
		if s.self != self || s.state.rejected != 0 || s.state.dead {
			if !counted && slices.ContainsFunc(w.member.left, func(last clock.Stamp) bool { return last.Origin == self }) {
				w.count.Leaves++ // it learned of its removal from others before the anchor's reply arrived
			}
			if !w.healed {
				w.leaveOne(rng)
			}
			return
		}
		w.after(1_000_000, retry)
		if !s.up || s.state.needsSnapshot || triedInLife == s.life {
			return
		}
		triedInLife = s.life
		l := cluster.Leave{Fabric: fabricView{s}, Location: s.name, Cancelled: func() bool { return false }}
		s.runWithDeadline(w.now+leaveTimeout, l.Next, func(_ []byte, err error) {
			if triedInLife = 0; err == nil {
				counted = true
				w.count.Leaves++
			}
		})
	}
	retry()
}

// applyGate makes a leaving location refuse requests or accept them again. For the final gate it records the location's last commit, for checkLeft.
func (s *site) applyGate(e cluster.Gate) {
	switch {
	case e.Final:
		s.w.member.left = append(s.w.member.left, clock.Stamp{Time: fabricView{s}.End(), Origin: s.self})
	case e.Open:
		s.holdoff = 0
	default:
		s.holdoff = math.MaxInt64
	}
}

// checkLeft checks that the remaining members have every commit of the locations that left gracefully, and that every
// commit of an evicted location is either with them or salvaged (set aside by that location when it returned).
func (w *world) checkLeft() {
	for _, last := range w.member.left {
		if end, closed := w.ledger.End(last.Origin); !closed || end < last.Time {
			w.fail(check.Durability, w.anchor(), "origin %s left in order with commits up to %s, and the others have them up to %s", last.Origin, last.Time, end)
		}
	}
	for _, after := range w.member.salvaged {
		if end, closed := w.ledger.End(after.Origin); !closed || end < after.Time {
			w.fail(check.Durability, w.anchor(), "the others have what origin %s committed up to %s, and it has salvaged what came after %s", after.Origin, end, after.Time)
		}
	}
}
