//go:build !linux

package env

// Memory returns 0, because the machine's memory is unknown on this system.
func Memory() int { return 0 }

// PreferHugePages does nothing on this system.
func PreferHugePages(int) {}
