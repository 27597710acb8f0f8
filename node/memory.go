package node

import (
	"log/slog"
	"os"
	"runtime/debug"
)

// LimitHeap sets the Go memory limit so that the whole process fits into a container with the given memory limit in bytes. It
// does nothing for 0, or if GOMEMLIMIT is set.
func LimitHeap(containerBytes int64, log *slog.Logger) {
	if limit := heapLimit(containerBytes, os.Getenv("GOMEMLIMIT")); limit > 0 {
		debug.SetMemoryLimit(limit)
		log.Info("the container limits memory", "containerBytes", containerBytes, "heapBytes", limit)
	}
}

// heapLimit leaves a quarter of the container to the process that runs functions, the program's code and the buffers of sockets.
func heapLimit(containerBytes int64, gomemlimit string) int64 {
	if gomemlimit != "" {
		return 0
	}
	return containerBytes / 4 * 3
}
