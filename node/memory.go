package node

import (
	"log/slog"
	"os"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/internal/env"
)

// LimitHeap sets the Go memory limit so that the whole process fits into a container with the given memory limit in bytes. It
// does nothing for 0, or if GOMEMLIMIT is set.
func LimitHeap(containerBytes int64, log *slog.Logger) {
	if limit := heapLimit(containerBytes, os.Getenv("GOMEMLIMIT")); limit > 0 {
		debug.SetMemoryLimit(limit)
		log.Info("the container limits memory", "containerBytes", containerBytes, "heapBytes", limit)
	}
}

// PreferHugePages lets the first part of the heap use huge pages. Each new memtable otherwise costs thousands of page faults.
// A process calls it once, while its heap is small.
func PreferHugePages(l LimitsConfig) {
	if bytes := hugePageBytes(&l, int64(env.Memory()), os.Getenv); bytes > 0 {
		env.PreferHugePages(int(bytes))
		debug.FreeOSMemory() // or the unused addresses would count towards the limit of the heap
	}
}

// hugePageBytes stays within every budget of memory, because the kernel may fill again what the runtime has returned of a huge page.
func hugePageBytes(l *LimitsConfig, memory int64, getenv func(string) string) int64 {
	if getenv("GOMEMLIMIT") != "" || slices.Contains(strings.Split(getenv("GODEBUG"), ","), "disablethp=1") {
		return 0
	}
	caches := searchCacheFit{caches: l.Cache + l.RecordCache + l.SearchCache}
	return max(0, min(memory/8, caches.heapBytes()))
}

// heapLimit leaves a quarter of the container to the process that runs functions, the program's code and the buffers of sockets.
func heapLimit(containerBytes int64, gomemlimit string) int64 {
	if gomemlimit != "" {
		return 0
	}
	return containerBytes / 4 * 3
}
