package testnet

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// firstClientPort is where the ports of the dialling ends begin.
const firstClientPort = 32768

// Network connects the hosts of one bubble. Cuts and delays choose hosts by prefixes of their names.
type Network struct {
	mu        sync.Mutex
	dialled   int
	transport *http.Transport // carries the requests of http.DefaultTransport
	listeners map[uint16]*listener
	conns     map[*conn]struct{}
	rules     []*rule
}

// rule affects the traffic between two groups of hosts, in both directions.
type rule struct {
	a, b  string
	cut   bool
	drop  bool
	delay time.Duration
}

func (r *rule) covers(x, y string) bool {
	return matches(x, r.a) && matches(y, r.b) || matches(y, r.a) && matches(x, r.b)
}

// matches leaves the client out of the empty prefix, so that a test can ask a machine that is cut off from all others.
func matches(host, prefix string) bool {
	return strings.HasPrefix(host, prefix) && (prefix != "" || host != Client)
}

func newNetwork() *Network {
	n := &Network{listeners: map[uint16]*listener{}, conns: map[*conn]struct{}{}}
	n.transport = &http.Transport{DialContext: n.Host(Client).Dial, MaxIdleConnsPerHost: 64}
	n.Delay(Client, "", clientDelay)
	return n
}

// Address returns an address that nobody else gets.
func (n *Network) Address() string { return loopback(ports.take(n, 1)).String() }

func loopback(port uint16) *net.TCPAddr {
	return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: int(port)}
}

// Cut breaks the connections between the hosts with one prefix and those with another, and refuses new ones until heal.
func (n *Network) Cut(a, b string) (heal func()) {
	r := &rule{a: a, b: b, cut: true}
	heal = n.add(r)
	n.reset(func(c *conn) bool { return r.covers(c.host, c.peer) })
	return heal
}

// Delay adds d to the way of all data between the hosts with one prefix and those with another, until undo.
func (n *Network) Delay(a, b string, d time.Duration) (undo func()) {
	return n.add(&rule{a: a, b: b, delay: d})
}

func (n *Network) add(r *rule) (remove func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.rules = append(n.rules, r)
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.rules = slices.DeleteFunc(n.rules, func(other *rule) bool { return other == r })
	}
}

// HealAll ends all cuts.
func (n *Network) HealAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.rules = slices.DeleteFunc(n.rules, func(r *rule) bool { return r.cut || r.drop })
}

func (n *Network) delay(x, y string) (d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, r := range n.rules {
		if r.covers(x, y) {
			d += r.delay
		}
	}
	return d
}

func (n *Network) reset(chosen func(*conn) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		if chosen(c) {
			c.in.reset()
			c.out.reset()
		}
	}
}

// close breaks all connections, so that no idle one keeps a goroutine in the bubble.
func (n *Network) close() {
	n.Cut("", "")
	n.Cut(Client, "")
	n.transport.CloseIdleConnections()
	ports.release(n)
}

// Host is the network as one machine sees it. It implements env.Net.
type Host struct {
	network *Network
	name    string
	allowed func(netip.Addr) bool // nil for all
}

// Host returns the view of the machine with a name.
func (n *Network) Host(name string) Host { return Host{network: n, name: name} }

// To implements env.Restrictable.
func (h Host) To(allowed func(netip.Addr) bool) env.Net {
	h.allowed = allowed
	return h
}

// portOf accepts only the names and addresses of this machine, which all hosts share.
func portOf(address string) (uint16, error) {
	host, text, err := net.SplitHostPort(address)
	if err != nil {
		return 0, err
	}
	if ip, _ := netip.ParseAddr(host); host != "" && host != "localhost" && !ip.IsLoopback() && !ip.IsUnspecified() {
		return 0, os.NewSyscallError("connect", syscall.EHOSTUNREACH)
	}
	port, err := strconv.ParseUint(text, 10, 16)
	return uint16(port), err
}

// Listen takes an address, or a free one for the port 0.
func (h Host) Listen(_ context.Context, network, address string) (net.Listener, error) {
	port, err := portOf(address)
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	if err == nil && n.listeners[port] != nil {
		err = os.NewSyscallError("bind", syscall.EADDRINUSE)
	}
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: network, Err: err}
	}
	if port == 0 {
		port = ports.take(n, 1)
	}
	l := &listener{host: h, port: port, backlog: make(chan *conn, maxBacklog), closed: make(chan struct{})}
	n.listeners[port] = l
	return l, nil
}

// Dial connects at once, or is refused.
func (h Host) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	port, err := portOf(address)
	if err == nil {
		err = ctx.Err()
	}
	if err == nil && h.allowed != nil && !h.allowed(loopback(port).AddrPort().Addr().Unmap()) {
		err = fmt.Errorf("%w: %s", env.ErrNotAllowed, address)
	}
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[port]
	if l == nil || len(l.backlog) == maxBacklog || slices.ContainsFunc(n.rules, func(r *rule) bool { return r.cut && r.covers(h.name, l.host.name) }) {
		return nil, &net.OpError{Op: "dial", Net: network, Addr: loopback(port), Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	}
	n.dialled++
	there, back, from := new(pipe), new(pipe), loopback(uint16(firstClientPort+n.dialled%firstClientPort))
	client := &conn{network: n, host: h.name, peer: l.host.name, local: from, remote: loopback(port), in: back, out: there}
	server := &conn{network: n, host: l.host.name, peer: h.name, local: loopback(port), remote: from, in: there, out: back}
	n.conns[client], n.conns[server] = struct{}{}, struct{}{}
	l.backlog <- server
	return client, nil
}

// maxBacklog is how many connections may wait for Accept.
const maxBacklog = 4096

type listener struct {
	host    Host
	port    uint16
	backlog chan *conn
	closed  chan struct{}
}

func (l *listener) Addr() net.Addr { return loopback(l.port) }

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.backlog:
		return c, nil
	case <-l.closed:
		return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
	}
}

func (l *listener) Close() error {
	n := l.host.network
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners[l.port] != l {
		return net.ErrClosed
	}
	delete(n.listeners, l.port)
	close(l.closed)
	for {
		select {
		case c := <-l.backlog:
			c.in.reset()
			c.out.reset()
			delete(n.conns, c)
		default:
			return nil
		}
	}
}
