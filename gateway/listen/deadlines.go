package listen

import (
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/waitlock"
)

// lazyConn is a connection whose deadlines are cheap to move. They move about a dozen times for each HTTP request, and on a socket
// each move changes a timer of the runtime and may wake a thread.
type lazyConn struct {
	net.Conn
	read, write lazyDeadline
	writeMu     waitlock.Mutex // keeps the parts of a retried write together
}

func newLazyConn(c net.Conn) *lazyConn {
	return &lazyConn{Conn: c, read: lazyDeadline{apply: c.SetReadDeadline}, write: lazyDeadline{apply: c.SetWriteDeadline}}
}

// SetReadDeadline implements net.Conn.
func (c *lazyConn) SetReadDeadline(t time.Time) error { return c.read.set(t) }

// SetWriteDeadline implements net.Conn.
func (c *lazyConn) SetWriteDeadline(t time.Time) error { return c.write.set(t) }

// SetDeadline implements net.Conn.
func (c *lazyConn) SetDeadline(t time.Time) error { return errors.Join(c.read.set(t), c.write.set(t)) }

// Close implements net.Conn. Later deadlines go to the socket, which reports that it is closed.
func (c *lazyConn) Close() error {
	c.read.closed.Store(true)
	c.write.closed.Store(true)
	return c.Conn.Close()
}

// Read implements net.Conn.
func (c *lazyConn) Read(b []byte) (int, error) {
	for {
		initial, ok := c.read.begin()
		if !ok {
			return 0, os.ErrDeadlineExceeded
		}
		n, err := c.Conn.Read(b)
		if !c.read.end(initial, err) {
			return n, err
		}
		if n > 0 {
			return n, nil
		}
	}
}

// Write implements net.Conn.
func (c *lazyConn) Write(b []byte) (n int, _ error) {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	for {
		initial, ok := c.write.begin()
		if !ok {
			return n, os.ErrDeadlineExceeded
		}
		wrote, err := c.Conn.Write(b[n:])
		if n += wrote; !c.write.end(initial, err) {
			return n, err
		}
	}
}

// lazyDeadline is the read or write deadline of a lazyConn. During an operation the socket's deadline is never later than the
// wanted one. It may be earlier: the operation then times out and is retried.
type lazyDeadline struct {
	apply  func(time.Time) error
	closed atomic.Bool

	mu      sync.Mutex
	wanted  time.Time // zero for none
	applied time.Time // the deadline that is set on the socket
	active  int       // operations in progress
}

func (d *lazyDeadline) set(t time.Time) error {
	if d.closed.Load() {
		return d.apply(t)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.wanted = t; d.active == 0 {
		return nil
	}
	return d.tighten()
}

// tighten applies the wanted deadline if it is the earlier one, or if the socket would fail at once.
func (d *lazyDeadline) tighten() error {
	if !isAbort(d.applied) && (d.wanted.IsZero() || !d.applied.IsZero() && !d.wanted.Before(d.applied)) {
		return nil
	}
	d.applied = d.wanted
	return d.apply(d.wanted)
}

// isAbort recognises the start of the Unix epoch, with which callers interrupt an operation. net/http does so after every request.
func isAbort(t time.Time) bool { return !t.IsZero() && t.Unix() <= 1 }

// begin returns the socket's deadline at the start of an operation. Unless it refuses the operation, the caller must call end.
func (d *lazyDeadline) begin() (initial time.Time, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if isAbort(d.wanted) {
		return initial, false
	}
	d.active++
	_ = d.tighten() // the operation reports a closed connection
	return d.applied, true
}

// end reports whether the operation must be retried, because it may have hit a stale deadline rather than the wanted one.
func (d *lazyDeadline) end(initial time.Time, err error) (repeat bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.active--
	if err == nil || isAbort(d.wanted) || !errors.Is(err, os.ErrDeadlineExceeded) || initial.Equal(d.wanted) && d.applied.Equal(d.wanted) {
		return false
	}
	d.applied = d.wanted
	_ = d.apply(d.wanted) // as in begin
	return true
}

// DeadlineIn returns the socket deadline that is d from now.
func DeadlineIn(clock env.Clock, d time.Duration) time.Time {
	return time.UnixMilli(clock.WallMs()).Add(d)
}
