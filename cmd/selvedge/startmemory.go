package main

import "runtime/debug"

// releaseStartMemory gives back what only the start has needed. A location at rest allocates too little for a GC cycle, so it would
// keep garbage such as the 19 MiB in which the root password was hashed.
func releaseStartMemory() {
	debug.FreeOSMemory()
	unmapProgram()
}
