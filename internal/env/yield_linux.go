package env

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// Yield lets other goroutines run, and then other threads. With more threads than cores, a thread that has just woken up
// could otherwise wait for the kernel's next tick, which takes milliseconds.
func Yield() {
	runtime.Gosched()
	unix.RawSyscallNoError(unix.SYS_SCHED_YIELD, 0, 0, 0)
}
