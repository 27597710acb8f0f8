package sim

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestRegions checks that the simulation of regions (geo-partitions) finds no violation and is deterministic.
func TestRegions(t *testing.T) {
	long(t)
	t.Parallel()
	cfg := Config{Regions: true, Seed: 1, Duration: 8 * time.Second}
	var hashes [2]uint64
	for i := range hashes {
		r, err := Run(cfg)
		if err != nil || r.Failed() || r.Counters.Copies == 0 || r.Counters.SessionReads == 0 {
			t.Fatalf("%v: %+v", err, r)
		}
		hashes[i] = r.Hash
	}
	if hashes[0] != hashes[1] {
		t.Error("one seed gave two different runs")
	}
}

// regionSeeds maps each mutant (a deliberately injected bug) to a seed that catches it. The default is 1.
var regionSeeds = map[string]uint64{"no-report-rule": 7, "import-without-record": 7, "receipt-ignores-refusals": 7, "keep-name": 3, "remove-before-stable": 3,
	"import-anywhere": 3, "schema-last-writer": 4, "schema-one-way": 4, "schema-active-at-once": 4, "unique-early-release": 4, "unique-any-version": 5, "unique-unlisted-rows": 6, "reference-early-mark": 3,
	"effect-unstored-target": 13, "effect-early-release": 34}

func regionProfile(mutant string) Config {
	cfg := Config{Regions: true, Mutant: mutant, Duration: 10 * time.Second, failFast: true, only: subjectWorkload}
	if strings.HasPrefix(mutant, "schema-") {
		cfg.only = definitionWorkload
	}
	if strings.HasPrefix(mutant, "unique-") {
		cfg.only, cfg.Duration, cfg.Faults = uniqueWorkload, 15*time.Second, "evict,slow"
	}
	if strings.HasPrefix(mutant, "reference-") {
		cfg.only, cfg.Faults = referenceWorkload, "cut,slow"
	}
	if strings.HasPrefix(mutant, "effect-") {
		cfg.only, cfg.Duration, cfg.Faults = effectWorkload, 15*time.Second, "evict"
	}
	return cfg
}

func TestEffectsHappenOnce(t *testing.T) {
	long(t)
	t.Parallel()
	var total Counters
	for seed := range uint64(testsize.Of(6, 100)) {
		r, err := Run(Config{Regions: true, Seed: seed + 1, Duration: 20 * time.Second, only: effectWorkload})
		if err != nil || r.Count > 0 {
			t.Fatalf("seed %d: %v %v", r.Seed, r.Violations, err)
		}
		total.add(r.Counters)
	}
	t.Log(total.Effects, "effects,", total.EffectsTakenOver, "taken over,", total.DiscardedEffects, "discarded")
	if total.Effects == 0 || total.EffectsTakenOver == 0 || total.DiscardedEffects == 0 {
		t.Error("the faults have not hit the effects")
	}
}

func TestReferencesHoldAcrossScopes(t *testing.T) {
	long(t)
	t.Parallel()
	var children uint64
	for seed := range uint64(testsize.Of(4, 100)) {
		r, err := Run(Config{Regions: true, Seed: seed + 1, Duration: 15 * time.Second, Faults: "cut,slow,loss,crash", only: referenceWorkload})
		if err != nil || r.Count > 0 {
			t.Fatalf("seed %d: %v %v", r.Seed, r.Violations, err)
		}
		children += r.Counters.CheckedChildren
	}
	if t.Log(children, "children"); children == 0 {
		t.Error("no child was stored")
	}
}

// TestRegionMutants checks that the simulator catches each mutant, and that the same seed passes without it. It tries further
// seeds after the known one, because any code change can alter every run.
func TestRegionMutants(t *testing.T) {
	long(t)
	t.Parallel()
	const tries = 300
	control := &controls{runs: map[string]func() (Result, error){}}
	for _, m := range RegionMutants() {
		t.Run(m.Name, func(t *testing.T) {
			t.Parallel()
			cfg := regionProfile(m.Name)
			for i := range uint64(tries) {
				cfg.Seed = cmp.Or(regionSeeds[m.Name], 1) + i
				r, err := Run(cfg)
				if err != nil {
					t.Fatal(err)
				}
				if r.Count == 0 || !slices.Contains(m.Breaks, r.Violations[0].Property) {
					continue
				}
				t.Logf("caught by seed %d, after %d others: %v", cfg.Seed, i, r.Violations[0])
				if r, err := control.run(cfg); err != nil || r.Count > 0 {
					t.Errorf("seed %d without the mutant: %v %v", cfg.Seed, r.Violations, err)
				}
				return
			}
			t.Errorf("%s: not caught by %d seeds", m.Doc, tries)
		})
	}
}
