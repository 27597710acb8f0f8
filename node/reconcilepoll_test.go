package node_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/node"
)

// TestComparisonsAreRareWhileNothingChanges says after which time fabrics are compared with the directory again, in virtual time.
func TestComparisonsAreRareWhileNothingChanges(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		what        string
		fabrics     int
		settled     bool
		random      uint64
		changes     time.Duration // when something changes, 0 for never
		hinted      time.Duration // when there is a hint, 0 for never
		least, most time.Duration
	}{
		{what: "idle", fabrics: 1000, settled: true, least: 5 * time.Minute, most: 5 * time.Minute},
		{what: "idle, another location", fabrics: 1000, settled: true, random: 1<<63 + 17, least: 5*time.Minute + time.Second, most: 10 * time.Minute},
		{what: "very many", fabrics: 100_000, settled: true, least: 1000 * time.Second, most: 1000 * time.Second},
		{what: "a change", fabrics: 100_000, settled: true, changes: 42500 * time.Millisecond, least: 43 * time.Second, most: 43 * time.Second},
		{what: "a hint", fabrics: 1000, settled: true, hinted: 1500 * time.Millisecond, least: 1500 * time.Millisecond, most: 1500 * time.Millisecond},
		{what: "something left to do", fabrics: 3, least: time.Second, most: time.Second},
		{what: "something left to do, many", fabrics: 1000, least: 4 * time.Second, most: 4 * time.Second},
		{what: "something left to do, a change", fabrics: 1000, changes: time.Second / 2, least: time.Second, most: time.Second},
	} {
		t.Run(tt.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began, hint := time.Now(), make(chan struct{}, 1)
				if tt.hinted > 0 {
					time.AfterFunc(tt.hinted, func() { hint <- struct{}{} })
				}
				changed := func() bool { return tt.changes > 0 && time.Since(began) >= tt.changes }
				if !node.AwaitComparison(t.Context(), env.Real().Clock, tt.fabrics, tt.settled, tt.random, hint, changed) {
					t.Error("the location ends")
				}
				if took := time.Since(began); took < tt.least || took > tt.most {
					t.Errorf("compared after %v, want %v to %v", took, tt.least, tt.most)
				}
			})
		})
	}
	ended, end := context.WithCancel(t.Context())
	end()
	if node.AwaitComparison(ended, env.Real().Clock, 1, true, 0, nil, nil) {
		t.Error("a location that ends goes on")
	}
}

// TestNothingIsLeftToDoAtRest has locations with fabrics of all kinds: once all have settled, none of them asks for another
// comparison. Each change of who takes part asks for one where it is heard.
func TestNothingIsLeftToDoAtRest(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	d := startDev(t, "fra,nyc,syd", dir)
	defer func() { closeDev(t, d) }()
	fra := d.Node("fra")
	for name, locations := range map[string][]string{"all": nil, "one": {"fra"}, "two": {"fra", "syd"}, "gone": nil} {
		if err := fra.CreateFabric(within(t), "demo", api.FabricSpec{Name: name, Locations: locations}); err != nil {
			t.Fatal(err)
		}
	}
	at(t, d, "syd", "two")
	if err := fra.DropFabric(within(t), "demo", "gone"); err != nil {
		t.Fatal(err)
	}
	settles := func() {
		t.Helper()
		for _, n := range d.Nodes() {
			eventually(t, "nothing left to do at "+n.Local().Name, n.Reconcile)
		}
	}
	settles()
	syd := d.Node("syd")
	before := syd.Changed()
	if err := fra.SetFabricLocations(within(t), "demo", "two", []string{"fra", "nyc", "syd"}, false); err != nil {
		t.Fatal(err)
	}
	eventually(t, "syd has heard that nyc takes part", func() bool { return syd.Changed() > before })
	at(t, d, "nyc", "two")
	settles()
	closeDev(t, d)
	d = startDev(t, "fra,nyc,syd", dir)
	settles()
}
