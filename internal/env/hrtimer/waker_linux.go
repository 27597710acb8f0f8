package hrtimer

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Waker wakes the runtime's network poller, which then runs the timers that are due. The zero value is ready. A Waker is for one
// goroutine, and must be closed.
type Waker struct {
	file *os.File // keeps fd registered with the poller; it is never read
	fd   int
}

// After schedules a wake-up in d, replacing any earlier one. The caller first sets its own timer to d. If the system call
// fails, that timer still fires, only less punctually.
func (w *Waker) After(d time.Duration) {
	if w.file == nil {
		fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
		if err != nil {
			return
		}
		w.file, w.fd = os.NewFile(uintptr(fd), "waker"), fd
	}
	_ = unix.TimerfdSettime(w.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(d.Nanoseconds())}, nil)
}

// Close releases the kernel's timer.
func (w *Waker) Close() {
	if w.file != nil {
		_ = w.file.Close() // a timer has no data to lose
		w.file = nil
	}
}
