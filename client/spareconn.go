package client

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// maxSpareAge is how long after its dial a pooled connection may carry its first request.
//
// net/http pools a spare connection if the request that dialled it has found another one, or was cancelled. A location closes
// such a connection after ten seconds, and a write that crosses the close fails with an unknown outcome. A short
// IdleConnTimeout would prevent that too, but would also drop used connections, which a location keeps for minutes.
const maxSpareAge = 5 * time.Second

var errOldSpare = errors.New("the connection was unused for so long that the server may be closing it")

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// trackedConn is a connection that knows whether it has carried a request.
type trackedConn struct {
	net.Conn
	clock    env.Clock
	dialled  time.Duration // monotonic time
	used     atomic.Bool
	rejected atomic.Bool
}

// trackUse wraps a dial function so that rejectOldSpare works on its connections.
func trackUse(dial dialFunc, clock env.Clock) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &trackedConn{Conn: conn, clock: clock, dialled: clock.Monotonic()}, nil
	}
}

// Write sends nothing on a rejected connection. Its error makes net/http close the connection.
func (c *trackedConn) Write(data []byte) (int, error) {
	if c.rejected.Load() {
		return 0, errOldSpare
	}
	return c.Conn.Write(data)
}

// chosenConns records what became of the connections that net/http chose for a request and its redirects. Until one is accepted,
// nothing has been sent.
type chosenConns struct{ rejected, accepted atomic.Bool }

func (c *chosenConns) check(chosen httptrace.GotConnInfo) {
	if rejectOldSpare(chosen) {
		c.rejected.Store(true)
	} else {
		c.accepted.Store(true)
	}
}

// rejectOldSpare is called with the connection that net/http has chosen for a request. If that is a spare one older than
// maxSpareAge, it blocks all writes to it and returns true. The request cannot reach the server over it.
func rejectOldSpare(chosen httptrace.GotConnInfo) bool {
	for conn := chosen.Conn; ; {
		switch c := conn.(type) {
		case *tls.Conn:
			conn = c.NetConn()
		case *trackedConn:
			if c.used.Swap(true) || !chosen.WasIdle || c.clock.Monotonic()-c.dialled <= maxSpareAge || isHTTP2(chosen.Conn) {
				return false
			}
			c.rejected.Store(true)
			return true
		default:
			return false
		}
	}
}

// isHTTP2 reports whether a connection speaks HTTP/2. Its preface has already ended the server's wait for a first request.
func isHTTP2(conn net.Conn) bool {
	c, ok := conn.(*tls.Conn)
	return ok && c.ConnectionState().NegotiatedProtocol == "h2"
}
