//go:build unix

package env

import (
	"errors"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// directWait is how many milliseconds a read of Replies waits in its thread. For that long it may keep a processor of the runtime from other goroutines.
const directWait = 1

// Replies is the reading end of a pipe on which answers usually come within microseconds. A read first waits in its thread, which the system wakes
// directly. Only a longer wait goes through the poller of the runtime, which costs further threads their sleep at each answer.
type Replies struct {
	// Within makes reads fail with os.ErrDeadlineExceeded after a time, which is that of the machine and no Clock's; 0 for never.
	Within time.Duration

	pipe *os.File // does not block, and the poller does not watch it
}

// RepliesOf takes over a pipe, which it closes also after an error.
func RepliesOf(pipe *os.File) (*Replies, error) {
	defer func() { _ = pipe.Close() }() // which takes it from the poller
	own, err := duplicate(pipe, false)
	if err != nil {
		return nil, err
	}
	if err := unix.SetNonblock(int(own.Fd()), true); err != nil {
		return nil, errors.Join(err, own.Close())
	}
	return &Replies{pipe: own}, nil
}

// duplicate opens a pipe again, for the poller to watch or not.
func duplicate(pipe *os.File, polled bool) (out *os.File, err error) {
	err = withDescriptor(pipe, func(fd int) error {
		if err := unix.SetNonblock(fd, polled); err != nil { // os.NewFile decides by this
			return err
		}
		again, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
		if err == nil {
			out = os.NewFile(uintptr(again), pipe.Name())
		}
		return err
	})
	return out, err
}

// withDescriptor calls a function with the descriptor of a file, which a concurrent Close leaves open until then.
func withDescriptor(f *os.File, do func(fd int) error) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	if closed := raw.Control(func(fd uintptr) { err = do(int(fd)) }); closed != nil {
		return closed
	}
	return err
}

// Read implements io.Reader.
func (r *Replies) Read(b []byte) (n int, err error) {
	err = withDescriptor(r.pipe, func(fd int) (err error) {
		_, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, directWait) // the read tells what came of it
		n, err = unix.Read(fd, b)
		return err
	})
	switch {
	case errors.Is(err, unix.EAGAIN), errors.Is(err, unix.EINTR):
		return r.readPolled(b)
	case err != nil:
		return 0, err
	case n == 0 && len(b) > 0:
		return 0, io.EOF
	}
	return n, nil
}

// readPolled waits without holding a thread.
func (r *Replies) readPolled(b []byte) (int, error) {
	polled, err := duplicate(r.pipe, true)
	if err != nil {
		return 0, err
	}
	defer func() { _ = polled.Close() }() // it only frees
	if r.Within > 0 {
		if err := polled.SetReadDeadline(time.Now().Add(r.Within)); err != nil {
			return 0, err
		}
	}
	return polled.Read(b)
}

// Close closes the pipe. A read that is under way goes on until the writer closes its end.
func (r *Replies) Close() error { return r.pipe.Close() }
