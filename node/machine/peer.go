package machine

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// peer is the client for another machine of this location, whose machines form a Raft group. It carries the traffic besides
// Raft's own: control requests, such as status polls, and client requests and connections that are proxied to that machine.
type peer struct {
	member    replicated.Member // without an ID, any machine at the address is accepted
	link      *link             // dials other machines
	ctx       context.Context
	close     context.CancelFunc
	control   *http.Transport
	pools     sync.Map               // protocol to dispatch.Pool
	current   atomic.Pointer[report] // its latest status; nil while it does not answer
	lastKnown atomic.Pointer[report] // nil if it has never answered
	// goingAway is set once the peer refuses forwarded requests until it restarts. Each further attempt would waste a TLS handshake.
	goingAway atomic.Bool

	mu            waitlock.Mutex
	streamsCtx    context.Context // the lifetime of the current connections
	cancelStreams context.CancelFunc

	commandsLock chan struct{} // guards the following fields
	commands     *commandConn
	dialErr      error
	dialledAt    time.Duration
}

func newPeer(ctx context.Context, l *link, member replicated.Member) *peer {
	p := &peer{member: member, link: l, commandsLock: make(chan struct{}, 1)}
	p.ctx, p.close = context.WithCancel(ctx)
	p.streamsCtx, p.cancelStreams = context.WithCancel(p.ctx)
	p.control = &http.Transport{
		DialContext:         func(ctx context.Context, _, _ string) (net.Conn, error) { return p.dialConn(ctx, controlStream) },
		MaxIdleConnsPerHost: 16, // several loops poll at the same moment, and each new connection costs a handshake
	}
	return p
}

// disconnect ends all connections, so that nobody waits for a machine that hangs.
func (p *peer) disconnect() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cancelStreams()
	p.streamsCtx, p.cancelStreams = context.WithCancel(p.ctx)
}

// stream is a connection to a peer.
type stream struct {
	*tls.Conn
	lifetime context.Context
	release  func() bool
}

// Close implements net.Conn.
func (s *stream) Close() error {
	s.release()
	return s.Conn.Close()
}

// dial opens a connection that disconnect can end. h is its first message, which tells the peer what the connection is for.
func (p *peer) dial(ctx context.Context, h hello) (*stream, error) {
	p.mu.Lock()
	lifetime := p.streamsCtx
	p.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(lifetime, cancel)()
	conn, err := p.link.dial(ctx, p.member, h)
	if err != nil {
		return nil, err
	}
	return &stream{conn, lifetime, context.AfterFunc(lifetime, func() { _ = conn.NetConn().Close() })}, nil
}

func (p *peer) dialConn(ctx context.Context, kind streamKind) (net.Conn, error) {
	s, err := p.dial(ctx, hello{Kind: kind})
	if err != nil {
		return nil, err
	}
	return s, nil
}

// proxyConn serves a client through this peer. It returns false, with the connection untouched, if the peer is nil or unreachable.
func (p *peer) proxyConn(ctx context.Context, kind streamKind, client net.Conn) bool {
	if p == nil {
		return false
	}
	s, err := p.dial(ctx, helloFor(kind, client))
	if err == nil {
		splice(client, s)
	}
	return err == nil
}

// sendControl sends a control request (control.go) and returns the body of the reply.
func (p *peer) sendControl(ctx context.Context, path string, request any) (io.ReadCloser, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	hr, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://machine"+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	reply, err := p.control.RoundTrip(hr)
	if err != nil {
		return nil, err
	}
	if reply.StatusCode == http.StatusOK {
		return reply.Body, nil
	}
	text, err := io.ReadAll(reply.Body)
	refusal := errors.New(strings.TrimSpace(string(text)))
	if reply.StatusCode == http.StatusConflict {
		refusal = Refusal(refusal.Error())
	}
	return nil, errors.Join(refusal, err, reply.Body.Close())
}

const (
	callTimeout = 10 * time.Second
	pollTimeout = 2 * time.Second
)

// call sends a control request, and returns the status report with which the peer answers.
func (p *peer) call(ctx context.Context, path string, request any) (*report, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	body, err := p.sendControl(ctx, path, request)
	if err != nil {
		return nil, err
	}
	r := new(report)
	data, err := io.ReadAll(body)
	if err := errors.Join(err, body.Close(), json.Unmarshal(data, r)); err != nil {
		return nil, err
	}
	if err := p.link.checkLevel(p.member.Address, r.Level); err != nil {
		return nil, err
	}
	return r, nil
}

// poll asks for a report. It returns nil if there is no answer.
func (p *peer) poll(ctx context.Context) *report { return p.pollWithin(ctx, pollTimeout) }

func (p *peer) pollWithin(ctx context.Context, timeout time.Duration) *report {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r, _ := p.call(limited, reportPath, nil)
	if r != nil {
		p.lastKnown.Store(r)
	}
	if r != nil && !r.Stopping {
		p.goingAway.Store(false)
	}
	if r != nil || ctx.Err() == nil {
		p.current.Store(r)
	}
	return r
}
