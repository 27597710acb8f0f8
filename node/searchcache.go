package node

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"weak"

	"github.com/selvedge-db/selvedge/fabric/blockcache"
)

const (
	programBytes = 72 << 20 // allows for the resident pages of the executable
	runtimeBytes = 56 << 20 // about the runtime's tables, and the gaps between objects
	// minTargetHeadroom is the least growth of the heap that a memory target must leave, or the collector would run all the time.
	minTargetHeadroom = 40 << 20
)

// searchCacheFit keeps the process within the sum of its caches, by charging to the search cache what no cache counts. That is the cache
// that can shrink at any time, and its blocks can be decoded again from the store's cache.
type searchCacheFit struct {
	cache              weak.Pointer[blockcache.Cache] // so that the adjustments end with the location
	configured, caches int64                          // limits.search-cache; its sum with limits.cache and limits.record-cache
	replacedTarget     int64                          // Go's memory limit from before adjust lowered it; 0 while it is not lowered
}

func newSearchCache(l *LimitsConfig) *blockcache.Cache {
	cache := blockcache.New(l.SearchCache)
	searchCacheFit{cache: weak.Make(cache), configured: l.SearchCache, caches: l.Cache + l.RecordCache + l.SearchCache}.adjust()
	return cache
}

// adjust sets the limit of the cache, and runs again after the next GC cycle.
func (f searchCacheFit) adjust() {
	cache := f.cache.Value()
	if cache == nil {
		f.setTarget(false)
		return
	}
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	live, held := int64(sample[0].Value.Uint64()), cache.Bytes()
	cache.SetLimit(f.limit(live - held))
	f.setTarget(f.needsTarget(live, held) && os.Getenv("GOMEMLIMIT") == "")
	runtime.AddCleanup(new(*byte), searchCacheFit.adjust, f)
}

func (f searchCacheFit) heapBytes() int64 { return f.caches - programBytes - runtimeBytes }

// limit returns the room for blocks, given the rest of the live heap. The cache keeps a third of its size in any case.
func (f searchCacheFit) limit(otherBytes int64) int64 {
	headroom := max(minHeapGrowth, f.heapBytes()*minGCPercent/(100+minGCPercent))
	return min(f.configured, max(f.configured/3, f.heapBytes()-headroom-otherBytes))
}

// needsTarget reports whether searches fill a shrunken cache, and the process can still fit. Evictions then leave gaps in the heap, which
// the runtime counts and returns to the system in time only under a memory limit.
func (f searchCacheFit) needsTarget(live, held int64) bool {
	limit := f.limit(live - held)
	return limit < f.configured && held > limit/2 && f.heapBytes()-live >= max(minTargetHeadroom, live/12)
}

func (f *searchCacheFit) setTarget(on bool) {
	if target := f.caches - programBytes; on && f.replacedTarget == 0 && debug.SetMemoryLimit(-1) > target { // another location of the process may have lowered it
		f.replacedTarget = debug.SetMemoryLimit(target)
	} else if !on && f.replacedTarget != 0 {
		debug.SetMemoryLimit(f.replacedTarget)
		f.replacedTarget = 0
	}
}
