//go:build !linux

package env

import "time"

// ThreadTime returns 0, because the CPU time of a thread is unknown on this system.
func ThreadTime() time.Duration { return 0 }

// ThreadClock returns the monotonic time of c, because the CPU time of a thread is unknown on this system.
func ThreadClock(c Clock) func() time.Duration { return c.Monotonic }

// ProcessorTimeOf returns false, because the CPU time of another process is unknown on this system.
func ProcessorTimeOf(int) (used time.Duration, ok bool) { return 0, false }
