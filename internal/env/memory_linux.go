package env

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// Memory returns the machine's memory in bytes, or the container's limit if that is lower, or 0 if it is unknown.
func Memory() int {
	var info unix.Sysinfo_t
	if unix.Sysinfo(&info) != nil {
		return 0
	}
	total := int(info.Totalram) * int(info.Unit)
	if limit := ContainerMemory(); limit > 0 {
		return int(min(int64(total), limit))
	}
	return total
}

// PreferHugePages asks the system for huge pages in a heap of up to the given size. A process that walks gigabytes at random otherwise spends
// much of its time on page faults and on translating addresses.
func PreferHugePages(bytes int) {
	var heap runtime.MemStats
	runtime.ReadMemStats(&heap)
	if bytes = min(bytes, Memory()/4*3); int(heap.HeapSys) > bytes/2 {
		return // the runtime would zero reused spans, which makes them resident
	}
	// The runtime has no setting for huge pages. The advice stays on the
	// addresses after the blocks are collected, and the heap later grows into
	// them.
	const block = 64 << 20
	var blocks [][]byte
	for range bytes / block {
		blocks = append(blocks, make([]byte, block))
	}
	for _, b := range blocks {
		_ = unix.Madvise(b, unix.MADV_HUGEPAGE) // a system without huge pages refuses
	}
	runtime.GC()
}
