package machine

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/internal/env/rawsocket"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// The machines of a location form a Raft group, and use one port for all protocols between them. Each connection (a stream) uses TLS
// with the location's certificate. The dialler first sends a hello that names the protocol, and the reply is either empty or the reason
// for a refusal.

// streamKind identifies the protocol of a connection. tunnelKind gives further kinds, which CheckProtocols keeps apart from these.
type streamKind string

const (
	raftStream    streamKind = "raft"
	controlStream streamKind = "control" // administrative calls, such as status polls and joins
	httpStream    streamKind = "http"    // forwarded client requests
	commandStream streamKind = "command" // forwarded commands
	meshStream    streamKind = "mesh"    // a connection from another location, proxied to the leader
	// followStream carries the RPCs between a follower and the Raft leader. A version that changes them must use a new kind.
	followStream streamKind = "follow/1"
	// setStream carries the RPCs between the leaders of two replica sets.
	setStream streamKind = "set/1"
)

const (
	helloTimeout  = 3 * time.Second
	maxHelloBytes = 1 << 20
)

type hello struct {
	Kind  streamKind `json:"kind"`
	To    string     `json:"to,omitempty"`    // the expected member's ID; empty accepts any machine
	From  string     `json:"from"`            // the address of the caller
	Set   string     `json:"set,omitempty"`   // the caller's, as in About
	Level uint32     `json:"level,omitempty"` // likewise; releases up to 0.4.0 omit it
	// Client and Certificates describe the client connection that the stream proxies.
	Client       string   `json:"client,omitempty"`
	Certificates [][]byte `json:"certificates,omitempty"`
}

type certifiedConn interface{ PeerCertificates() []*x509.Certificate }

// helloFor returns the hello of a stream that proxies a client connection.
func helloFor(kind streamKind, client net.Conn) hello {
	h := hello{Kind: kind, Client: client.RemoteAddr().String()}
	if c, ok := client.(certifiedConn); ok {
		for _, certificate := range c.PeerCertificates() {
			h.Certificates = append(h.Certificates, certificate.Raw)
		}
	}
	return h
}

// proxiedConn is a stream that reports the address and certificates of the client connection that it proxies.
type proxiedConn struct {
	net.Conn
	client net.Addr
	chain  []*x509.Certificate
}

// RemoteAddr implements net.Conn.
func (c proxiedConn) RemoteAddr() net.Addr { return c.client }

// PeerCertificates returns the chain that the client has presented to the other machine.
func (c proxiedConn) PeerCertificates() []*x509.Certificate { return c.chain }

func (h *hello) wrap(conn net.Conn) (net.Conn, error) {
	if h.Client == "" {
		return conn, nil
	}
	client, err := netip.ParseAddrPort(h.Client)
	passed := proxiedConn{Conn: conn, client: net.TCPAddrFromAddrPort(client), chain: make([]*x509.Certificate, len(h.Certificates))}
	for i := 0; err == nil && i < len(passed.chain); i++ {
		passed.chain[i], err = x509.ParseCertificate(h.Certificates[i])
	}
	return passed, err
}

// link makes and accepts the connections between machines.
type link struct {
	cfg    *Config
	state  *state
	queues sync.Map // streamKind to *connQueue
	// callers gets the addresses of machines that dial an earlier Raft member with this machine's name. A machine that has lost its disk
	// learns from them that a group exists, and that it must not bootstrap a new one.
	callers chan string
	// forwarders has the addresses of the machines that have forwarded requests, as keys. A removed machine may be among them.
	forwarders sync.Map
	// levels has the feature level that the machine at each address has last reported.
	levels sync.Map
	tooOld feature.Refusals
}

func newLink(cfg *Config, s *state) *link {
	return &link{cfg: cfg, state: s, callers: make(chan string, 1), tooOld: feature.Refusals{Clock: cfg.Env.Clock, Log: cfg.Log}}
}

// listen returns the listener for a kind of stream, in place of the previous one.
func (l *link) listen(kind streamKind) net.Listener {
	q := newConnQueue(l.cfg.Listeners.Machines.Addr())
	l.queues.Store(kind, q)
	return q
}

// refuseRequests refuses new streams for forwarded requests, and returns the addresses of the machines that may still have one.
func (l *link) refuseRequests() (addresses []string) {
	l.queues.Delete(httpStream)
	l.queues.Delete(commandStream)
	for address := range l.forwarders.Range {
		addresses = append(addresses, address.(string))
	}
	return addresses
}

func (l *link) dial(ctx context.Context, to replicated.Member, h hello) (*tls.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, helloTimeout)
	defer cancel()
	if h.Kind != controlStream { // peer.call checks the reply to a control request
		if err := l.checkAt(ctx, to.Address); err != nil {
			return nil, err
		}
	}
	raw, err := l.cfg.Env.Net.Dial(ctx, "tcp", to.Address)
	if err != nil {
		return nil, err
	}
	conn, err := l.cfg.Identity.SecureSibling(ctx, rawsocket.Wrap(raw), true)
	if err != nil {
		return nil, err
	}
	inTime := context.AfterFunc(ctx, func() { _ = raw.Close() })
	var refusal string
	h.To, h.From, h.Set, h.Level = to.ID, l.cfg.Address, l.cfg.About.Set, l.cfg.About.Level
	if err = writeMessage(conn, h); err == nil {
		err = readMessage(conn, &refusal)
	}
	switch {
	case !inTime():
		err = ctx.Err()
	case err == nil && refusal == "":
		return conn, nil
	case err == nil:
		err = errors.New(refusal)
	}
	_ = raw.Close()
	return nil, fmt.Errorf("machine at %s: %w", to.Address, err)
}

func (l *link) accept(ctx context.Context, raw net.Conn) {
	greeting, cancel := context.WithTimeout(ctx, helloTimeout)
	defer cancel()
	inTime := context.AfterFunc(greeting, func() { _ = raw.Close() })
	conn, queue, err := l.handshake(greeting, raw)
	if err != nil {
		l.cfg.Log.Debug("a connection to the port for machines was refused", "from", raw.RemoteAddr().String(), "error", err)
	}
	if !inTime() || err != nil || !queue.offer(ctx, conn) {
		_ = raw.Close()
	}
}

func (l *link) handshake(ctx context.Context, raw net.Conn) (net.Conn, *connQueue, error) {
	secured, err := l.cfg.Identity.SecureSibling(ctx, rawsocket.Wrap(raw), false)
	if err != nil {
		return nil, nil, err
	}
	var h hello
	if err := readMessage(secured, &h); err != nil {
		return nil, nil, err
	}
	if err := l.checkCaller(ctx, &h); err != nil {
		return nil, nil, errors.Join(err, writeMessage(secured, err.Error()))
	}
	conn, err := h.wrap(secured)
	if h.Kind == httpStream || h.Kind == commandStream {
		l.forwarders.Store(h.From, nil) // before the lookup, so that refuseRequests misses no accepted stream
	}
	queue, served := l.queues.Load(h.Kind)
	switch {
	case h.To != "" && h.To != l.state.load().self.ID:
		l.noteCaller(&h)
		err = fmt.Errorf("it is not member %s, or has lost that member's data", h.To)
	case !served:
		err = fmt.Errorf("it is not accepting %s streams", h.Kind)
	}
	if err != nil {
		return nil, nil, errors.Join(err, writeMessage(secured, err.Error()))
	}
	return conn, queue.(*connQueue), writeMessage(secured, "")
}

func (l *link) noteCaller(h *hello) {
	if nameOf(h.To) != l.cfg.Name || h.Set != l.cfg.About.Set { // other sets poll this machine too, but have no Raft group for it
		return
	}
	select {
	case l.callers <- h.From:
	default:
	}
}

// writeMessage sends length-prefixed JSON, so that the reader consumes nothing beyond the message.
func writeMessage(to io.Writer, message any) error {
	data, err := json.Marshal(message)
	if err == nil {
		_, err = to.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(data))), data...))
	}
	return err
}

func readMessage(from io.Reader, message any) error {
	var length uint32
	if err := binary.Read(from, binary.BigEndian, &length); err != nil {
		return err
	}
	data, err := io.ReadAll(io.LimitReader(from, int64(min(length, maxHelloBytes))))
	if err != nil {
		return err
	}
	return json.Unmarshal(data, message)
}
