package membership

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// TestReconciliationIsRareWhileIdle checks, in virtual time, the interval between two rounds of reconciliation, which
// compare a location's fabrics with the directory.
func TestReconciliationIsRareWhileIdle(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		what             string
		fabrics          int
		settled          bool // the last round left nothing to do
		random           uint64
		changeAt         time.Duration // when something changes, 0 for never
		hintAt           time.Duration // when a round is explicitly requested, 0 for never
		minWait, maxWait time.Duration
	}{
		{what: "idle", fabrics: 1000, settled: true, minWait: 5 * time.Minute, maxWait: 5 * time.Minute},
		{what: "idle, another location", fabrics: 1000, settled: true, random: 1<<63 + 17, minWait: 5*time.Minute + time.Second, maxWait: 10 * time.Minute},
		{what: "very many", fabrics: 100_000, settled: true, minWait: 1000 * time.Second, maxWait: 1000 * time.Second},
		{what: "a change", fabrics: 100_000, settled: true, changeAt: 42500 * time.Millisecond, minWait: 43 * time.Second, maxWait: 43 * time.Second},
		{what: "a hint", fabrics: 1000, settled: true, hintAt: 1500 * time.Millisecond, minWait: 1500 * time.Millisecond, maxWait: 1500 * time.Millisecond},
		{what: "something left to do", fabrics: 3, minWait: time.Second, maxWait: time.Second},
		{what: "something left to do, many", fabrics: 1000, minWait: 4 * time.Second, maxWait: 4 * time.Second},
		{what: "something left to do, a change", fabrics: 1000, changeAt: time.Second / 2, minWait: time.Second, maxWait: time.Second},
	} {
		t.Run(tt.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began, hint := time.Now(), make(chan struct{}, 1)
				if tt.hintAt > 0 {
					time.AfterFunc(tt.hintAt, func() { hint <- struct{}{} })
				}
				changed := func() bool { return tt.changeAt > 0 && time.Since(began) >= tt.changeAt }
				if !awaitChange(t.Context(), env.Real().Clock, pollsBetween(tt.fabrics, tt.settled, tt.random), hint, changed) {
					t.Error("the wait reports a shutdown")
				}
				if took := time.Since(began); took < tt.minWait || took > tt.maxWait {
					t.Errorf("compared after %v, want %v to %v", took, tt.minWait, tt.maxWait)
				}
			})
		})
	}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if awaitChange(canceled, env.Real().Clock, pollsBetween(1, true, 0), nil, nil) {
		t.Error("the wait ignores a canceled context")
	}
}
