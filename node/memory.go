package node

import (
	"log/slog"
	"os"
	"runtime/debug"
)

// LimitHeap makes the garbage collector keep the whole process within a container of the given bytes. It does nothing for 0, or
// if GOMEMLIMIT is set.
func LimitHeap(container int64, log *slog.Logger) {
	if limit := heapLimit(container, os.Getenv("GOMEMLIMIT")); limit > 0 {
		debug.SetMemoryLimit(limit)
		log.Info("the container limits memory", "containerBytes", container, "heapBytes", limit)
	}
}

// heapLimit leaves a quarter of the container to the process that runs functions, the program's code and the buffers of sockets.
func heapLimit(container int64, gomemlimit string) int64 {
	if gomemlimit != "" {
		return 0
	}
	return container / 4 * 3
}

// fitInto lowers the limits that are too large for a container of the given bytes. No collection frees what they allow.
func (l *LimitsConfig) fitInto(container int64) {
	if container <= 0 {
		return
	}
	const smallestMemtable = 1 << 20
	l.Cache = min(l.Cache, container/4)
	l.StateCache = min(l.StateCache, container/16)
	l.Memtable = min(l.Memtable, max(container/16, smallestMemtable))
	for _, limit := range []*int64{&l.Query.Memory, &l.Query.CursorMemory, &l.Job.Memory} {
		*limit = min(*limit, container/2)
	}
}
