package env

import (
	"time"

	"golang.org/x/sys/unix"
)

// ThreadTime returns the CPU time of the calling thread, or 0 if it is unknown.
func ThreadTime() time.Duration {
	var t unix.Timespec
	if unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) != nil {
		return 0
	}
	return time.Duration(t.Nano())
}

// ThreadClock returns a function with which any thread can read the CPU time of the calling thread. The Clock is the fallback on other systems.
func ThreadClock(Clock) func() time.Duration {
	const threadClockType = 6 // see ProcessorTimeOf
	id := int32(^unix.Gettid()<<3 | threadClockType)
	return func() time.Duration {
		var t unix.Timespec
		_ = unix.ClockGettime(id, &t) // the thread is alive while the function is in use
		return time.Duration(t.Nano())
	}
}

// ProcessorTimeOf returns the CPU time of another process. ok is false if it is unknown.
func ProcessorTimeOf(process int) (used time.Duration, ok bool) {
	const processClockType = 2 // the clock ID of a process is its inverted PID, followed by this clock type
	var t unix.Timespec
	err := unix.ClockGettime(int32(^process<<3|processClockType), &t)
	return time.Duration(t.Nano()), err == nil
}
