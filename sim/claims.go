package sim

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/sim/check"
)

// tamperClaims injects the bug named by w.mutant into a heartbeat (Beat) that the simulated location s receives. Heartbeats
// relay claims, the progress reports from which a location concludes that all members have a write. A claim says that its
// author has every log up to the time Floor, except for those listed in Lags. The receiver may trust it only after applying the
// author's own log up to End, so a bug that clears End makes it trust the claim too early.
func (w *world) tamperClaims(s, from *site, msg replication.Message) replication.Message {
	b, ok := msg.(replication.Beat)
	if !ok {
		return msg
	}
	var change func(c *replication.Claim)
	switch w.mutant {
	case "merged-claims": // the sender merges the claims that it relays, and the receiver waits only for the sender's log
		lowest := clock.MaxTime
		for _, c := range b.Claims {
			lowest = min(lowest, c.Floor)
			for _, lag := range c.Lags {
				lowest = min(lowest, lag.Time)
			}
		}
		if b.End > w.ledger.Holds(s.book()).At(from.self) { // s lacks some of the sender's log
			b.Claims = slices.DeleteFunc(slices.Clone(b.Claims), func(c replication.Claim) bool { return c.Author != from.self })
		}
		change = func(c *replication.Claim) {
			if c.Author != from.self {
				c.End, c.Floor, c.Lags = 0, lowest, nil
			}
		}
	case "claims-at-once":
		w.trustClaims(s, b.Claims)
		return msg
	case "vouched-at-once": // the author's closed timestamp counts before its entries have arrived
		change = func(c *replication.Claim) { c.End, c.Floor = 0, 0 }
	case "lags-ignored":
		change = func(c *replication.Claim) { c.Lags = nil }
	default:
		return msg
	}
	b.Claims = slices.Clone(b.Claims)
	for i := range b.Claims {
		change(&b.Claims[i])
	}
	return b
}

// trustClaims injects a bug: it treats as stable everything that all members claim to have, without waiting for their own logs.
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
	// For each log, take the lowest time up to which this location has it and the other members claim to have it.
	var stable clock.Vector
	for _, row := range (store{s}).Progress().Vector {
		t := row.Time
		for _, m := range s.core.Members().Counted() {
			if m.Origin == s.self {
				continue
			}
			c := s.claims[m.Origin]
			claimed := c.Floor
			for _, lag := range c.Lags {
				if lag.Origin == row.Origin {
					claimed = lag.Time
				}
			}
			t = min(t, claimed)
		}
		stable.Raise(row.Origin, check.Last(w.ledger, row.Origin, t)) // rounds t down to an entry of that log
	}
	s.core.SetStable(stable)
}
