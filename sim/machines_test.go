package sim

import (
	"testing"
	"time"
)

// TestTakeoversAndMoves checks constraints, global subscriptions and pipelines while fabrics fail over or move between the
// machines of a location. One run has no other faults, because a connection reset would hide a replication session that a move
// has stalled.
func TestTakeoversAndMoves(t *testing.T) {
	long(t)
	t.Parallel()
	for name, cfg := range map[string]Config{
		"full mesh":   {Seed: 1, Locations: 3, Takeovers: true, Faults: "loss,repeat,reorder,cut", Checks: true},
		"sparse":      {Seed: 1, Locations: 5, Takeovers: true, Faults: "loss,repeat,reorder", Sparse: true},
		"moves alone": {Seed: 1, Locations: 3, Faults: "none"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg.Duration, cfg.Moves, cfg.Global = 12*time.Second, true, true
			r, err := Run(cfg)
			if err != nil {
				t.Fatal(err)
			}
			for _, v := range r.Violations {
				t.Error(v)
			}
			c := &r.Counters
			// The InDoubt counters count the crashes after which unacknowledged commits were kept or lost.
			if min(c.PlannedMoves, c.ForcedMoves, c.InDoubtKept, c.InDoubtLost) == 0 || cfg.Takeovers && c.Takeovers == 0 {
				t.Errorf("a fault never happened: %+v", c.Trouble)
			}
			// In order: messages consumed, messages summed by pipelines, ownership requests, changes of bounded counters, linearizable reads.
			if min(c.Shared, c.Summed, c.Gathered, c.Traded, c.Strong) == 0 || cfg.Sparse && c.Relayed == 0 {
				t.Errorf("a workload never ran: %+v", *c)
			}
		})
	}
}
