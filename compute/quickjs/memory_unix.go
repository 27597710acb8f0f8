//go:build unix

package quickjs

import (
	"syscall"

	"github.com/tetratelabs/wazero/experimental"
)

// mappedMemory is linear memory outside the Go heap. Untouched pages cost nothing, growing
// copies nothing, and Free returns it to the system immediately.
type mappedMemory struct{ all []byte }

// Allocate maps limit bytes for a WebAssembly instance. If that fails, the memory is empty and cannot grow.
func Allocate(_, limit uint64) experimental.LinearMemory {
	all, err := syscall.Mmap(-1, 0, int(limit), syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
	if err != nil {
		return &mappedMemory{}
	}
	return &mappedMemory{all}
}

// Reallocate returns the first size bytes, or nil if the mapping is too small.
func (m *mappedMemory) Reallocate(size uint64) []byte {
	if size > uint64(len(m.all)) {
		return nil
	}
	return m.all[:size]
}

// Free unmaps the memory.
func (m *mappedMemory) Free() {
	if m.all != nil {
		_ = syscall.Munmap(m.all)
		m.all = nil
	}
}
