package env

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// Memory is how many bytes of memory the machine has, zero where the system does not tell.
func Memory() int {
	var info unix.Sysinfo_t
	if unix.Sysinfo(&info) != nil {
		return 0
	}
	return int(info.Totalram) * int(info.Unit)
}

// PreferHugePages asks the system for huge pages in the next so many bytes by which the heap grows. A process that walks gigabytes at random
// otherwise spends much of its time on page faults and on translating addresses. The call itself takes no memory.
func PreferHugePages(bytes int) {
	// The runtime has no setting for it. The advice stays with the addresses when the block is collected, and the heap grows into them.
	_ = unix.Madvise(make([]byte, min(bytes, Memory()/4*3)), unix.MADV_HUGEPAGE) // a system without huge pages refuses
	runtime.GC()
}
