package env

import (
	"os"
	"runtime"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Memory is how many bytes of memory the machine has, or the container if that has less; zero where the system does not tell.
func Memory() int {
	var info unix.Sysinfo_t
	if unix.Sysinfo(&info) != nil {
		return 0
	}
	total := int(info.Totalram) * int(info.Unit)
	text, _ := os.ReadFile("/sys/fs/cgroup/memory.max") // absent, or "max", without a limit
	if limit, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
		return min(total, limit)
	}
	return total
}

// PreferHugePages asks the system for huge pages in a heap of up to so many bytes. A process that walks gigabytes at random otherwise spends much
// of its time on page faults and on translating addresses.
func PreferHugePages(bytes int) {
	var heap runtime.MemStats
	runtime.ReadMemStats(&heap)
	if bytes = min(bytes, Memory()/4*3); int(heap.HeapSys) > bytes/2 {
		return // the runtime would clear what it has had before, and so take the memory
	}
	// The runtime has no setting for it. The advice stays with the addresses when the blocks are collected, and the heap grows into them.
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
