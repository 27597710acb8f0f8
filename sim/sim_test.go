package sim

import (
	"fmt"
	"os"
	"reflect"
	"runtime/debug"
	"strconv"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// seeds is how many seeds the test of all faults runs: more in the long runs.
func seeds(t *testing.T) uint64 {
	text := os.Getenv("SELVEDGE_SIM_SEEDS")
	if text == "" {
		return testsize.Of[uint64](2, 12)
	}
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil || n == 0 {
		t.Fatalf("SELVEDGE_SIM_SEEDS is %q; want a number above zero", text)
	}
	return n
}

// TestMain lets garbage lie for longer: a run makes much of it and keeps little.
func TestMain(m *testing.M) {
	debug.SetGCPercent(1000)
	debug.SetMemoryLimit(2 << 30)
	m.Run()
}

func TestEverythingGoesWrong(t *testing.T) {
	long(t)
	t.Parallel()
	for seed := range seeds(t) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			cfg := Config{Seed: seed, Locations: locations(t)}
			cfg.Global = cfg.Large()
			r, err := Run(cfg)
			if err != nil {
				t.Fatal(err)
			}
			for _, v := range r.Violations {
				t.Error(v)
			}
			if len(r.Missing) > 0 {
				t.Errorf("never happened: %v", r.Missing)
			}
		})
	}
}

// TestFewLinks has locations speak with a few others each. Entries and claims go down trees, with all faults.
func TestFewLinks(t *testing.T) {
	long(t)
	t.Parallel()
	for seed := range (seeds(t) + 5) / 6 {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			r, err := Run(Config{Seed: seed, Duration: 40 * time.Second, Locations: locations(t), Sparse: true})
			if err != nil {
				t.Fatal(err)
			}
			for _, v := range r.Violations {
				t.Error(v)
			}
			if len(r.Missing) > 0 || r.Counters.Relayed == 0 {
				t.Errorf("never happened: %v; %d batches were relayed", r.Missing, r.Counters.Relayed)
			}
		})
	}
}

// locations is how many locations those runs have.
func locations(t *testing.T) int {
	text := os.Getenv("SELVEDGE_SIM_LOCATIONS")
	if text == "" {
		return 10
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatalf("SELVEDGE_SIM_LOCATIONS is %q; want a number", text)
	}
	return n
}

// TestReferencesHold removes documents while others are made to refer to them, at all locations and with all faults.
func TestReferencesHold(t *testing.T) {
	long(t)
	t.Parallel()
	for seed := range testsize.Of[uint64](2, 4) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			r, err := Run(Config{Seed: seed, Locations: 5, Duration: 40 * time.Second, CommitsPerSecond: 0.5, References: true})
			if err != nil {
				t.Fatal(err)
			}
			for _, v := range r.Violations {
				t.Error(v)
			}
			if r.Counters.Linked == 0 || r.Counters.LinkReads == 0 {
				t.Error("no document refers to another")
			}
		})
	}
}

// TestChecksHold declares a check and takes it back, again and again, while documents are written everywhere.
func TestChecksHold(t *testing.T) {
	long(t)
	t.Parallel()
	for _, cfg := range []Config{{Seed: 1, Faults: "none"}, {Seed: 2, Faults: "cut,slow,loss,crash"}, {Seed: 3}} {
		t.Run(fmt.Sprint("seed=", cfg.Seed), func(t *testing.T) {
			t.Parallel()
			cfg.Locations, cfg.Duration, cfg.CommitsPerSecond, cfg.Checks = 5, 40*time.Second, 0.5, true
			r, err := Run(cfg)
			if err != nil {
				t.Fatal(err)
			}
			if r.Count > 0 || r.Counters.Checked == 0 {
				t.Errorf("%v; looked %d times while the check was active", r.Violations, r.Counters.Checked)
			}
		})
	}
}

func TestManyLocations(t *testing.T) {
	long(t)
	t.Parallel()
	for _, cfg := range []Config{
		{Seed: 1, Locations: 25, Duration: 20 * time.Second, Merging: true},
		{Seed: 2, Locations: 3, CommitsPerSecond: 8},
		{Seed: 3, Locations: 5, CommitsPerSecond: 5, Faults: "cut,slow,loss"},
		{Seed: 4, Locations: 6, Faults: "none"},
		{Seed: 1, Locations: 4, Duration: 40 * time.Second, CommitsPerSecond: 8, Merging: true}, // snapshots hold long logs that nobody adds to any more
		{Seed: 4, Locations: 4, Duration: 40 * time.Second, CommitsPerSecond: 8, Merging: true},
		{Seed: 2, Locations: 4, Duration: 40 * time.Second, CommitsPerSecond: 8, Merging: true}, // and one goes on after it, and is closed then
		{Seed: 24, Locations: 3, CommitsPerSecond: 8},                                           // the anchor is one that has yet to hear that it was let in
		{Seed: 29, Locations: 3, CommitsPerSecond: 8},                                           // a snapshot has what expires a little later where it is taken
	} {
		t.Run(fmt.Sprintf("%d locations, seed %d", cfg.Locations, cfg.Seed), func(t *testing.T) {
			t.Parallel()
			r, err := Run(cfg)
			if err != nil {
				t.Fatal(err)
			}
			for _, v := range r.Violations {
				t.Error(v)
			}
		})
	}
}

func TestOneSeedIsOneRun(t *testing.T) {
	t.Parallel()
	run := func(seed uint64) Result {
		r, err := Run(Config{Seed: seed, Locations: 6, Duration: 25 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	first, again, other := run(7), run(7), run(8)
	if first.Hash != again.Hash || !reflect.DeepEqual(first.Counters, again.Counters) {
		t.Errorf("seed 7 ran twice: trace hash %016x, then %016x; counters %+v, then %+v", first.Hash, again.Hash, first.Counters, again.Counters)
	}
	if first.Hash == other.Hash {
		t.Errorf("seeds 7 and 8 have the same trace hash %016x", first.Hash)
	}
}

func TestConfigRefused(t *testing.T) {
	t.Parallel()
	for _, cfg := range []Config{
		{Locations: 2}, {Locations: 301}, {Duration: time.Millisecond}, {CommitsPerSecond: -1}, {Faults: "cut,earthquake"}, {Mutant: "unheard-of"},
	} {
		if _, err := Run(cfg); err == nil {
			t.Errorf("%+v: no error", cfg)
		}
	}
}

// TestMissingCounters makes sure that a run in which nothing happens does not pass for a run in which all went well.
func TestMissingCounters(t *testing.T) {
	t.Parallel()
	cfg := Config{}
	if err := cfg.check(); err != nil {
		t.Fatal(err)
	}
	missing := (Counters{}).missing(&cfg)
	for _, name := range []string{"commits", "conflicts", "folds", "pulls", "snapshots", "crashes", "cuts", "reads", "expired", "noticed"} {
		found := false
		for _, m := range missing {
			found = found || m == name
		}
		if !found {
			t.Errorf("counter %s may be zero unnoticed", name)
		}
	}
	cfg.Faults = "none"
	if missing := (Counters{}).missing(&cfg); len(missing) > 0 {
		t.Errorf("without faults nothing of theirs is expected, but %v", missing)
	}
}

// TestMessagesExpireWhileALocationIsAway cuts a location off for longer than messages are kept, while all publish. It gets entries without
// them, and so do the others.
func TestMessagesExpireWhileALocationIsAway(t *testing.T) {
	long(t)
	t.Parallel()
	for seed := range testsize.Of[uint64](1, 3) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			r, err := Run(Config{Seed: seed, Locations: 4, Duration: 80 * time.Second, CommitsPerSecond: 1, Merging: true, Workers: true, Away: true, Faults: "loss,repeat,reorder,crash"})
			if err != nil {
				t.Fatal(err)
			}
			for _, v := range r.Violations {
				t.Error(v)
			}
			if r.Counters.Stripped == 0 {
				t.Error("all messages came before they had expired")
			}
		})
	}
}

// TestWorkers has each message of a stream handled once at each location, through crashes, cuts and snapshots.
func TestWorkers(t *testing.T) {
	long(t)
	t.Parallel()
	for seed := range testsize.Of[uint64](2, 4) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			r, err := Run(Config{Seed: seed, Locations: 4, Duration: 40 * time.Second, CommitsPerSecond: 2, Merging: true, Workers: true})
			if err != nil {
				t.Fatal(err)
			}
			for _, v := range r.Violations {
				t.Error(v)
			}
			if r.Counters.Handled == 0 {
				t.Error("no message was handled")
			}
		})
	}
}

// TestEventsOfCollections has collections publish their changes whose documents expire. Each expiry is a transaction then, and changes nothing else.
// In the second run a location comes back without its disk while its eviction is under way.
func TestEventsOfCollections(t *testing.T) {
	long(t)
	t.Parallel()
	for _, seed := range []uint64{1, 15} {
		r, err := Run(Config{Seed: seed, Locations: 4, Duration: 40 * time.Second, CommitsPerSecond: 4, Merging: true, Events: true})
		if err != nil {
			t.Fatal(err)
		}
		for _, v := range r.Violations {
			t.Errorf("seed %d: %v", seed, v)
		}
		if r.Counters.Lapsed == 0 {
			t.Errorf("seed %d: no expiry was published", seed)
		}
	}
}

// TestGlobalSubscription has each message handled once by all locations together, and added up once by pipelines, while consumers come and go
// and locations are evicted.
func TestGlobalSubscription(t *testing.T) {
	long(t)
	t.Parallel()
	for _, seed := range []uint64{0, 1, 2, 4}[:testsize.Of(2, 4)] { // seeds in which an eviction meets a last step
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			r, err := Run(Config{Seed: seed, Locations: 5, Duration: 40 * time.Second, CommitsPerSecond: 1, Merging: true, Global: true})
			if err != nil {
				t.Fatal(err)
			}
			for _, v := range r.Violations {
				t.Error(v)
			}
			if c := &r.Counters; c.Shared == 0 || c.Claimed < 5 || c.Summed == 0 || c.Late == 0 || c.LastSteps == 0 {
				t.Errorf("%d messages were handled and %d added up, %d came too late, %d slices moved, %d last steps", c.Shared, c.Summed, c.Late, c.Claimed, c.LastSteps)
			}
		})
	}
}

// BenchmarkManyLocations tells how many virtual seconds pass in a second.
func BenchmarkManyLocations(b *testing.B) {
	var lasted time.Duration
	for b.Loop() {
		r, err := Run(Config{Seed: 1, Locations: 100, Duration: 5 * time.Second, Faults: "none"})
		if err != nil || r.Count > 0 {
			b.Fatal(err, r.Violations)
		}
		lasted += r.Lasted
	}
	b.ReportMetric(lasted.Seconds()/b.Elapsed().Seconds(), "virtual-s/s")
}

// long marks a test that simulates for long.
func long(t *testing.T) {
	t.Helper()
	testsize.Long(t)
	testrace.Exclude(t, "a simulation runs on one goroutine")
}
