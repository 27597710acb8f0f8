package sim

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/sim/check"
)

// This file injects replication bugs on purpose, to prove that the simulator's checks find them.
//
// Each location writes its own log and applies those of the others. Once all locations have a write, it is stable, and its CRDT
// merge metadata may be discarded. Locations learn this from progress reports (replication.Claim), which heartbeats relay. Suppose
// that B reports "I have every log up to the time Floor, except those in Lags, and my own log ends at End". A must apply B's log up
// to End before it trusts the report. Otherwise a concurrent write of B could arrive after A has discarded the metadata needed to
// merge it.

// tamperClaims returns msg as the simulated location receiver sees it under the bug that w.mutant names. Only heartbeats are
// affected. Clearing End makes the receiver trust a claim at once.
func (w *world) tamperClaims(receiver, sender *site, msg replication.Message) replication.Message {
	beat, ok := msg.(replication.Beat)
	if !ok {
		return msg
	}
	var change func(c *replication.Claim)
	switch w.mutant {
	case "merged-claims": // the sender merges the claims that it relays, and the receiver waits only for the sender's log
		lowest := clock.MaxTime
		for _, c := range beat.Claims {
			lowest = min(lowest, c.Floor)
			for _, lag := range c.Lags {
				lowest = min(lowest, lag.Time)
			}
		}
		received := w.ledger.Holds(receiver.book()) // how far the receiver has each log, by the simulator's own records
		if beat.End > received.At(sender.self) {
			beat.Claims = slices.DeleteFunc(slices.Clone(beat.Claims), func(c replication.Claim) bool { return c.Author != sender.self })
		}
		change = func(c *replication.Claim) {
			if c.Author != sender.self {
				c.End, c.Floor, c.Lags = 0, lowest, nil
			}
		}
	case "claims-at-once":
		w.trustClaims(receiver, beat.Claims)
		return msg
	case "vouched-at-once": // the author's log counts as complete up to c.Vouched before its entries have arrived
		change = func(c *replication.Claim) { c.End, c.Floor = 0, 0 }
	case "lags-ignored": // the author seems to have every log up to Floor
		change = func(c *replication.Claim) { c.Lags = nil }
	default:
		return msg
	}
	beat.Claims = slices.Clone(beat.Claims)
	for i := range beat.Claims {
		change(&beat.Claims[i])
	}
	return beat
}

// trustClaims injects a bug: it treats as stable everything that all locations claim to have, without waiting for their own logs.
func (w *world) trustClaims(s *site, claims []replication.Claim) {
	if s.state.needsSnapshot {
		return
	}
	if s.claims == nil {
		s.claims = map[clock.Origin]replication.Claim{}
	}
	for _, c := range claims {
		if c.Vouched >= s.claims[c.Author].Vouched { // keep each author's newest report
			s.claims[c.Author] = c
		}
	}
	// For each log, named by its writer's replica ID (Origin), take the time up to which s has it and all others claim to have it.
	var stable clock.Vector
	for _, log := range (store{s}).Progress().Vector {
		heldByAll := log.Time
		for _, m := range s.core.Members().Counted() {
			if m.Origin == s.self {
				continue
			}
			c := s.claims[m.Origin]
			claimed := c.Floor
			for _, lag := range c.Lags {
				if lag.Origin == log.Origin {
					claimed = lag.Time
				}
			}
			heldByAll = min(heldByAll, claimed)
		}
		stable.Raise(log.Origin, check.Last(w.ledger, log.Origin, heldByAll)) // rounds down to an entry of that log
	}
	s.core.SetStable(stable)
}
