package env

import (
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Napper sleeps for less than a millisecond. The runtime rounds its own timers up to a millisecond when a processor is idle. Simulated clocks do not
// control a Napper, so no result may depend on the length of a nap. It is for one goroutine, and must be closed.
type Napper struct{ timer *os.File }

// Nap sleeps for d. It returns immediately if the system cannot create a timer.
func (n *Napper) Nap(d time.Duration) {
	if n.timer == nil {
		fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
		if err != nil {
			return
		}
		n.timer = os.NewFile(uintptr(fd), "nap")
	}
	if n.wait(d) != nil {
		n.Close()
	}
}

func (n *Napper) wait(d time.Duration) error {
	conn, err := n.timer.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	once := unix.ItimerSpec{Value: unix.NsecToTimespec(d.Nanoseconds())}
	if err := conn.Control(func(fd uintptr) { failed = unix.TimerfdSettime(int(fd), 0, &once, nil) }); err != nil || failed != nil {
		return errors.Join(err, failed)
	}
	var times [8]byte
	_, err = n.timer.Read(times[:])
	return err
}

// Close releases the timer. The next Nap creates a new one.
func (n *Napper) Close() {
	if n.timer != nil {
		_ = n.timer.Close() // a timer has no data to lose
		n.timer = nil
	}
}
