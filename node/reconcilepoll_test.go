package node_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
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
				if !node.AwaitComparison(t.Context(), env.Real().Clock, tt.fabrics, tt.settled, tt.random, hint, changed) {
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
	if node.AwaitComparison(canceled, env.Real().Clock, 1, true, 0, nil, nil) {
		t.Error("the wait ignores a canceled context")
	}
}

// TestReconciliationBecomesIdle checks that reconciliation runs out of work with fabrics of all kinds, and that a membership
// change triggers another round at a location that learns of it.
func TestReconciliationBecomesIdle(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "nyc", "syd")
		fra := p.Node("fra")
		for name, locations := range map[string][]string{"all": nil, "one": {"fra"}, "two": {"fra", "syd"}, "gone": nil} {
			if err := fra.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: name, Locations: locations}); err != nil {
				t.Fatal(err)
			}
		}
		p.Fabric("syd", "two")
		if err := fra.DropFabric(p.Ctx(), "demo", "gone"); err != nil {
			t.Fatal(err)
		}
		awaitReconciled := func() {
			t.Helper()
			for _, n := range p.Nodes() {
				p.Await("nothing left to do at "+n.Local().Name, n.Reconcile)
			}
		}
		awaitReconciled()
		syd := p.Node("syd")
		before := syd.Changed()
		if err := fra.SetFabricLocations(p.Ctx(), "demo", "two", []string{"fra", "nyc", "syd"}, false); err != nil {
			t.Fatal(err)
		}
		p.Await("syd has learned that nyc is a member", func() bool { return syd.Changed() > before })
		p.Fabric("nyc", "two")
		awaitReconciled()
		p.Restart("")
		p.AwaitContact()
		awaitReconciled()
	})
}
