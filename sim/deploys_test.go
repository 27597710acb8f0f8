package sim

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testsize"
)

func TestDeploysAreDeterministic(t *testing.T) {
	t.Parallel()
	var hashes [2]uint64
	for i := range hashes {
		r, err := Run(Config{Deploys: true, Seed: 1, Duration: 8 * time.Second, Faults: "loss,repeat,reorder,slow"})
		if err != nil || r.Failed() || r.Counters.Switches == 0 || r.Counters.Calls == 0 {
			t.Fatalf("%v: %+v", err, r)
		}
		hashes[i] = r.Hash
	}
	if hashes[0] != hashes[1] {
		t.Error("one seed gave two different runs")
	}
}

func TestDeploys(t *testing.T) {
	long(t)
	t.Parallel()
	var all Campaign
	for seed := range uint64(testsize.Of(12, 200)) {
		r, err := Run(Config{Deploys: true, Seed: seed + 1, Duration: 30 * time.Second})
		if err != nil || r.Count > 0 {
			t.Fatalf("seed %d: %v %v", r.Seed, r.Violations, err)
		}
		all.Add(r)
	}
	counts := reflect.ValueOf(all.Counters.Deploys)
	for i := range counts.NumField() {
		if counts.Field(i).IsZero() {
			t.Errorf("no run has counted %s", counts.Type().Field(i).Name)
		}
	}
}

func TestDeployMutants(t *testing.T) {
	long(t)
	t.Parallel()
	const tries = 300
	control := &controls{runs: map[string]func() (Result, error){}}
	for _, m := range DeployMutants() {
		t.Run(m.Name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(tries) {
				cfg := Config{Deploys: true, Seed: seed + 1, Mutant: m.Name, Duration: 20 * time.Second, failFast: true}
				if m.Name == "switch-without-lock" { // it needs two deploys that nothing else stops
					cfg.Faults = "cut"
				}
				r, err := Run(cfg)
				if err != nil {
					t.Fatal(err)
				}
				if r.Count == 0 || !slices.Contains(m.Breaks, r.Violations[0].Property) {
					continue
				}
				t.Logf("caught by seed %d: %v", cfg.Seed, r.Violations[0])
				if r, err := control.run(cfg); err != nil || r.Count > 0 {
					t.Errorf("seed %d without the mutant: %v %v", cfg.Seed, r.Violations, err)
				}
				return
			}
			t.Errorf("%s: not caught by %d seeds", m.Doc, tries)
		})
	}
}
