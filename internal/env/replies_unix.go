//go:build unix

package env

import (
	"errors"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// blockingPollMillis is how many milliseconds a read of Replies blocks its thread. During that time it may keep other goroutines from one of the runtime's
// processors.
const blockingPollMillis = 1

// Replies is the reading end of a pipe on which answers usually arrive within microseconds. A read first blocks its thread, which the system wakes
// directly. Only a longer wait uses the runtime's poller, which wakes additional threads for each answer.
type Replies struct {
	// Timeout is the timeout of a read, in real time and not that of a Clock; 0 means none. A read that exceeds it fails with
	// os.ErrDeadlineExceeded.
	Timeout time.Duration

	pipe *os.File // does not block, and the poller does not watch it
}

// RepliesOf takes ownership of a pipe, and closes it even on failure.
func RepliesOf(pipe *os.File) (*Replies, error) {
	defer func() { _ = pipe.Close() }() // this removes it from the poller
	dup, err := duplicate(pipe, false)
	if err != nil {
		return nil, err
	}
	if err := unix.SetNonblock(int(dup.Fd()), true); err != nil {
		return nil, errors.Join(err, dup.Close())
	}
	return &Replies{pipe: dup}, nil
}

// duplicate duplicates the descriptor of a pipe. polled selects whether the
// runtime's poller watches it.
func duplicate(pipe *os.File, polled bool) (out *os.File, err error) {
	err = withDescriptor(pipe, func(fd int) error {
		if err := unix.SetNonblock(fd, polled); err != nil { // os.NewFile polls only non-blocking descriptors
			return err
		}
		dup, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
		if err == nil {
			out = os.NewFile(uintptr(dup), pipe.Name())
		}
		return err
	})
	return out, err
}

// withDescriptor calls do with the descriptor of a file. A concurrent Close waits until do returns.
func withDescriptor(f *os.File, do func(fd int) error) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	if controlErr := raw.Control(func(fd uintptr) { err = do(int(fd)) }); controlErr != nil {
		return controlErr
	}
	return err
}

// Read implements io.Reader.
func (r *Replies) Read(b []byte) (n int, err error) {
	err = withDescriptor(r.pipe, func(fd int) (err error) {
		_, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, blockingPollMillis) // the read reports any error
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
	defer func() { _ = polled.Close() }() // a duplicate has no data to lose
	if r.Timeout > 0 {
		if err := polled.SetReadDeadline(time.Now().Add(r.Timeout)); err != nil {
			return 0, err
		}
	}
	return polled.Read(b)
}

// Close closes the pipe. A read that is in progress continues until the writer closes its end.
func (r *Replies) Close() error { return r.pipe.Close() }
