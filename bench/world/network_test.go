package world

import (
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"
)

const testDelay = 20 * time.Millisecond

// echoNetwork returns a network, and the address of a server that sends back what it gets.
func echoNetwork(t *testing.T) (*Network, string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			go func() { _, _ = io.Copy(c, c); _ = c.Close() }()
		}
	}()
	n := NewNetwork(func(_, _ int) time.Duration { return testDelay })
	t.Cleanup(func() { n.Close(); _ = listener.Close() })
	return n, listener.Addr().String()
}

func dial(t *testing.T, n *Network, server string, from, to int, known bool) net.Conn {
	t.Helper()
	address, err := n.Listen(to, server, func(net.Conn) (int, bool) { return from, known })
	if err != nil {
		t.Fatal(err)
	}
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func receive(c net.Conn, want string, limit time.Duration) error {
	_ = c.SetReadDeadline(time.Now().Add(limit))
	got := make([]byte, len(want))
	if _, err := io.ReadFull(c, got); err != nil {
		return err
	}
	if string(got) != want {
		return errors.New("other bytes came back")
	}
	return nil
}

func echo(c net.Conn, text string, limit time.Duration) error {
	go func() { _, _ = io.WriteString(c, text) }()
	return receive(c, text, limit)
}

func TestNetworkDelaysAndCountsOnlyBetweenCities(t *testing.T) {
	t.Parallel()
	n, server := echoNetwork(t)
	if err := echo(dial(t, n, server, 1, 1, true), "local", time.Minute); err != nil || n.Bytes() != 0 {
		t.Fatalf("within a city: %v, %d bytes", err, n.Bytes())
	}
	began, text := time.Now(), strings.Repeat("0123456789", 20_000)
	c := dial(t, n, server, 0, 1, true)
	if err := echo(c, "a", time.Minute); err != nil || time.Since(began) < 4*testDelay {
		t.Fatalf("handshake and round trip: %v after %v", err, time.Since(began))
	}
	began = time.Now()
	if err := echo(c, text, time.Minute); err != nil || time.Since(began) < 2*testDelay {
		t.Fatalf("round trip: %v after %v", err, time.Since(began))
	}
	if want := int64(2 * (1 + len(text))); n.Bytes() != want {
		t.Errorf("counted %d bytes, want %d", n.Bytes(), want)
	}
	if _, err := dial(t, n, server, 0, 1, false).Read(make([]byte, 1)); err == nil {
		t.Error("a caller from no city was let through")
	}
}

func TestCutStallsOnlyTheLinksOfOneCity(t *testing.T) {
	t.Parallel()
	n, server := echoNetwork(t)
	open := dial(t, n, server, Remote, Home, true)
	if err := echo(open, "before", time.Minute); err != nil {
		t.Fatal(err)
	}
	heal := n.Cut(Remote)
	stalled := []net.Conn{open, dial(t, n, server, Home, Remote, true)}
	for _, c := range stalled {
		if err := echo(c, "held", 10*testDelay); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("across the cut: %v", err)
		}
	}
	for _, pair := range [][2]int{{Home, 1}, {Remote, Remote}} {
		if err := echo(dial(t, n, server, pair[0], pair[1], true), "passes", time.Minute); err != nil {
			t.Errorf("%v: %v", pair, err)
		}
	}
	heal()
	for _, c := range stalled {
		if err := receive(c, "held", time.Minute); err != nil {
			t.Errorf("after the cut: %v", err)
		}
	}
}
