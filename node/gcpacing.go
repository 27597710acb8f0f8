package node

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

const (
	minHeapGrowth = 96 << 20
	minGCPercent  = 25
)

// PaceGC sets how far the heap may grow after each GC cycle, unless GOGC is set. Go's default lets it double. But most of a location's heap is
// caches and memtables, which hold no pointers, so more frequent cycles cost little and save about the size of those caches. A process calls it once.
func PaceGC() {
	if os.Getenv("GOGC") == "" {
		setGCPercent(100)
	}
}

// setGCPercent adjusts the collector, and runs again after the next GC cycle.
func setGCPercent(previous int) {
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/total:bytes"}}
	metrics.Read(heap)
	percent := gcPercent(heap[0].Value.Uint64(), heap[1].Value.Uint64())
	if percent != previous { // the call stops the world
		debug.SetGCPercent(percent)
	}
	runtime.AddCleanup(new(*byte), setGCPercent, percent)
}

// gcPercent lets the heap grow by twice the bytes that a GC cycle has to scan, and never by more than Go's default.
func gcPercent(live, scanned uint64) int {
	growth := max(minHeapGrowth, 2*scanned)
	return int(min(100, max(minGCPercent, 100*growth/max(live, 1))))
}
