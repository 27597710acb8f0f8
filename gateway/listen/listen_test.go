package listen

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// fakeListener returns from every Accept a connection whose client sends text and closes.
type fakeListener struct {
	net.Listener
	text string
}

func (l fakeListener) Accept() (net.Conn, error) {
	near, far := net.Pipe()
	go func() {
		_, _ = io.WriteString(near, l.text)
		_ = near.Close()
	}()
	return far, nil
}

func TestFirstByteSelectsProtocol(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		text, served, read string
		available, tlsOnly bool
		err                error
	}{
		{text: "!one", served: "!one", available: true},
		{text: "GET", read: "GET", available: true},
		{text: "!one", read: "!one"},
		{text: "!one", available: true, tlsOnly: true, err: errTLSRequired},
	} {
		var served []byte
		p := Protocol{Detect: func(first byte) bool { return test.available && first == '!' },
			ServeConn: func(_ context.Context, c net.Conn) { served, _ = io.ReadAll(c) }}
		port := New(Config{Connections: 1, TLSOnly: test.tlsOnly, Clock: env.RealClock(), Protocols: []Protocol{p}})
		c, err := port.Listener(fakeListener{text: test.text}).Accept()
		if err != nil {
			t.Fatal(err)
		}
		if read, err := io.ReadAll(c); string(read) != test.read || string(served) != test.served || !errors.Is(err, test.err) {
			t.Errorf("%+v: the protocol got %q, and the caller %q with %v", test, served, read, err)
		}
		_ = c.Close()
	}
}

func TestAcceptWaitsForFreeSlot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		port := New(Config{Connections: 1, Clock: env.RealClock()})
		accepted := make(chan net.Conn, 2)
		for range 2 {
			go func() {
				c, _ := port.Listener(fakeListener{text: "GET"}).Accept()
				accepted <- c
			}()
		}
		if synctest.Wait(); len(accepted) != 1 {
			t.Fatalf("%d connections share one slot", len(accepted))
		}
		for range 2 {
			c := <-accepted
			_, _ = c.Close(), c.Close() // the second call must not free another slot
		}
		if n := port.SlotsInUse(); n != 0 || len(port.unused) != 0 {
			t.Errorf("%d slots and %d connections remain", n, len(port.unused))
		}
	})
}

type oneConnListener struct {
	net.Listener
	conn net.Conn
}

func (l oneConnListener) Accept() (net.Conn, error) { return l.conn, nil }

func TestProtocolLastsUntilShutdown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ended := make(chan error)
		p := Protocol{Detect: func(byte) bool { return true }, ServeConn: func(ctx context.Context, c net.Conn) {
			_, _ = io.ReadAll(c)
			ended <- ctx.Err()
		}}
		port := New(Config{Connections: 1, Clock: env.RealClock(), Protocols: []Protocol{p}})
		near, far := net.Pipe()
		c, _ := port.Listener(oneConnListener{conn: far}).Accept()
		_ = c.SetReadDeadline(time.Now().Add(time.Second))
		go func() { _, _ = io.ReadAll(c) }()
		_, _ = io.WriteString(near, "!")
		time.AfterFunc(time.Hour, port.CloseUnused)
		if <-ended == nil {
			t.Error("the connection has ended before the shutdown")
		}
	})
}

func TestDrainLetsARunningCommandAnswer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := Protocol{Detect: func(byte) bool { return true }, ServeConn: func(_ context.Context, c net.Conn) {
			<-time.After(time.Second)
			_, _ = io.WriteString(c, "done")
			_ = c.SetReadDeadline(time.Time{})
			_, _ = io.ReadAll(c)
		}}
		port := New(Config{Connections: 1, Clock: env.RealClock(), Protocols: []Protocol{p}})
		near, far := net.Pipe()
		c, _ := port.Listener(oneConnListener{conn: far}).Accept()
		go func() { _, _ = io.ReadAll(c) }()
		_, _ = io.WriteString(near, "!")
		synctest.Wait()
		go func() {
			port.Drain(t.Context())
			port.CloseUnused()
		}()
		if got, _ := io.ReadAll(near); string(got) != "done" {
			t.Errorf("the client has got %q", got)
		}
	})
}
