package listen

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// While a handler runs, net/http probes for the departure of the client: it clears the read deadline, and reads one byte on another
// goroutine. Ending that read costs a system call and two switches of goroutines, although most handlers finish soon. So the read returns
// at once, without a byte. The port makes its own if the handler takes long, and ends the context of the connection if that fails.

// probeInterval is how often a port looks for slow handlers. A departure is noticed within two of them.
const probeInterval = 25 * time.Millisecond

// The states of a probe.
const (
	probeUnwanted int32 = iota
	probeWanted
	probeDue // it has been wanted since the last interval
)

// probe is what a connection needs to notice the departure of its client.
type probe struct {
	cancel   context.CancelFunc // ends the context of WithConn; nil without one
	expected atomic.Bool        // nothing was read since the deadline was cleared
	state    atomic.Int32
	listed   atomic.Bool // in the port's prober
	hijacked atomic.Bool

	reading chan struct{} // has an element during every read; unlike a mutex, it lets virtual time pass in tests
	ahead   []byte        // what a probe has read
}

type connKey struct{}

// WithConn returns the context for the requests of a connection, which ends when the client has gone. The server must also call
// MarkHijacked and EndRequest.
func WithConn(ctx context.Context, c net.Conn) context.Context {
	if accepted, ok := c.(*conn); ok {
		ctx, accepted.probe.cancel = context.WithCancel(ctx)
	}
	return context.WithValue(ctx, connKey{}, c)
}

// ConnOf returns the connection of a request, or nil.
func ConnOf(ctx context.Context) net.Conn {
	c, _ := ctx.Value(connKey{}).(net.Conn)
	return c
}

// MarkHijacked lets the context of a connection last until EndRequest, because a WebSocket's handler still has work when it is closed.
func MarkHijacked(c net.Conn) {
	if accepted, ok := c.(*conn); ok {
		accepted.probe.hijacked.Store(true)
		accepted.probe.state.Store(probeUnwanted)
	}
}

// EndRequest frees the context of a connection that the request has hijacked.
func EndRequest(ctx context.Context) {
	if c, ok := ConnOf(ctx).(*conn); ok && c.probe.hijacked.Load() {
		c.probe.cancel()
	}
}

func (p *probe) isEnabled() bool { return p.cancel != nil && !p.hijacked.Load() }

func (p *probe) reportDeparture() {
	if p.isEnabled() {
		p.cancel()
	}
}

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error {
	c.probe.expected.Store(t.IsZero())
	return c.Conn.SetReadDeadline(t)
}

// Read returns what the client sent, decrypted if necessary.
func (c *conn) Read(b []byte) (int, error) {
	p := &c.probe
	if len(b) == 0 {
		return 0, nil
	}
	if p.expected.Swap(false) && len(b) == 1 && p.isEnabled() {
		p.state.Store(probeWanted)
		c.port.prober.add(c)
		return 0, nil
	}
	p.state.Store(probeUnwanted)
	p.reading <- struct{}{} // a probe in progress ends with the next byte or the deadline
	defer func() { <-p.reading }()
	if n := copy(b, p.ahead); n > 0 {
		p.ahead = nil
		return n, nil
	}
	return c.readDecrypted(b)
}

// readAhead waits for the next byte of the client, unless another read does.
func (c *conn) readAhead() {
	p := &c.probe
	select {
	case p.reading <- struct{}{}:
	default:
		return
	}
	defer func() { <-p.reading }()
	if len(p.ahead) > 0 {
		return
	}
	next := make([]byte, 1)
	n, err := c.readDecrypted(next)
	p.ahead = next[:n]
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		p.reportDeparture()
	}
}

// prober starts the probes of a port. Its goroutine runs while it has connections.
type prober struct {
	mu    sync.Mutex
	conns []*conn
}

func (p *prober) add(c *conn) {
	if c.probe.listed.Swap(true) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conns = append(p.conns, c)
	if len(p.conns) == 1 {
		go p.run(c.port.open)
	}
}

func (p *prober) run(open context.Context) {
	clock := env.RealClock()
	for running := true; running; {
		_ = env.Sleep(open, clock, probeInterval) // during a shutdown the probes start at once
		p.mu.Lock()
		p.conns = slices.DeleteFunc(p.conns, (*conn).advanceProbe)
		running = len(p.conns) > 0
		p.mu.Unlock()
	}
}

// advanceProbe runs once in each interval, and reports whether the prober may forget the connection.
func (c *conn) advanceProbe() (forget bool) {
	p := &c.probe
	p.listed.Store(false) // first, so that a request which begins now adds the connection again
	if p.state.CompareAndSwap(probeWanted, probeDue) {
		return p.listed.Swap(true)
	}
	if p.state.CompareAndSwap(probeDue, probeUnwanted) {
		go c.readAhead()
	}
	return true
}
