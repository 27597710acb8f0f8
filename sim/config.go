package sim

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/sim/check"
)

// Config says what to run. Zero values mean the default.
type Config struct {
	Seed             uint64
	Locations        int           // 3 to 300, 10 when zero; one more joins during the run
	Sparse           bool          // few links per location and a tree for each log, as planets with more than 32 locations have them
	Duration         time.Duration // of the safety phase, virtual; 60 s when zero
	CommitsPerSecond float64       // of each location; when zero 1, and 32 in all with more than 32 locations, as each applies them all
	Checks           bool          // also write documents of which a check says what must hold
	References       bool          // also write documents that refer to one another
	Events           bool          // the collections whose documents expire publish their changes
	Workers          bool          // also handle messages, and write what comes of them with their acknowledgement
	Parked           bool          // with Global: also run a key-shared subscription with delayed and retried messages
	Torn             bool          // also evict locations that go on writing, while some of the others are slow to learn of it
	Away             bool          // also cut a location off for longer than messages are kept
	Takeovers        bool          // also restart locations quickly on another machine, with other clocks and new streams
	Moves            bool          // also move the fabric to another machine of a location, while the streams stay up
	Global           bool          // also run functions and pipelines, over subscriptions that all locations share
	Cells            bool          // with Global: write state tables at random, in place of functions and pipelines
	Redis            bool          // also run Redis commands
	Merging          bool          // write only what merges: no homes, unique values, counters with bounds and auctions
	Regions          bool          // run a parent fabric and three regions at five locations, in place of all other workloads
	Sets             bool          // move a fabric between the replica sets of one location, in place of all other workloads
	Deploys          bool          // deploy an application from five locations, in place of all other workloads
	Failover         bool          // the anchor evicts silent locations, and answers wait for deputies
	Faults           string        // "all" (also when empty), "none", or a list of names: see FaultNames
	Mutant           string        // a mistake to be made, see Mutants; none when empty
	Trace            func(line string)
	Progress         func(virtual time.Duration) // called now and then, nil for none
	inbox            int                         // bytes that may wait at one location; when zero a share of inboxes
	// failFast ends the run at its first violation.
	failFast bool
	// truncations adds frequent truncations, which most locations defer.
	truncations bool
	// searchIndexes adds inverted indexes that come and go.
	searchIndexes bool
	// strongKeys adds the Redis keys of a strong collection.
	strongKeys bool
	// only restricts a run with regions to one workload.
	only string
}

// The workloads of a run with regions.
const (
	definitionWorkload = "definitions"
	subjectWorkload    = "subjects"
	effectWorkload     = "effects"
	referenceWorkload  = "references"
	uniqueWorkload     = "unique" // includes that of subjects
)

// Memory is about how many bytes a run with all faults takes at its peak: each location keeps something of each other one.
func (c Config) Memory() int { return 64<<20 + c.Locations*c.Locations*(96<<10) }

// Result is what came of a run.
type Result struct {
	Seed       uint64
	Hash       uint64        // over every event
	Lasted     time.Duration // in virtual time, until all was judged
	Counters   Counters
	Violations []check.Violation // the first ones
	Count      int               // of all
	Missing    []string          // counters that should be above zero and are not
}

// Failed tells whether a property was violated, or a fault that was asked for never happened.
func (r Result) Failed() bool { return r.Count > 0 || len(r.Missing) > 0 }

// FaultNames lists what can be asked for in Config.Faults.
func FaultNames() []string {
	return []string{"loss", "repeat", "reorder", "cut", "slow", "crash", "disk", "clock", "join", "evict", "restore", "found", "leave", "anchor"}
}

// check puts in the defaults and refuses what makes no sense.
func (c *Config) check() error {
	if c.Locations == 0 {
		c.Locations = 10
	}
	if c.Duration == 0 {
		c.Duration = time.Minute
	}
	if c.CommitsPerSecond == 0 {
		c.CommitsPerSecond = min(1, 32/float64(c.Locations))
	}
	if c.Locations < 3 || c.Locations > 300 {
		return fmt.Errorf("sim: %d locations; 3 to 300 are possible", c.Locations)
	}
	if c.Duration < time.Second || c.Duration > 24*time.Hour {
		return fmt.Errorf("sim: duration %v; 1 s to 24 h are possible", c.Duration)
	}
	if !(c.CommitsPerSecond > 0 && c.CommitsPerSecond <= 1000) {
		return fmt.Errorf("sim: %v commits per second; more than 0 and at most 1000 are possible", c.CommitsPerSecond)
	}
	mutants := Mutants()
	if c.Regions {
		mutants = RegionMutants()
	} else if c.Sets {
		mutants = SetMutants()
	} else if c.Deploys {
		mutants = DeployMutants()
	} else if c.Failover {
		mutants = FailoverMutants()
	}
	if c.Failover && (c.Regions || c.Sets || c.Deploys) {
		return errors.New("sim: failover is not simulated together with regions, sets or deploys; choose one")
	}
	if c.Deploys && (c.Regions || c.Sets) {
		return errors.New("sim: deploys, regions and sets are separate runs; choose one")
	}
	if c.Regions && c.Sets {
		return errors.New("sim: regions and sets are separate runs; choose one")
	}
	for _, name := range c.faults() {
		if !slices.Contains(c.knownFaults(), name) {
			return fmt.Errorf("sim: fault %q is not known; all, none or a list of %s", name, strings.Join(c.knownFaults(), ", "))
		}
	}
	if c.Mutant != "" && !slices.ContainsFunc(mutants, func(m Mutant) bool { return m.Name == c.Mutant }) {
		return fmt.Errorf("sim: mutant %q is not known", c.Mutant)
	}
	return nil
}

func (c *Config) knownFaults() []string {
	if c.Regions {
		return regionalFaults()
	}
	if c.Sets {
		return setFaults()
	}
	if c.Deploys {
		return append(regionalFaults(), "kill", "stall")
	}
	if c.Failover {
		return failoverFaults()
	}
	return FaultNames()
}

func (c *Config) faults() []string {
	switch c.Faults {
	case "", "all":
		return c.knownFaults()
	case "none":
		return nil
	}
	return strings.Split(c.Faults, ",")
}

// Campaign sums up runs of many seeds under one configuration. It is used by one goroutine at a time.
type Campaign struct {
	Counters Counters
	Failed   []Result // with a violation, by seed
	hashes   map[uint64]uint64
}

// Add takes one run in. The order of runs does not matter.
func (c *Campaign) Add(r Result) {
	if c.hashes == nil {
		c.hashes = map[uint64]uint64{}
	}
	c.hashes[r.Seed] = r.Hash
	c.Counters.add(r.Counters)
	if r.Count > 0 {
		at, _ := slices.BinarySearchFunc(c.Failed, r.Seed, func(f Result, seed uint64) int { return cmp.Compare(f.Seed, seed) })
		c.Failed = slices.Insert(c.Failed, at, r)
	}
}

// Missing lists what should have happened in one of the runs and did not.
func (c *Campaign) Missing(cfg Config) []string {
	if err := cfg.check(); err != nil {
		return nil
	}
	return c.Counters.missing(&cfg)
}

// Hash is over the hashes of all runs, by seed.
func (c *Campaign) Hash() uint64 {
	seeds := make([]uint64, 0, len(c.hashes))
	for seed := range c.hashes {
		seeds = append(seeds, seed)
	}
	slices.Sort(seeds)
	var text []byte
	for _, seed := range seeds {
		text = binary.BigEndian.AppendUint64(text, c.hashes[seed])
	}
	return xxhash.Sum64(text)
}
