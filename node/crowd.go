package node

import (
	"os"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/replication"
)

// What differs in a dev planet with more locations than a full mesh has. All of them share the memory and the cores of one process.
const (
	crowdPings         = 5 * time.Second // neighbours hear each other often enough
	crowdCompares      = 5 * time.Second // between comparisons with the directory while the system fabric is written to all the time
	crowdMemtableBytes = 2 << 20
	crowdMemtables     = 2 // a flush waits long for its turns on the processor, and all stores would fill as many as they may
	crowdRecentKeys    = 4096
	crowdThreads       = 4 // at least: with one for each of two cores, a core is idle while its thread is in one of a thousand syncs a second
	crowdTailBytes     = 512 << 10
	crowdHeapBytes     = 35 << 19 // that each location adds to the heap under steady writes
	crowdLeast         = 200      // locations for which there is room in any case: a smaller planet may run demos and functions
)

// crowd prepares the planet for very many locations.
func (d *Dev) crowd() {
	d.shared.ping, d.shared.tailBytes, d.shared.compares = crowdPings, crowdTailBytes, crowdCompares
	d.shared.memtables, d.shared.recentKeys = crowdMemtables, crowdRecentKeys
	d.shared.exchange, d.shared.decoded = mesh.NewExchange(d.shared.env.Clock), &replication.Decoded{}
	if d.cfg.OwnsProcess {
		tuneProcess(len(d.cfg.Places))
	}
}

// tuneProcess sets the runtime up for very many locations, for the rest of its life.
func tuneProcess(locations int) {
	env.PreferHugePages(locations * crowdHeapBytes)
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(int64(max(locations, crowdLeast)) * crowdHeapBytes)
	}
	if os.Getenv("GOMAXPROCS") == "" && runtime.GOMAXPROCS(0) < crowdThreads {
		runtime.GOMAXPROCS(crowdThreads)
	}
}

func (d *Dev) memtableBytes() int64 {
	if d.shared.exchange != nil {
		return crowdMemtableBytes
	}
	return devMemtableBytes
}
