//go:build !linux

package env

// Expendable does nothing: only Linux lets a process volunteer for the out-of-memory killer.
func Expendable() {}
