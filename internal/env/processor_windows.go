package env

import (
	"time"

	"golang.org/x/sys/windows"
)

// ProcessorTime returns the CPU time of this process, or 0 if it is unknown.
func ProcessorTime() time.Duration {
	var started, ended, kernel, user windows.Filetime
	if windows.GetProcessTimes(windows.CurrentProcess(), &started, &ended, &kernel, &user) != nil {
		return 0
	}
	const unit = 100 * time.Nanosecond
	spent := func(t windows.Filetime) time.Duration {
		return time.Duration(uint64(t.HighDateTime)<<32|uint64(t.LowDateTime)) * unit
	}
	return spent(kernel) + spent(user)
}
