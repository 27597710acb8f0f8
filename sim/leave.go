package sim

import (
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/sim/check"
)

// This file simulates decommissioning. A location that leaves gracefully stops taking writes, waits until the others have its
// commits, and has itself removed from the membership. It must lose no commit, even if the network fails or it crashes on the way.
// A world is the simulated fabric and a site is one of its locations. Times are microseconds of virtual time; chances are percentages.

// leaveOne makes a random location leave, usually while a network partition isolates it. It may choose the membership coordinator
// (the anchor) only if the run enables the fault "anchor".
func (w *world) leaveOne(rng *random) {
	s := w.victim(rng)
	if anchor := w.anchor(); slices.Contains(w.cfg.faults(), "anchor") && anchor.serves() && rng.chance(30) {
		s = anchor
	}
	if s == nil { // no location can be spared now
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

// leave makes a location leave gracefully. It tries again after a failed attempt or a restart (s.life counts the starts). Once
// the location has left or was evicted, another one leaves, unless fault injection has ended (w.healed).
func (s *site) leave(rng *random) {
	w, leavingID := s.w, s.self
	triedInLife := 0 // s.life when the current attempt began, or 0 between attempts
	counted := false // the statistics include this departure
	w.event("leave", s.index, uint64(leavingID), 0)
	w.member.leaves = s
	var retry func()
	retry = func() {
		// The membership has ended if the location has a new replica ID, is rejected by its peers, or is gone for good.
		if s.self != leavingID || s.state.rejected != 0 || s.state.dead {
			if !counted && w.hasLeft(leavingID) {
				w.count.Leaves++ // it learned of its removal from others before the anchor's reply arrived
			}
			if !w.healed {
				w.leaveOne(rng)
			}
			return
		}
		// Check again in a second. Start an attempt only if the location is up with all its data, and none is running since its last start.
		w.after(1_000_000, retry)
		if !s.up || s.state.needsSnapshot || triedInLife == s.life {
			return
		}
		triedInLife = s.life
		l := cluster.Leave{Fabric: fabricView{s}, Location: s.name, Cancelled: func() bool { return false }}
		s.runProtocolUntil(w.now+leaveTimeout, l.Next, func(_ []byte, err error) {
			triedInLife = 0
			if err == nil {
				counted = true
				w.count.Leaves++
			}
		})
	}
	retry()
}

// hasLeft reports whether an incarnation has handed over its commits in order to leave.
func (w *world) hasLeft(o clock.Origin) bool {
	return slices.ContainsFunc(w.member.left, func(last clock.Stamp) bool { return last.Origin == o })
}

// applyGate carries out an instruction of the cluster.Leave state machine: refuse client requests, or accept them again. Once the
// departure cannot be undone (e.Final), it records the location's last commit, for checkLeft.
func (s *site) applyGate(e cluster.Gate) {
	switch {
	case e.Final:
		s.w.member.left = append(s.w.member.left, clock.Stamp{Time: fabricView{s}.End(), Origin: s.self})
	case e.Open:
		s.holdoff = 0
	default:
		s.holdoff = math.MaxInt64 // refuse requests indefinitely
	}
}

// checkLeft checks that no departure has lost commits. w.ledger.End tells up to which time the remaining members have a departed
// replica's log. After a graceful leave, that must include its last commit. An evicted location may have later commits, but when
// it returns it must set all of them aside ("salvage" them), without a gap.
func (w *world) checkLeft() {
	for _, last := range w.member.left {
		if end, closed := w.ledger.End(last.Origin); !closed || end < last.Time {
			w.fail(check.Durability, w.anchor(), "origin %s left gracefully with commits up to %s, but the remaining members have them only up to %s", last.Origin, last.Time, end)
		}
	}
	for _, salvagedAfter := range w.member.salvaged {
		if end, closed := w.ledger.End(salvagedAfter.Origin); !closed || end < salvagedAfter.Time {
			w.fail(check.Durability, w.anchor(), "the remaining members have the commits of origin %s up to %s, but it salvaged only those after %s",
				salvagedAfter.Origin, end, salvagedAfter.Time)
		}
	}
}
