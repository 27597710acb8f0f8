//go:build !linux

package env

// PreferHugePages asks the system for huge pages in the heap, where the system can do that.
func PreferHugePages(int) {}
