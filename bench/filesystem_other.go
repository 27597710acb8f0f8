//go:build !linux

package bench

// fileSystem returns "unknown", because the file system is identified only on
// Linux.
func fileSystem(string) string { return "unknown" }
