// Package testnet runs a test in virtual time, with a network in memory.
//
// The clock of a testing/synctest bubble advances when all its goroutines wait for each other. One that waits for a real socket or
// for a sync.Mutex stops it. So everything in a bubble connects through its Network, and a lock that is held while time must pass is
// one of package waitlock.
//
// The functions that take a test use its bubble's network, and the machine's loopback if the test runs in real time.
package testnet

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/waitlock"
)

const (
	// Client is the host from which a test dials.
	Client = "client"
	// clientDelay lets time pass while a test sends requests without a pause.
	clientDelay = time.Millisecond
	// linger is how long goroutines may still sleep after a test. One that remains then has leaked, and fails the test.
	linger = 10 * time.Minute
)

// start replaces the year 2000, in which bubbles begin, by a time after all releases.
var start = time.Date(2030, time.January, 1, 0, 0, 0, 0, time.UTC)

var networks sync.Map // *Network by the name of its test

// Main runs the tests of a package that calls Run. It routes http.DefaultTransport, so that a client without options reaches the
// servers in a bubble.
func Main(m *testing.M) (exitCode int) {
	waitlock.WaitOnChannels()
	http.DefaultTransport = router{http.DefaultTransport}
	return m.Run()
}

type router struct{ outside http.RoundTripper }

func (r router) RoundTrip(request *http.Request) (*http.Response, error) {
	switch n, err := networkOf(request.URL.Host); {
	case err != nil:
		return nil, err
	case n != nil:
		return n.transport.RoundTrip(request)
	}
	return r.outside.RoundTrip(request)
}

// networkOf returns the network that has an address, or nil for one of the machine.
func networkOf(address string) (*Network, error) {
	port, err := portOf(address)
	if err != nil || port < lowestPort || port > highestPort {
		return nil, nil
	}
	if n := ports.owner(port); n != nil {
		return n, nil
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: loopback(port), Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
}

// Run runs a test in parallel with others, in a bubble of its own. The test cannot have subtests; call Run in each of them instead.
func Run(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(start))
		n := newNetwork()
		networks.Store(t.Name(), n)
		t.Cleanup(func() {
			networks.Delete(t.Name())
			n.close()
			time.Sleep(linger)
		})
		test(t)
	})
}

// RunWithEndlessScripts is Run for a test in which the time limit must end a function. That limit counts processor time, which a busy
// machine grants too slowly for real deadlines. A system that cannot measure it needs real time, and the test runs in that.
func RunWithEndlessScripts(t *testing.T, test func(*testing.T)) {
	if env.ThreadTime() > 0 {
		Run(t, test)
		return
	}
	t.Parallel()
	test(t)
}

// Of returns the network of a test, or nil if it runs in real time.
func Of(t testing.TB) *Network {
	entry, _ := networks.Load(t.Name())
	n, _ := entry.(*Network)
	return n
}

// Env returns the machine with a name.
func Env(t testing.TB, host string) env.Env {
	e := env.Real()
	if n := Of(t); n != nil {
		e.Net = n.Host(host)
	}
	return e
}

// Ports returns the first of count consecutive ports, which are the test's until it ends.
func Ports(t testing.TB, count int) int {
	if n := Of(t); n != nil {
		return int(ports.take(n, count))
	}
	return testport.Take(t, count)
}

// Dial connects as the client of the test that has the address.
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	switch n, err := networkOf(address); {
	case err != nil:
		return nil, err
	case n != nil:
		return n.Host(Client).Dial(ctx, network, address)
	}
	return env.Real().Net.Dial(ctx, network, address)
}

// Listen listens at a free port until the test ends.
func Listen(t testing.TB) net.Listener {
	t.Helper()
	l, err := Env(t, "server").Net.Listen(context.Background(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() }) // its user may have closed it
	return l
}

// NewUnstartedServer is httptest.NewUnstartedServer on the test's network.
func NewUnstartedServer(t testing.TB, handler http.Handler) *httptest.Server {
	return &httptest.Server{Listener: Listen(t), Config: &http.Server{Handler: handler}}
}

// NewServer is httptest.NewServer on the test's network.
func NewServer(t testing.TB, handler http.Handler) *httptest.Server {
	server := NewUnstartedServer(t, handler)
	server.Start()
	return server
}
