package listen

import (
	"errors"
	"net"
	"os"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// StallTimeout is how long a client may accept no bytes before a write to it fails. A healthy client can pause for long:
// curl --limit-rate reads a hundred chunks at once and then nothing for a hundred seconds.
const StallTimeout = 3 * time.Minute

// stallConn is a connection whose writes continue as long as the client makes progress. A deadline for a whole write would
// only measure the socket buffers, which accept megabytes at once and then nothing for minutes if the client is slow.
type stallConn struct {
	net.Conn
	clock    env.Clock
	mu       sync.Mutex // orders the changes of the write deadline
	deadline time.Time  // set by SetWriteDeadline; zero for none
}

// SetWriteDeadline ends writes at a time, even if the client makes progress.
func (c *stallConn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deadline = t
	return c.Conn.SetWriteDeadline(t)
}

// SetDeadline sets the write deadline and the read deadline.
func (c *stallConn) SetDeadline(t time.Time) error {
	if err := c.SetWriteDeadline(t); err != nil {
		return err
	}
	return c.SetReadDeadline(t)
}

// Write fails within a minute after the client has stalled for StallTimeout. It writes in several attempts, because the kernel wakes
// a writer only when much of the buffer is free: a little progress shows only when the next attempt starts.
func (c *stallConn) Write(b []byte) (n int, err error) {
	const attempts = 6
	for idle := 0; idle <= attempts; {
		last, err := c.startAttempt(StallTimeout / attempts)
		if err != nil {
			return n, err
		}
		wrote, err := c.Conn.Write(b[n:])
		n += wrote
		if n == len(b) || last || !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		if idle++; wrote > 0 {
			idle = 0
		}
	}
	return n, os.ErrDeadlineExceeded
}

// startAttempt sets the deadline of the next attempt. The attempt is the last one if the caller's deadline comes first.
func (c *stallConn) startAttempt(d time.Duration) (last bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	until := time.UnixMilli(c.clock.WallMs()).Add(d)
	if last = !c.deadline.IsZero() && c.deadline.Before(until); last {
		until = c.deadline
	}
	return last, c.Conn.SetWriteDeadline(until)
}
