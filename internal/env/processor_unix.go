//go:build unix

package env

import (
	"syscall"
	"time"
)

// ProcessorTime returns the CPU time of this process, or 0 if it is unknown.
func ProcessorTime() time.Duration {
	var usage syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &usage) != nil {
		return 0
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
