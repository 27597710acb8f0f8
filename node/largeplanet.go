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

// These settings are for a dev planet (a development installation) that is too large for a full mesh. All its locations share the
// memory and the cores of one process.
const (
	largePingInterval      = 5 * time.Second // replication's heartbeats already prove liveness
	largeReconcileInterval = 5 * time.Second // between reconciliations while the system fabric changes constantly
	largeMemtableBytes     = 2 << 20
	largeMemtables         = 2         // flushes wait long for a processor, so every store would fill all its memtables
	largeRecentKeys        = 4096      // recently written keys that each fabric remembers to detect stale commits
	largeTailBytes         = 512 << 10 // of each fabric's changelog that stay in memory
	largeHeapBytes         = 35 << 19  // 17.5 MiB: the heap per location under steady writes
	largeMinLocations      = 200       // the memory limit fits at least this many locations, which leaves room for demos and functions
)

// tuneForLargePlanet applies the settings above.
func (d *Dev) tuneForLargePlanet() {
	d.shared.ping, d.shared.tailBytes, d.shared.compares = largePingInterval, largeTailBytes, largeReconcileInterval
	d.shared.memtables, d.shared.recentKeys = largeMemtables, largeRecentKeys
	// The locations exchange frames in memory, share decoded log entries, and pace replication by the load of the whole process.
	d.shared.exchange, d.shared.decoded = mesh.NewExchange(d.shared.env.Clock), &replication.DecodeCache{}
	d.shared.load = &replication.ProcessLoad{}
	if d.cfg.OwnsProcess {
		tuneProcess(len(d.cfg.Places))
	}
}

// tuneProcess configures the Go runtime for many locations. The change is permanent.
func tuneProcess(locations int) {
	env.PreferHugePages(locations * largeHeapBytes)
	if os.Getenv("GOMEMLIMIT") == "" {
		current := debug.SetMemoryLimit(-1) // a container may have lowered it
		debug.SetMemoryLimit(min(current, int64(max(locations, largeMinLocations))*largeHeapBytes))
	}
	if os.Getenv("GOMAXPROCS") == "" && runtime.GOMAXPROCS(0) < minThreads {
		runtime.GOMAXPROCS(minThreads)
	}
}

func (d *Dev) memtableBytes() int64 {
	if d.shared.exchange != nil {
		return largeMemtableBytes
	}
	return devMemtableBytes
}
