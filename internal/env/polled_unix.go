//go:build unix

package env

import (
	"os"
	"syscall"
)

// Polled gives a pipe again as one whose reads hold no thread while they wait. The caller uses only what it gives.
func Polled(pipe *os.File) *os.File {
	fd := pipe.Fd()
	if syscall.SetNonblock(int(fd), true) != nil {
		return pipe
	}
	return os.NewFile(fd, pipe.Name())
}

// InheritedPipe gives a pipe that the parent has passed on under a number; nil when there is none. A read of it waits in its thread, which
// the system wakes directly.
func InheritedPipe(number int) *os.File {
	var s syscall.Stat_t
	if syscall.Fstat(number, &s) != nil || s.Mode&syscall.S_IFMT != syscall.S_IFIFO || syscall.SetNonblock(number, false) != nil {
		return nil
	}
	return os.NewFile(uintptr(number), "pipe")
}
