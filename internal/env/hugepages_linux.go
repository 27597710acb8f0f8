package env

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// PreferHugePages asks the system for huge pages in so many bytes of heap that are not in use yet. A process that walks gigabytes at random
// otherwise spends much of its time translating addresses. No memory is taken by this.
func PreferHugePages(bytes int) {
	// The runtime has no setting for it. The advice stays with the addresses when the block is collected, and the heap grows into them.
	_ = unix.Madvise(make([]byte, bytes), unix.MADV_HUGEPAGE) // a system without huge pages refuses
	runtime.GC()
}
