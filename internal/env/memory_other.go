//go:build !linux

package env

// Memory returns 0, because the machine's memory is unknown on this system.
func Memory() int { return 0 }

// PreferHugePages asks the system for huge pages in the heap, where the system can do that.
func PreferHugePages(int) {}
