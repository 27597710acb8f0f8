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

// PreferHugePages lets the first part of the heap use huge pages, unless GODEBUG forbids them. Each new memtable otherwise costs
// thousands of page faults. A process calls it once, while its heap is small.
func PreferHugePages() {
	if bytes := hugePageBytes(env.Memory(), os.Getenv("GODEBUG")); bytes > 0 {
		env.PreferHugePages(bytes)
		debug.FreeOSMemory() // or the unused addresses would count towards the limit of the heap
	}
}

// hugePageBytes stays within what heapLimit leaves free, because the kernel may fill again what the runtime has returned of a huge page.
func hugePageBytes(memory int, godebug string) int {
	if slices.Contains(strings.Split(godebug, ","), "disablethp=1") {
		return 0
	}
	return min(memory/8, 1<<30)
}

// heapLimit leaves a quarter of the container to the process that runs functions, the program's code and the buffers of sockets.
func heapLimit(containerBytes int64, gomemlimit string) int64 {
	if gomemlimit != "" {
		return 0
	}
	return containerBytes / 4 * 3
}
