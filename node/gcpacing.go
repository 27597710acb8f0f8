package node

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	minHeapGrowth = 96 << 20
	minGCPercent  = 25
	// busyGCInterval is the time between two cycles below which a small heap may grow beyond Go's default.
	busyGCInterval = 2 * time.Second
	busyGCPercent  = 400
	// While the mean allocation is this large, the garbage is buffers, such as the chunks of a file. Few requests then pay for more cycles.
	minBufferBytes  = 2 << 10
	bufferGCPercent = 35
)

// PaceGC sets how far the heap may grow after each GC cycle, unless GOGC is set. Go's default lets it double. But most of a location's heap is
// caches and memtables, which hold no pointers, so more frequent cycles cost little and save about the size of those caches. A process calls it once.
func PaceGC() {
	if os.Getenv("GOGC") == "" {
		setGCPercent(gcCycle{percent: 100, at: -busyGCInterval})
	}
}

// gcCycle is what setGCPercent keeps from one cycle to the next.
type gcCycle struct {
	percent        int
	at             time.Duration // monotonic
	bytes, objects uint64        // allocated so far
}

// setGCPercent adjusts the collector, and runs again after the next GC cycle.
func setGCPercent(previous gcCycle) {
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/total:bytes"}, {Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/allocs:objects"}}
	metrics.Read(heap)
	now, limit := realClock().Monotonic(), uint64(100)
	bytes, objects := heap[2].Value.Uint64(), heap[3].Value.Uint64()
	if bytes-previous.bytes > minBufferBytes*(objects-previous.objects) {
		limit = bufferGCPercent
	} else if now-previous.at < busyGCInterval {
		limit = busyGCPercent
	}
	percent := gcPercent(heap[0].Value.Uint64(), heap[1].Value.Uint64(), limit)
	if percent != previous.percent { // the call stops the world
		debug.SetGCPercent(percent)
	}
	runtime.AddCleanup(new(*byte), setGCPercent, gcCycle{percent, now, bytes, objects})
}

// gcPercent lets the heap grow by twice the bytes that a GC cycle has to scan, but at most double. A small heap may grow by
// minHeapGrowth, up to limit percent.
func gcPercent(live, scanned, limit uint64) int {
	growth := max(minHeapGrowth, min(live, 2*scanned))
	return int(min(limit, max(minGCPercent, 100*growth/max(live, 1))))
}
