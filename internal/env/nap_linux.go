package env

import (
	"errors"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Napper sleeps for less than a millisecond. The runtime rounds its own timers up to a millisecond when a processor is idle. Simulated clocks do not
// control a Napper, so no result may depend on the length of a nap. One goroutine naps, and must close it.
type Napper struct{ timer atomic.Pointer[os.File] }

// Nap sleeps for d, or until Wake. It returns immediately if the system cannot create a timer.
func (n *Napper) Nap(d time.Duration) {
	if d <= 0 {
		return // zero would disarm the timer
	}
	timer := n.timer.Load()
	if timer == nil {
		fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
		if err != nil {
			return
		}
		timer = os.NewFile(uintptr(fd), "nap")
		n.timer.Store(timer)
	}
	err := awaitTimer(timer, d)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = timer.SetReadDeadline(time.Time{})
	}
	if err != nil {
		n.Close()
	}
}

// Wake ends the current nap, or else the next one. It does nothing before the first nap. Any goroutine may call it.
func (n *Napper) Wake() {
	if timer := n.timer.Load(); timer != nil {
		_ = timer.SetReadDeadline(time.Unix(1, 0)) // it fails only for a closed timer, on which nobody sleeps
	}
}

func awaitTimer(timer *os.File, d time.Duration) error {
	conn, err := timer.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	once := unix.ItimerSpec{Value: unix.NsecToTimespec(d.Nanoseconds())}
	if err := conn.Control(func(fd uintptr) { failed = unix.TimerfdSettime(int(fd), 0, &once, nil) }); err != nil || failed != nil {
		return errors.Join(err, failed)
	}
	var expirations [8]byte
	_, err = timer.Read(expirations[:])
	return err
}

// Close releases the timer. The next Nap creates a new one.
func (n *Napper) Close() {
	if timer := n.timer.Swap(nil); timer != nil {
		_ = timer.Close() // a timer has no data to lose
	}
}
