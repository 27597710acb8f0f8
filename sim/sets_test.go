package sim

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testsize"
)

func TestSets(t *testing.T) {
	long(t)
	t.Parallel()
	cfg := Config{Sets: true, Duration: 10 * time.Second}
	var all Campaign
	for seed := range uint64(testsize.Of(20, 200)) {
		cfg.Seed = seed
		r, err := Run(cfg)
		if err != nil || r.Failed() {
			t.Fatalf("seed %d: %v %v", seed, r.Violations, err)
		}
		all.Add(r)
	}
	if r, _ := Run(cfg); r.Hash != all.hashes[cfg.Seed] {
		t.Error("one seed gave two different runs")
	}
	counts := reflect.ValueOf(all.Counters.Sets)
	for i := range counts.NumField() {
		if counts.Field(i).IsZero() {
			t.Errorf("no run has counted %s", counts.Type().Field(i).Name)
		}
	}
	if c := all.Counters; c.InDoubtKept == 0 || c.InDoubtLost == 0 || c.Levels == 0 {
		t.Errorf("commits in doubt or waits for durability are missing: %+v", c)
	}
}

func TestSetMutants(t *testing.T) {
	long(t)
	t.Parallel()
	const tries = 300
	control := &controls{runs: map[string]func() (Result, error){}}
	for _, m := range SetMutants() {
		t.Run(m.Name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(tries) {
				cfg := Config{Sets: true, Seed: seed, Mutant: m.Name, Duration: 10 * time.Second, Faults: "lag,lease,reorder", failFast: true}
				r, err := Run(cfg)
				if err != nil {
					t.Fatal(err)
				}
				if r.Count == 0 || !slices.Contains(m.Breaks, r.Violations[0].Property) {
					continue
				}
				t.Logf("caught by seed %d: %v", seed, r.Violations[0])
				if r, err := control.run(cfg); err != nil || r.Count > 0 {
					t.Errorf("seed %d without the mutant: %v %v", seed, r.Violations, err)
				}
				return
			}
			t.Errorf("%s: not caught by %d seeds", m.Doc, tries)
		})
	}
}
