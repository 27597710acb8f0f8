//go:build !linux

package env

// Memory is how many bytes of memory the machine has, zero where the system does not tell.
func Memory() int { return 0 }

// PreferHugePages asks the system for huge pages in the heap, where the system can do that.
func PreferHugePages(int) {}
