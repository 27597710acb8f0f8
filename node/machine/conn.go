package machine

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"

	"github.com/selvedge-db/selvedge/internal/env"
)

// connQueue is a listener for connections that were accepted elsewhere.
type connQueue struct {
	address net.Addr
	conns   chan net.Conn
	closed  chan struct{}
	closing sync.Once
}

func newConnQueue(address net.Addr) *connQueue {
	return &connQueue{address: address, conns: make(chan net.Conn), closed: make(chan struct{})}
}

// offer hands conn to Accept. It returns false if the queue is nil or closed, or ctx ends; the caller then still owns the connection.
func (q *connQueue) offer(ctx context.Context, conn net.Conn) bool {
	if q == nil {
		return false
	}
	select {
	case q.conns <- conn:
		return true
	case <-q.closed:
	case <-ctx.Done():
	}
	return false
}

// Accept implements net.Listener.
func (q *connQueue) Accept() (net.Conn, error) {
	select {
	case conn := <-q.conns:
		return conn, nil
	case <-q.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (q *connQueue) Close() error {
	q.closing.Do(func() { close(q.closed) })
	return nil
}

// Addr implements net.Listener.
func (q *connQueue) Addr() net.Addr { return q.address }

// acceptAll handles each connection on a goroutine. When the context ends it closes the listener and waits for them.
func acceptAll(ctx context.Context, clock env.Clock, l net.Listener, handle func(context.Context, net.Conn)) {
	var handlers sync.WaitGroup
	defer handlers.Wait()
	context.AfterFunc(ctx, func() { _ = l.Close() })
	for {
		switch conn, err := l.Accept(); {
		case err == nil:
			handlers.Go(func() { handle(ctx, conn) })
		case errors.Is(err, net.ErrClosed):
			return
		default: // the process may be out of file descriptors
			_ = env.Sleep(ctx, clock, recheckInterval)
		}
	}
}

// splice copies between a client and a stream until the stream ends, and closes both. When the client finishes first, the
// stream is only half-closed, because closing it with unread data would discard what the client sent last.
func splice(client net.Conn, to *stream) {
	defer context.AfterFunc(to.lifetime, func() { _ = client.Close() })()
	var upstream sync.WaitGroup
	upstream.Go(func() {
		copyAll(to, client)
		_ = to.CloseWrite()
	})
	copyAll(client, to)
	_, _ = client.Close(), to.Close()
	upstream.Wait()
}

// copyAll uses a small buffer, because a machine may proxy many idle device connections.
func copyAll(to io.Writer, from io.Reader) {
	_, _ = io.CopyBuffer(struct{ io.Writer }{to}, struct{ io.Reader }{from}, make([]byte, 4<<10))
}
