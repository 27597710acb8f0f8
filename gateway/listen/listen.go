// Package listen accepts the connections of clients. It limits their number, terminates TLS, and detects the protocol by the
// first byte, so that HTTP, HTTPS and MQTT share one port.
//
// Detection happens in the first Read of a connection and not in Accept, so a client that sends nothing delays no other.
package listen

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/rawsocket"
)

// Config describes a Port.
type Config struct {
	Connections     int         // the limit of open connections
	TLS             *tls.Config // nil serves plain connections only
	AskCertificates bool        // TLS clients that do not announce HTTP are asked for a certificate
	TLSOnly         bool        // plain connections are closed
	// NoStallTimeout is for listeners of TLS connections, which do not survive the write deadlines that detect a stall.
	NoStallTimeout bool
	Clock          env.Clock  // the real one, because it sets deadlines of sockets
	Protocols      []Protocol // the caller of Accept serves every connection that none of these takes
}

// Protocol is a gateway that takes whole connections.
type Protocol struct {
	// Name identifies the protocol in TLS (ALPN), and between the machines of a location.
	Name string
	// Detect recognises the first byte of a client, after TLS decryption. The first protocol that does so gets the connection.
	Detect func(first byte) bool
	// ServeConn gets the connection from its first byte and without a deadline, so it must bound the wait for a silent client. The
	// connection is closed when it returns. A shutdown first fails its reads, so that a running command is still answered. Then it ends
	// the context and closes the connection.
	ServeConn func(context.Context, net.Conn)
	// NoDrain skips that first step, for a protocol that takes a failed read for the failure of its client.
	NoDrain bool
}

// Port holds the connections of any number of listeners under one limit.
type Port struct {
	cfg   Config
	slots chan struct{}
	open  context.Context // ends with CloseUnused
	stop  context.CancelFunc

	reading     context.Context // ends with Drain
	stopReading context.CancelFunc
	serving     sync.WaitGroup // the connections that Drain waits for; it grows only under mu
	prober      prober
	buffers     sync.Pool // of *[]byte, for AddHeaderLines

	mu     sync.Mutex
	unused map[*conn]struct{} // connections that MarkUsed has not seen
}

// New makes a port.
func New(cfg Config) *Port {
	if cfg.TLS != nil && cfg.AskCertificates {
		cfg.TLS = requestClientCertificates(cfg.TLS)
	}
	p := &Port{cfg: cfg, slots: make(chan struct{}, cfg.Connections), unused: map[*conn]struct{}{}}
	p.open, p.stop = context.WithCancel(context.Background())
	p.reading, p.stopReading = context.WithCancel(context.Background())
	return p
}

// Listener wraps a listener. Its connections read and write decrypted bytes.
func (p *Port) Listener(l net.Listener) net.Listener {
	closed := make(chan struct{})
	return &listener{Listener: l, port: p, closed: closed, markClosed: sync.OnceFunc(func() { close(closed) })}
}

// Dedicate makes one of a port's Protocols take all connections of a listener, whatever their first byte is.
func Dedicate(l net.Listener, protocol string) net.Listener { return dedicated{l, protocol} }

type dedicated struct {
	net.Listener
	protocol string
}

// SlotsInUse counts the open connections and the calls of Accept that wait for one.
func (p *Port) SlotsInUse() int { return len(p.slots) }

// MarkUsed records that a connection has carried a request, so that CloseUnused leaves it open.
func (p *Port) MarkUsed(c net.Conn) {
	wrapped, ok := c.(*conn)
	if !ok || wrapped.used.Load() {
		return
	}
	wrapped.used.Store(true)
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.unused, wrapped)
}

// CloseUnused closes the connections that have carried no request, those of the Protocols, and all that are accepted later. Without it,
// the shutdown of an HTTP server waits for them.
func (p *Port) CloseUnused() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stop()
	for c := range p.unused {
		_ = c.Conn.Close() // its reader fails and then frees the slot
	}
}

func (p *Port) register(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open.Err() != nil {
		_ = c.Conn.Close()
		return
	}
	p.unused[c] = struct{}{}
}

type listener struct {
	net.Listener
	port       *Port
	closed     <-chan struct{}
	markClosed func()
}

// Close also ends an Accept that waits for a slot.
func (l *listener) Close() error {
	l.markClosed()
	return l.Listener.Close()
}

// Accept waits for a free slot and then for the next connection.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case l.port.slots <- struct{}{}:
	case <-l.closed:
		return nil, net.ErrClosed
	}
	raw, err := l.Listener.Accept()
	if err != nil {
		<-l.port.slots
		return nil, err
	}
	if !l.port.cfg.NoStallTimeout {
		raw = &stallConn{Conn: newLazyConn(rawsocket.Wrap(raw)), clock: l.port.cfg.Clock}
	}
	c := newConn(raw, l.port)
	if d, ok := l.Listener.(dedicated); ok {
		c.protocol = d.protocol
	}
	l.port.register(c)
	return c, nil
}

// conn is a connection that uses TLS if its first byte starts a handshake.
type conn struct {
	net.Conn   // always the raw connection
	port       *Port
	protocol   string // of a dedicated listener
	detectOnce sync.Once
	detectErr  error // returned by every Read
	tls        atomic.Pointer[tls.Conn]
	closeOnce  sync.Once
	used       atomic.Bool // lets MarkUsed skip the port's lock after the first request
	reset      atomic.Bool // Close must not announce an orderly end of TLS
	probe      probe

	headerLines atomic.Pointer[[]byte] // see AddHeaderLines
}

func newConn(raw net.Conn, port *Port) *conn {
	return &conn{Conn: raw, port: port, probe: probe{reading: make(chan struct{}, 1)}}
}

const tlsHandshakeRecord = 0x16

var errTLSRequired = errors.New("plain HTTP is not served here, use https")

func (c *conn) readDecrypted(b []byte) (int, error) {
	n := 0
	c.detectOnce.Do(func() { n, c.detectErr = c.detect(b) })
	switch t := c.tls.Load(); {
	case c.detectErr != nil:
		return 0, c.detectErr
	case n > 0:
		return n, nil
	case t != nil:
		return t.Read(b)
	}
	return c.Conn.Read(b)
}

// Write sends to the client, encrypted if necessary.
func (c *conn) Write(b []byte) (int, error) {
	if buffer := c.headerLines.Swap(nil); buffer != nil {
		return c.writeWithLines(b, buffer)
	}
	return c.writeEncrypted(b)
}

func (c *conn) writeEncrypted(b []byte) (int, error) {
	if t := c.tls.Load(); t != nil {
		return t.Write(b)
	}
	return c.Conn.Write(b)
}

// detect does the first read. If one of the port's protocols takes the connection, detect serves it to its end and returns io.EOF.
func (c *conn) detect(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil {
		return 0, err
	}
	cfg, plain := &c.port.cfg, c.Conn
	if b[0] == tlsHandshakeRecord && cfg.TLS != nil {
		t := tls.Server(newPrefixConn(c.Conn, b[:n]), cfg.TLS)
		c.tls.Store(t)
		if n, err = t.Read(b); err != nil {
			return 0, err
		}
		plain = t
	} else if cfg.TLSOnly {
		return 0, errTLSRequired
	}
	for _, p := range cfg.Protocols {
		if n > 0 && (c.protocol == "" && p.Detect(b[0]) || c.protocol != "" && c.protocol == p.Name) {
			_ = plain.SetReadDeadline(time.Time{}) // the caller of Read has set one for its own protocol
			c.port.serve(p, newPrefixConn(plain, b[:n]))
			return 0, io.EOF
		}
	}
	return n, nil
}

// Close closes the connection and frees its slot.
func (c *conn) Close() error {
	defer c.closeOnce.Do(func() {
		c.probe.reportDeparture()
		c.port.MarkUsed(c)
		<-c.port.slots
	})
	if t := c.tls.Load(); t != nil && !c.reset.Load() {
		return t.Close()
	}
	return c.Conn.Close()
}

// prefixConn returns bytes that were already read, and then the rest of the connection.
type prefixConn struct {
	net.Conn
	prefix  []byte
	reading context.Context // unless nil, reads fail once it has ended, whatever deadline is set later
}

func newPrefixConn(c net.Conn, read []byte) *prefixConn {
	return &prefixConn{Conn: c, prefix: append([]byte(nil), read...)}
}

func (c *prefixConn) Read(b []byte) (int, error) {
	if c.reading != nil && c.reading.Err() != nil {
		return 0, net.ErrClosed
	}
	if len(c.prefix) > 0 {
		n := copy(b, c.prefix)
		c.prefix = c.prefix[n:]
		return n, nil
	}
	return c.Conn.Read(b)
}
