package listen

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// probedConn plays the part of net/http.
type probedConn struct {
	*conn
	ctx    context.Context
	client net.Conn
}

func withProbedConn(t *testing.T, test func(*testing.T, probedConn)) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		c := newConn(near, New(Config{Connections: 1}))
		c.port.slots <- struct{}{}
		c.detectOnce.Do(func() {})
		defer c.port.CloseUnused()
		defer c.Close()
		test(t, probedConn{c, WithConn(context.Background(), c), far})
	})
}

func (c probedConn) startHandler(t *testing.T) {
	t.Helper()
	_ = c.SetReadDeadline(time.Time{})
	if n, err := c.Read([]byte{0}); n != 0 || err != nil {
		t.Fatalf("the probe of net/http got %d bytes and %v", n, err)
	}
}

func (c probedConn) expectRequest(t *testing.T, text string) {
	t.Helper()
	go func() { _, _ = io.WriteString(c.client, text) }()
	got := make([]byte, len(text))
	if _, err := io.ReadFull(c, got); err != nil || string(got) != text || c.ctx.Err() != nil {
		t.Fatalf("got %q and %v; the context has %v", got, err, c.ctx.Err())
	}
}

func awaitProbe() {
	time.Sleep(2 * probeInterval)
	synctest.Wait()
}

func TestProbeNoticesDepartureAfterQuickAndSlowRequests(t *testing.T) {
	t.Parallel()
	withProbedConn(t, func(t *testing.T, c probedConn) {
		for quarters := range 12 {
			c.startHandler(t)
			time.Sleep(time.Duration(quarters) * probeInterval / 4)
			c.expectRequest(t, "GET /")
		}
		c.startHandler(t)
		_ = c.client.Close()
		if awaitProbe(); c.ctx.Err() == nil {
			t.Error("the context has outlived the client")
		}
	})
}

func TestProbeKeepsAPipelinedByte(t *testing.T) {
	t.Parallel()
	withProbedConn(t, func(t *testing.T, c probedConn) {
		go func() { _, _ = io.WriteString(c.client, "GET") }()
		for range 2 {
			c.startHandler(t)
			awaitProbe()
		}
		if got, err := io.ReadAll(io.LimitReader(c, 3)); string(got) != "GET" {
			t.Errorf("got %q and %v", got, err)
		}
	})
}

func TestReadBehindAProbeKeepsItsDeadline(t *testing.T) {
	t.Parallel()
	withProbedConn(t, func(t *testing.T, c probedConn) {
		c.startHandler(t)
		awaitProbe()
		_ = c.SetReadDeadline(time.Unix(1, 0))
		if _, err := c.Read(make([]byte, 8)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("got %v", err)
		}
		_ = c.SetReadDeadline(time.Time{})
		c.expectRequest(t, "GET /")
	})
}

func TestCloseEndsTheContext(t *testing.T) {
	t.Parallel()
	withProbedConn(t, func(t *testing.T, c probedConn) {
		if _ = c.Close(); c.ctx.Err() == nil {
			t.Error("the context has outlived the connection")
		}
	})
}

func TestHijackedConnKeepsItsContextUntilTheRequestEnds(t *testing.T) {
	t.Parallel()
	withProbedConn(t, func(t *testing.T, c probedConn) {
		EndRequest(c.ctx) // a refused upgrade
		c.startHandler(t)
		awaitProbe()
		MarkHijacked(c.conn)
		c.expectRequest(t, "frame")
		if _ = c.Close(); c.ctx.Err() != nil {
			t.Error("the context has ended before the handler")
		}
		if EndRequest(c.ctx); c.ctx.Err() == nil {
			t.Error("the context has outlived the handler")
		}
	})
}

// The port relies on net/http to accept a probe that reads nothing.
func TestRealServerNoticesDeparture(t *testing.T) {
	t.Parallel()
	certified := httptest.NewTLSServer(nil)
	certified.Close()
	for _, secure := range []bool{false, true} {
		port, departed := New(Config{Connections: 2, TLS: certified.TLS, Clock: env.RealClock()}), make(chan struct{})
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/slow" {
				_ = env.Sleep(r.Context(), env.RealClock(), 4*probeInterval)
			}
			w.Header().Set("Seen", fmt.Sprint(r.Method, r.URL.Path, r.Context().Err()))
			w.WriteHeader(http.StatusNoContent)
			_ = http.NewResponseController(w).Flush()
			if r.URL.Path == "/last" {
				<-r.Context().Done()
				close(departed)
			}
		}))
		server.Listener, server.Config.ConnContext = port.Listener(server.Listener), WithConn
		server.Start()
		client, err := net.Dial("tcp", server.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		if secure {
			client = tls.Client(client, &tls.Config{InsecureSkipVerify: true})
		}
		in := bufio.NewReader(client)
		for _, pipelined := range [][]string{{"/slow"}, {"/slow", "/quick", "/slow"}, {"/last"}} {
			for _, path := range pipelined {
				_, _ = fmt.Fprintf(client, "GET %s HTTP/1.1\r\nHost: localhost\r\n\r\n", path)
			}
			for _, path := range pipelined {
				if reply, err := http.ReadResponse(in, nil); err != nil || reply.Header.Get("Seen") != "GET"+path+"<nil>" {
					t.Fatalf("%s: %v, %v", path, reply, err)
				}
			}
		}
		_ = client.Close()
		<-departed
		server.Close()
	}
}
