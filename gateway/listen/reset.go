package listen

import "net"

// SetResetOnClose decides whether the client of a Port's connection gets a TCP reset instead of the end of the stream when the
// connection is closed. This also applies when net/http closes it after a failed write, and when the process exits.
func SetResetOnClose(c net.Conn, reset bool) {
	accepted, ok := c.(*conn)
	if !ok {
		return
	}
	accepted.reset.Store(reset)
	raw, linger := accepted.Conn, -1
	if s, ok := raw.(*stallConn); ok {
		raw = s.Conn
	}
	if l, ok := raw.(*lazyConn); ok {
		raw = l.Conn
	}
	if reset {
		linger = 0
	}
	if tcp, ok := raw.(interface{ SetLinger(int) error }); ok {
		_ = tcp.SetLinger(linger) // it fails only on a closed connection
	}
}
