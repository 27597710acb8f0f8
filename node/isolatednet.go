package node

import (
	"context"
	"net"
	"sync"

	"github.com/selvedge-db/selvedge/internal/env"
)

// noNetwork is an env.Net that neither makes nor receives connections.
type noNetwork struct{}

func (noNetwork) Listen(context.Context, string, string) (net.Listener, error) {
	return newPipeListener(), nil
}

func (noNetwork) Dial(context.Context, string, string) (net.Conn, error) {
	return nil, env.ErrNotAllowed
}

// pipeListener accepts connections in memory. They have a loopback address, as those of other local callers do.
type pipeListener struct {
	conns   chan net.Conn
	closed  chan struct{}
	closing sync.Once
}

func newPipeListener() *pipeListener {
	return &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	l.closing.Do(func() { close(l.closed) })
	return nil
}

func (l *pipeListener) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	select {
	case l.conns <- pipeConn{server, l.Addr()}:
		return client, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

type pipeConn struct {
	net.Conn
	remote net.Addr
}

func (c pipeConn) RemoteAddr() net.Addr { return c.remote }
