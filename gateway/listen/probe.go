package listen

import (
	"context"
	"sync"
	"time"
)

// While a handler runs, net/http probes for the departure of the client: it clears the read deadline, reads one byte, and ends that read
// with a past deadline. Most handlers finish soon, so a probe first waits without touching the socket, which saves a system call.

// maxProbeDelay is how late a departure may be noticed.
const maxProbeDelay = 50 * time.Millisecond

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error {
	err := c.Conn.SetReadDeadline(t)
	c.mayProbe.Store(t.IsZero())
	if c.probing.Load() && !t.IsZero() {
		select {
		case c.deadlineSet <- struct{}{}:
		default:
		}
	}
	return err
}

// delayProbe waits before a read of one byte, if that is the first since the deadline was cleared.
func (c *conn) delayProbe() {
	c.probing.Store(true)
	defer c.probing.Store(false)
	if c.mayProbe.Swap(false) {
		select {
		case <-c.deadlineSet:
		case <-c.port.probeTimer.next(c.port.open):
		}
	}
}

// probeTimer is one timer for all connections of a port.
type probeTimer struct {
	mu      sync.Mutex
	current context.Context
	release context.CancelFunc
}

func (t *probeTimer) next(open context.Context) <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current != nil {
		if t.current.Err() == nil {
			return t.current.Done()
		}
		t.release()
	}
	t.current, t.release = context.WithTimeout(open, maxProbeDelay)
	return t.current.Done()
}
