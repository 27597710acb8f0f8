package testnet

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// bufferBytes is how much may have arrived unread before a writer waits, as at a socket. Data on its way does not count: a writer
// often holds a mutex, and virtual time stands still while another goroutine waits for one.
const bufferBytes = 1 << 20

// A connection that carries more than stormWrites at one instant slows down by stormDelay. Two servers that keep each other busy until
// something happens later would otherwise stop the clock.
const (
	stormWrites = 2000
	stormDelay  = time.Millisecond
)

// pipe is one direction of a connection.
type pipe struct {
	mu                          sync.Mutex
	changed                     chan struct{} // closed at the next change; nil while nobody waits
	segments                    []segment
	bytes                       int
	readDeadline, writeDeadline time.Time
	readerClosed, writerClosed  bool
	broken                      bool
	instant                     time.Time // of the last write
	writes                      int       // at that instant
}

type segment struct {
	data    []byte
	arrival time.Time
}

func (p *pipe) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	p.notify()
}

func (p *pipe) notify() {
	if p.changed != nil {
		close(p.changed)
		p.changed = nil
	}
}

func (p *pipe) reset() { p.update(func() { p.broken, p.segments = true, nil }) }

// wait releases the lock until the next change, or until a time unless that is zero.
func (p *pipe) wait(until time.Time) {
	if p.changed == nil {
		p.changed = make(chan struct{})
	}
	changed := p.changed
	p.mu.Unlock()
	defer p.mu.Lock()
	if until.IsZero() {
		<-changed
		return
	}
	timer := time.NewTimer(time.Until(until))
	defer timer.Stop()
	select {
	case <-changed:
	case <-timer.C:
	}
}

func hasPassed(t time.Time) bool { return !t.IsZero() && !t.After(time.Now()) }

func (p *pipe) read(into []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		until := p.readDeadline
		switch {
		case p.readerClosed:
			return 0, net.ErrClosed
		case p.broken:
			return 0, os.NewSyscallError("read", syscall.ECONNRESET)
		case hasPassed(until):
			return 0, os.ErrDeadlineExceeded
		case len(p.segments) == 0 && p.writerClosed:
			return 0, io.EOF
		case len(p.segments) == 0:
		case hasPassed(p.segments[0].arrival):
			return p.take(into), nil
		case until.IsZero() || p.segments[0].arrival.Before(until):
			until = p.segments[0].arrival
		}
		p.wait(until)
	}
}

func (p *pipe) take(into []byte) (n int) {
	for n < len(into) && len(p.segments) > 0 && hasPassed(p.segments[0].arrival) {
		first := &p.segments[0]
		copied := copy(into[n:], first.data)
		if n, first.data = n+copied, first.data[copied:]; len(first.data) == 0 {
			p.segments[0], p.segments = segment{}, p.segments[1:]
		}
	}
	p.bytes -= n
	p.notify()
	return n
}

func (p *pipe) isFull() bool {
	if p.bytes < bufferBytes {
		return false
	}
	arrived := 0
	for _, s := range p.segments {
		if arrived >= bufferBytes || !hasPassed(s.arrival) {
			break
		}
		arrived += len(s.data)
	}
	return arrived >= bufferBytes
}

func (p *pipe) write(data []byte, delay time.Duration) (n int, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now := time.Now(); !now.Equal(p.instant) {
		p.instant, p.writes = now, 0
	}
	if p.writes++; p.writes > stormWrites {
		delay += stormDelay
	}
	for {
		switch {
		case p.writerClosed:
			return n, net.ErrClosed
		case p.broken || p.readerClosed:
			return n, os.NewSyscallError("write", syscall.EPIPE)
		case hasPassed(p.writeDeadline):
			return n, os.ErrDeadlineExceeded
		case n == len(data):
			return n, nil
		case p.isFull():
			p.wait(p.writeDeadline)
			continue
		}
		part := bytes.Clone(data[n:min(len(data), n+bufferBytes)])
		p.segments, p.bytes, n = append(p.segments, segment{part, time.Now().Add(delay)}), p.bytes+len(part), n+len(part)
		p.notify()
	}
}

// conn is one end of a connection.
type conn struct {
	network       *Network
	host, peer    string
	local, remote net.Addr
	in, out       *pipe
}

func (c *conn) wrap(op string, err error) error {
	if err == nil || err == io.EOF {
		return err
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.local, Addr: c.remote, Err: err}
}

func (c *conn) Read(into []byte) (int, error) {
	n, err := c.in.read(into)
	return n, c.wrap("read", err)
}

func (c *conn) Write(data []byte) (int, error) {
	if c.network.drops(c.host, c.peer) {
		_, err := c.out.write(nil, 0)
		return len(data), c.wrap("write", err)
	}
	n, err := c.out.write(data, c.network.delay(c.host, c.peer))
	return n, c.wrap("write", err)
}

// CloseWrite ends the data to the peer, as that of a TCP connection does.
func (c *conn) CloseWrite() error {
	c.out.update(func() { c.out.writerClosed = true })
	return nil
}

func (c *conn) Close() error {
	c.in.update(func() { c.in.readerClosed, c.in.segments = true, nil })
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	delete(c.network.conns, c)
	return c.CloseWrite()
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }

func (c *conn) SetDeadline(t time.Time) error {
	c.in.update(func() { c.in.readDeadline = t })
	return c.SetWriteDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.in.update(func() { c.in.readDeadline = t })
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.out.update(func() { c.out.writeDeadline = t })
	return nil
}
