package client

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// pipeServer is an HTTP server on in-memory connections. Like a location, it closes a connection that sends no request for ten
// seconds. The client learns of that only after a second, as if over a slow network.
type pipeServer struct {
	accepted      chan net.Conn
	dials, writes atomic.Int32
}

func (s *pipeServer) Accept() (net.Conn, error) {
	if conn, ok := <-s.accepted; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (s *pipeServer) Close() error   { close(s.accepted); return nil }
func (s *pipeServer) Addr() net.Addr { return &net.TCPAddr{} }

func (s *pipeServer) dial(context.Context, string, string) (net.Conn, error) {
	s.dials.Add(1)
	time.Sleep(time.Second)
	near, far := net.Pipe()
	s.accepted <- slowCloseConn{far}
	return near, nil
}

// slowCloseConn discards what arrives in the second after Close.
type slowCloseConn struct{ net.Conn }

func (c slowCloseConn) Close() error {
	_ = c.SetReadDeadline(time.Now().Add(time.Second))
	_, _ = io.Copy(io.Discard, c.Conn)
	return c.Conn.Close()
}

// withSpareConn returns a client whose pool holds one connection that was dialled just now and never used.
func withSpareConn(t *testing.T) (*Client, *pipeServer) {
	s := &pipeServer{accepted: make(chan net.Conn)}
	server := &http.Server{ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 3 * time.Minute,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			s.writes.Add(1)
			answer(w, 200, `{}`)
		})}
	go func() { _ = server.Serve(s) }()
	c, err := New(Config{Retries: -1, DisableMultiplexing: true})
	if err != nil {
		t.Fatal(err)
	}
	c.http.Transport.(*http.Transport).DialContext = trackUse(s.dial, c.machine.Clock)
	t.Cleanup(func() {
		c.CloseIdle()
		_ = server.Close()
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if sendWrite(ctx, c) == nil {
		t.Fatal("the call did not give up during the dial")
	}
	time.Sleep(time.Second)
	return c, s
}

func sendWrite(ctx context.Context, c *Client) error {
	response, err := c.once(ctx, &call{method: http.MethodPost, path: "/cursor", repeat: repeatUnsent}, []byte(`{}`))
	if err == nil {
		drain(response.Body)
	}
	return err
}

func TestWriteAvoidsAConnectionThatTheServerIsClosing(t *testing.T) {
	t.Parallel()
	for name, trace := range map[string]*httptrace.ClientTrace{
		"the close is on its way": {},
		"the close arrives between the choice of the connection and the write": {GotConn: func(httptrace.GotConnInfo) { time.Sleep(time.Second) }},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, s := withSpareConn(t)
			time.Sleep(10500 * time.Millisecond)
			if err := sendWrite(httptrace.WithClientTrace(t.Context(), trace), c); err != nil || s.writes.Load() != 1 {
				t.Errorf("%s: %v after %d writes", name, err, s.writes.Load())
			}
		})
	}
}

func TestUsedConnectionStaysInThePool(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, s := withSpareConn(t)
		for range 3 {
			if err := sendWrite(t.Context(), c); err != nil || s.dials.Load() != 1 {
				t.Fatalf("%v after %d dials", err, s.dials.Load())
			}
			time.Sleep(time.Minute)
		}
	})
}

func TestOldSpareConnectionIsRejectedBelowTLS(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, s := withSpareConn(t)
		conn, _ := trackUse(s.dial, c.machine.Clock)(t.Context(), "", "")
		defer conn.Close()
		time.Sleep(maxSpareAge + time.Second)
		if !rejectOldSpare(httptrace.GotConnInfo{Conn: tls.Client(conn, &tls.Config{}), WasIdle: true}) {
			t.Error("the connection was accepted")
		}
	})
}
