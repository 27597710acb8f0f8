//go:build !linux

package env

import "runtime"

// Yield lets other goroutines run.
func Yield() { runtime.Gosched() }
