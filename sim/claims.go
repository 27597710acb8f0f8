package sim

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/sim/check"
)

// tamperClaims applies the mutants (injected bugs) that corrupt the members' progress reports (claims) in a replication.Beat,
// the heartbeat message that carries them. A claim says that its author has every log up to the time Floor, except for those
// listed in Lags, and that its own log ends at End.
func (w *world) tamperClaims(s, from *site, msg replication.Message) replication.Message {
	b, ok := msg.(replication.Beat)
	if !ok {
		return msg
	}
	var change func(c *replication.Claim)
	switch w.mutant {
	case "merged-claims":
		lowest := clock.MaxTime
		for _, c := range b.Claims {
			lowest = min(lowest, c.Floor)
			for _, lag := range c.Lags {
				lowest = min(lowest, lag.Time)
			}
		}
		if b.End > w.ledger.Holds(s.book()).At(from.self) { // the author's log has not arrived up to the claim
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
	case "vouched-at-once":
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

// trustClaims is a mutant that treats as stable everything that all members claim to have. Correct code counts a claim only
// after it has applied the author's own log up to Claim.End.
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
		stable.Raise(row.Origin, check.Last(w.ledger, row.Origin, t))
	}
	s.core.SetStable(stable)
}
