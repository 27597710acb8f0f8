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
