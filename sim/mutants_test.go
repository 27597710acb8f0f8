package sim

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"
)

// TestMutants makes each mistake and wants it caught, as the property that it breaks, in a run in which nothing is
// found without the mistake; the log tells by which seed and how.
func TestMutants(t *testing.T) {
	long(t)
	t.Parallel()
	control := &controls{runs: map[string]func() (Result, error){}}
	for _, m := range Mutants() {
		t.Run(m.Name, func(t *testing.T) {
			t.Parallel()
			cfg, tries := profile(m.Name)
			cfg.failFast = true
			for i := range tries {
				seed := (firstSeed(m.Name)+i-1)%tries + 1
				cfg.Seed = seed
				r, err := Run(cfg)
				if err != nil {
					t.Fatal(err)
				}
				if r.Count == 0 {
					continue
				}
				first := r.Violations[0]
				if !slices.Contains(m.Breaks, first.Property) {
					t.Errorf("%s: seed %d finds %v, want one of %v", m.Doc, seed, first, m.Breaks)
				}
				t.Logf("%s: caught by seed %d: %v", m.Doc, seed, first)
				if i > 0 {
					t.Logf("%d runs were spent on the search: put seed %d into firstSeed", i, seed)
				}
				if r, err := control.run(cfg); err != nil || r.Count > 0 {
					t.Errorf("seed %d without the mistake: %v %v", seed, r.Violations, err)
				}
				return
			}
			t.Errorf("%s: not caught by %d seeds", m.Doc, tries)
		})
	}
}

// controls are runs without a mistake: many mistakes share one.
type controls struct {
	mu   sync.Mutex
	runs map[string]func() (Result, error)
}

func (c *controls) run(cfg Config) (Result, error) {
	if cfg.Mutant == "forgotten-dependencies" {
		cfg.inbox = smallInboxBytes // which alone must do no harm
	}
	cfg.Mutant = ""
	id := fmt.Sprintf("%+v", cfg)
	c.mu.Lock()
	once, ok := c.runs[id]
	if !ok {
		once = sync.OnceValues(func() (Result, error) { return Run(cfg) })
		c.runs[id] = once
	}
	c.mu.Unlock()
	return once()
}

// firstSeed is where to begin, for mistakes that few runs show: a seed that has shown it.
func firstSeed(name string) uint64 {
	return max(1, map[string]uint64{"age-by-arrival": 7, "any-mark": 3, "claims-at-once": 4, "early-fold": 2, "early-mark": 3, "early-leave": 206, "early-purge": 13, "early-vouch": 3,
		"forgotten-losers": 21, "forgotten-parent": 8, "forgotten-readers": 71, "halves": 28, "hasty-leave": 53, "obey-when-stable": 3, "purged-counters": 6,
		"short-token": 2, "told-as-written": 24, "unfenced-slice": 18, "kept-windows": 4, "ignored-generation": 13, "early-heir": 2, "early-takeover": 2}[name])
}

// profile is the kind of run in which a mistake shows, and how many seeds it may take.
func profile(name string) (Config, uint64) {
	cfg := Config{Locations: 6, Duration: 40 * time.Second, CommitsPerSecond: 2, Merging: true, Mutant: name}
	switch name {
	case "forgotten-handover", "early-heir", "unlisted-values", "heard-before", "wrong-home", "kept-rights", "early-rights", "purged-counters",
		"early-winner", "one-bid-each":
		cfg.Merging = false
	case "early-position", "late-position", "forgotten-readers":
		cfg.Workers = true
		return cfg, 200
	case "slice-first", "unfenced-slice", "concurrent-claims", "forgotten-left", "shared-attempts", "early-requests", "early-takeover", "early-slice", "kept-windows", "kept-cache", "silent-late":
		cfg.Locations, cfg.Duration, cfg.CommitsPerSecond, cfg.Global = 5, 25*time.Second, 1, true
		return cfg, 60
	case "unparked-position", "overtaken-retry":
		cfg.Locations, cfg.Duration, cfg.CommitsPerSecond, cfg.Global, cfg.Parked = 3, 15*time.Second, 1, true, true
		return cfg, 10
	case "merged-claims", "claims-at-once", "vouched-at-once", "lags-ignored", "pruned-by-stamp", "forgotten-dependencies":
		cfg.Sparse = true
	case "early-mark", "any-mark", "half-marked":
		cfg.Locations, cfg.Duration, cfg.CommitsPerSecond, cfg.Faults, cfg.Torn = 10, 12*time.Second, 4, "none", true
	case "unlogged-cells", "uncopied-cells":
		cfg.Locations, cfg.Duration, cfg.CommitsPerSecond, cfg.Global, cfg.Cells = 5, 25*time.Second, 0.2, true, true
	case "ignored-generation", "new-start", "ignored-ceiling", "lagging-successor", "deposed-writer":
		cfg.Locations, cfg.Duration, cfg.CommitsPerSecond, cfg.Faults = 3, 15*time.Second, 4, "none"
		cfg.Moves, cfg.Takeovers = true, name != "ignored-generation"
		return cfg, 60
	case "later-del-wins", "dropped-sadd", "lost-expiry":
		cfg.Locations, cfg.Duration, cfg.CommitsPerSecond, cfg.Faults, cfg.Redis = 4, 20*time.Second, 0.2, "cut,slow", true
	case "removal-wins", "forgotten-parent":
		cfg.References = true
	case "early-purge", "forgotten-losers":
		// They need a document that is removed or overwritten while one location is long behind.
		cfg.Locations, cfg.Duration, cfg.CommitsPerSecond, cfg.Faults = 5, time.Minute, 8, "cut,slow,loss"
		return cfg, 60
	case "told-as-written":
		// It needs a document that expires while a write to it is on its way.
		cfg.Locations, cfg.Duration, cfg.CommitsPerSecond, cfg.Faults = 4, time.Minute, 8, "cut"
		return cfg, 60
	case "halves", "active-when-declared", "obey-when-stable":
		cfg.Locations, cfg.CommitsPerSecond, cfg.Checks = 5, 0.5, true
		return cfg, 60
	case "early-leave":
		// It needs an end that is decided before a location has what depends on that log.
		cfg.Locations, cfg.Duration, cfg.CommitsPerSecond, cfg.Faults = 5, 15*time.Second, 4, "cut,slow,crash,evict,leave"
		return cfg, 240
	case "expiry-by-wall", "hasty-leave":
		return cfg, 60
	}
	return cfg, 20
}
