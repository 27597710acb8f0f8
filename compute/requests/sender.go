package requests

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

const (
	requestTimeout = 30 * time.Second
	maxHeaderBytes = 64 << 10

	// If a request names no destination for its response (Request.Reply), or failed temporarily, the response body is drained within these
	// limits: for error messages, and so that the connection can be reused.
	maxDrainBytes = 64 << 10
	drainTimeout  = time.Second
)

// Sender sends the outgoing HTTP requests of users' functions and pipelines, and guards against server-side request forgery.
type Sender struct {
	networks []netip.Prefix
	proxy    *Proxy // nil for none
	clock    env.Clock

	// Both are transports and not clients, because a client fails on a redirect whose Location it cannot parse.
	guarded   *http.Transport // connects to allowed addresses only, directly or through a tunnel
	forwarded *http.Transport // passes the host to the proxy; nil without one

	interceptor http.RoundTripper // nil outside the tests of applications
}

// NewSender returns a Sender that reaches only public addresses and the allowlist networks, as Allowed decides. proxy may be nil.
func NewSender(networks []netip.Prefix, proxy *Proxy, e env.Env) *Sender {
	s := &Sender{networks: networks, proxy: proxy, clock: e.Clock}
	s.guarded = newTransport(env.NetTo(e.Net, s.allowed).Dial)
	if proxy != nil {
		s.guarded.DialContext = s.dialTunnel
		s.forwarded = newTransport(env.Real().Net.Dial)
		s.forwarded.Proxy = http.ProxyURL(proxy.url)
	}
	return s
}

func newTransport(dial func(ctx context.Context, network, address string) (net.Conn, error)) *http.Transport {
	return &http.Transport{DialContext: dial, ForceAttemptHTTP2: true, MaxIdleConnsPerHost: 4, IdleConnTimeout: requestTimeout, TLSHandshakeTimeout: requestTimeout,
		MaxResponseHeaderBytes: maxHeaderBytes}
}

func (s *Sender) allowed(to netip.Addr) bool { return Allowed(to, s.networks) }

// Intercept gives all HTTP requests to the transport that wrap returns. Call it before the first request.
func (s *Sender) Intercept(wrap func(direct http.RoundTripper) http.RoundTripper) {
	s.interceptor = wrap(s.guarded)
}

// Close closes idle connections.
func (s *Sender) Close() {
	s.guarded.CloseIdleConnections()
	if s.forwarded != nil {
		s.forwarded.CloseIdleConnections()
	}
}

// Send sends a request with key as its Idempotency-Key, and returns the response. Its errors quote no path and no query.
func (s *Sender) Send(ctx context.Context, r *Request, key string) (Answer, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, requestTimeout, fmt.Errorf("no answer within %s", requestTimeout))
	defer cancel()
	q, err := http.NewRequestWithContext(ctx, r.Method, escapeURL(r.URL), bytes.NewReader(r.Body))
	if err != nil {
		return Answer{}, errors.New("the method or the address of the request is malformed")
	}
	for _, h := range r.Headers {
		q.Header.Set(h.Name, h.Value.Str())
	}
	q.Header.Set(KeyHeader, key)
	response, err := s.roundTrip(q)
	if errors.Is(err, ErrPermanent) {
		return Answer{}, err
	}
	if errors.Is(err, env.ErrNotAllowed) {
		return Answer{}, explainRefusal(err)
	}
	if err != nil {
		return Answer{}, fmt.Errorf("%w: %w", ErrRetryable, err)
	}
	defer func() { _ = response.Body.Close() }()
	a := Answer{Status: response.StatusCode, RetryAfter: RetryAfter(response.Header, s.clock.WallMs())}
	switch a.Status / 100 {
	case 1: // after 101 the body is the connection itself, which no timeout ends
		return a, fmt.Errorf("%w: the receiver switches to another protocol", ErrPermanent)
	case 3:
		a.Location = strings.ToValidUTF8(response.Header.Get("Location"), "\uFFFD")
	}
	if err := a.temporaryError(); err != nil || r.Reply == "" {
		a.Body = drainBody(ctx, cancel, response.Body)
		return a, err
	}
	a.Body, err = io.ReadAll(io.LimitReader(response.Body, MaxBodyBytes+1))
	switch {
	case err != nil:
		return a, fmt.Errorf("%w: reading the answer: %w", ErrRetryable, err)
	case len(a.Body) > MaxBodyBytes:
		return a, fmt.Errorf("%w: the answer has more than %d bytes: ask for less, or leave out reply", ErrPermanent, MaxBodyBytes)
	}
	return a, nil
}

// drainBody returns the beginning of a body. It calls abort if that takes long, and ignores errors, because the status alone is the outcome.
func drainBody(ctx context.Context, abort func(), body io.Reader) []byte {
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, abort)()
	data, _ := io.ReadAll(io.LimitReader(body, maxDrainBytes))
	return data
}

// roundTrip chooses the transport. The proxy gets the URL's host only if it is an IP address, or if the operator trusts the proxy to resolve names.
func (s *Sender) roundTrip(q *http.Request) (*http.Response, error) {
	if s.interceptor != nil {
		return s.interceptor.RoundTrip(q)
	}
	host := q.URL.Hostname()
	if _, err := netip.ParseAddr(host); s.proxy == nil || err != nil && !s.proxy.byName {
		return s.guarded.RoundTrip(q)
	}
	if err := s.checkName(q.Context(), host); err != nil {
		return nil, err
	}
	if _, given := q.Header["Proxy-Authorization"]; given && q.URL.Scheme == "http" {
		return nil, fmt.Errorf("%w: its header Proxy-Authorization would go to the proxy of the location: leave it out, or use https", ErrPermanent)
	}
	response, err := s.forwarded.RoundTrip(q)
	if err == nil && response.StatusCode == http.StatusProxyAuthRequired {
		_ = response.Body.Close() // the status is the error
		return nil, proxyError(response.StatusCode)
	}
	return response, err
}

// checkName refuses a host name unless all its addresses are allowed, because the proxy may choose any of them.
func (s *Sender) checkName(ctx context.Context, host string) error {
	addresses, err := env.Lookup(ctx, host)
	if i := slices.IndexFunc(addresses, func(to netip.Addr) bool { return !s.allowed(to) }); i >= 0 {
		return fmt.Errorf("%w: %s", env.ErrNotAllowed, addresses[i].Unmap())
	}
	return err
}

// explainRefusal says how to allow an address, if that is the cause of an error.
func explainRefusal(err error) error {
	if errors.Is(err, env.ErrNotAllowed) {
		return fmt.Errorf("%w: it is not public, and not in functions.networks of the configuration", err)
	}
	return err
}

// Dial opens a TCP connection with the same address checks and proxy as Send. It is for other protocols in which the client speaks first.
func (s *Sender) Dial(ctx context.Context, address string) (net.Conn, error) {
	if s.proxy == nil || !s.proxy.byName {
		conn, err := s.guarded.DialContext(ctx, "tcp", address)
		return conn, explainRefusal(err)
	}
	host, _, err := net.SplitHostPort(address)
	if err == nil {
		err = s.checkName(ctx, host)
	}
	if err != nil {
		return nil, explainRefusal(err)
	}
	return s.proxy.connect(ctx, address)
}

// dialTunnel resolves a destination, and opens a tunnel to the first of its allowed addresses that the proxy reaches.
func (s *Sender) dialTunnel(ctx context.Context, _, destination string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout) // a transport lets a dial outlive its request
	defer cancel()
	host, port, err := net.SplitHostPort(destination)
	if err != nil {
		return nil, err
	}
	addresses, err := env.Lookup(ctx, host)
	if err != nil {
		return nil, err
	}
	err = fmt.Errorf("%w: %s", env.ErrNotAllowed, destination)
	for _, to := range addresses {
		if !s.allowed(to) {
			continue
		}
		var conn net.Conn
		if conn, err = s.proxy.connect(ctx, net.JoinHostPort(to.Unmap().String(), port)); err == nil {
			return conn, nil
		}
	}
	return nil, err
}
