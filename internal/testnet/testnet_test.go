package testnet_test

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestMain(m *testing.M) { testnet.Main(m) }

// echo returns the address of the host server, which answers with what it gets.
func echo(t *testing.T) string {
	l := testnet.Listen(t)
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go func() { _, _ = io.Copy(conn, conn) }()
		}
	}()
	return l.Addr().String()
}

func roundTrip(conn net.Conn) error {
	_, err := conn.Write([]byte{1})
	if err == nil {
		_, err = conn.Read(make([]byte, 1))
	}
	return err
}

func TestDelaysDeadlinesAndCuts(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		address, n := echo(t), testnet.Of(t)
		dial := func() (net.Conn, error) { return n.Host("fra/a1").Dial(t.Context(), "tcp", address) }
		conn, err := dial()
		if err != nil {
			t.Fatal(err)
		}
		n.Delay("fra", "server", time.Hour)
		began := time.Now()
		if err := roundTrip(conn); err != nil || time.Since(began) != 2*time.Hour {
			t.Errorf("a round trip took %s: %v", time.Since(began), err)
		}
		if err := errors.Join(conn.SetReadDeadline(time.Now().Add(time.Minute)), roundTrip(conn)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("after the deadline: %v", err)
		}
		heal := n.Cut("server", "fra")
		if _, err := dial(); !errors.Is(err, syscall.ECONNREFUSED) || !errors.Is(roundTrip(conn), syscall.EPIPE) {
			t.Errorf("a cut lets data through, or a connection: %v", err)
		}
		heal()
		if _, err := dial(); err != nil {
			t.Error(err)
		}
	})
}

func TestDroppedDataIsNotReported(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		address, n := echo(t), testnet.Of(t)
		conn, err := n.Host("fra").Dial(t.Context(), "tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		heal := n.Drop("fra", "server")
		if err := errors.Join(conn.SetReadDeadline(time.Now().Add(time.Minute)), roundTrip(conn)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("while data is dropped: %v", err)
		}
		heal()
		if err := roundTrip(conn); !errors.Is(err, syscall.EPIPE) {
			t.Errorf("the connection with a gap: %v", err)
		}
		if conn, err = n.Host("fra").Dial(t.Context(), "tcp", address); err != nil || roundTrip(conn) != nil {
			t.Errorf("a new connection fails: %v", err)
		}
	})
}

func TestOnlyAllowedLoopbackAddressesAreReached(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		address, host := echo(t), testnet.Of(t).Host("fra")
		if _, err := env.NetTo(host, func(netip.Addr) bool { return false }).Dial(t.Context(), "tcp", address); !errors.Is(err, env.ErrNotAllowed) {
			t.Errorf("a forbidden address: %v", err)
		}
		if _, err := env.NetTo(host, netip.Addr.IsLoopback).Dial(t.Context(), "tcp", address); err != nil {
			t.Error(err)
		}
	})
}

func TestDefaultClientFindsTheServerOfItsTest(t *testing.T) {
	t.Parallel()
	check := func(t *testing.T) {
		server := testnet.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, t.Name()) }))
		defer server.Close()
		reply, err := http.Get(server.URL)
		if err != nil {
			t.Fatal(err)
		}
		defer reply.Body.Close()
		if body, err := io.ReadAll(reply.Body); err != nil || string(body) != t.Name() {
			t.Errorf("%s: %v", body, err)
		}
	}
	t.Run("one bubble", func(t *testing.T) { testnet.Run(t, check) })
	t.Run("another", func(t *testing.T) { testnet.Run(t, check) })
	t.Run("real time", check)
}
