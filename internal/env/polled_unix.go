//go:build unix

package env

import (
	"os"
	"syscall"
)

// Polled registers a pipe with the runtime's poller, so that a waiting read does not hold a thread. The caller must use
// only the returned file.
func Polled(pipe *os.File) *os.File {
	fd := pipe.Fd()
	if syscall.SetNonblock(int(fd), true) != nil {
		return pipe
	}
	return os.NewFile(fd, pipe.Name())
}

// InheritedPipe returns the pipe that the parent passed as a file descriptor, or nil if there is none. Reads block their thread, which the
// system wakes directly.
func InheritedPipe(number int) *os.File {
	var s syscall.Stat_t
	if syscall.Fstat(number, &s) != nil || s.Mode&syscall.S_IFMT != syscall.S_IFIFO || syscall.SetNonblock(number, false) != nil {
		return nil
	}
	return os.NewFile(uintptr(number), "pipe")
}
