//go:build !unix

package quickjs

import "github.com/tetratelabs/wazero/experimental"

// heapMemory is linear memory on the Go heap.
type heapMemory struct{ all []byte }

// Allocate allocates all limit bytes of a WebAssembly instance at once.
func Allocate(_, limit uint64) experimental.LinearMemory { return &heapMemory{make([]byte, limit)} }

// Reallocate returns the first size bytes.
func (m *heapMemory) Reallocate(size uint64) []byte { return m.all[:size] }

// Free releases the memory.
func (m *heapMemory) Free() { m.all = nil }
