package peer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/gateway/listen"
	"github.com/selvedge-db/selvedge/internal/env"
)

const (
	// HeaderTimeout is how long a server waits for the first request of a connection.
	HeaderTimeout = 10 * time.Second
	// BodyTimeout is how long a body may stay unread. No request waits longer before it reads.
	BodyTimeout = 6 * time.Minute
)

// Proxy is a reverse proxy to another machine of the same location. A client may connect to any machine, which forwards the requests
// that it cannot answer itself, including WebSockets and those with streamed replies.
type Proxy struct {
	transport *rotatingTransport
	clock     env.Clock
	buffers   copyBuffers
}

// NewProxy makes a proxy to the machine that dial reaches.
func NewProxy(dial func(context.Context) (net.Conn, error)) *Proxy {
	return &Proxy{clock: env.RealClock(), transport: &rotatingTransport{inFlight: new(sync.WaitGroup), pool: &http.Transport{
		DialContext:        func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
		DisableCompression: true, MaxIdleConnsPerHost: 1024, ExpectContinueTimeout: time.Second,
		// The other end closes an unused connection after HeaderTimeout, which could race with a new request.
		IdleConnTimeout: HeaderTimeout / 2}}}
}

// RetireConnections makes later requests use new connections, and waits until each earlier request has failed or its reply has begun.
// The other end can then close its idle connections without breaking a request that is on its way.
func (p *Proxy) RetireConnections() { p.transport.rotate() }

// rotatingTransport is an HTTP transport whose pool of connections can be replaced.
type rotatingTransport struct {
	mu       sync.Mutex
	pool     *http.Transport
	inFlight *sync.WaitGroup // the round trips that use pool
}

// RoundTrip implements http.RoundTripper.
func (t *rotatingTransport) RoundTrip(hr *http.Request) (*http.Response, error) {
	t.mu.Lock()
	pool, inFlight := t.pool, t.inFlight
	inFlight.Add(1)
	t.mu.Unlock()
	defer inFlight.Done()
	return pool.RoundTrip(hr)
}

func (t *rotatingTransport) rotate() {
	t.mu.Lock()
	pool, inFlight := t.pool, t.inFlight
	t.pool, t.inFlight = pool.Clone(), new(sync.WaitGroup)
	t.mu.Unlock()
	inFlight.Wait()
	pool.CloseIdleConnections()
}

// Patience bounds the wait for a reply to begin. It restarts with each read of the request's body.
type Patience struct {
	Timeout    time.Duration // 0 for no limit
	WhileAlive bool          // it also restarts whenever the peer answers a probe
}

// Forward sends a request with additional headers, and copies the reply. After an error no reply has been written.
// Errors are those of a dispatch.Forward.
func (p *Proxy) Forward(w http.ResponseWriter, hr *http.Request, additional http.Header, patience Patience) (err error) {
	var connected atomic.Bool
	var unframed net.Conn // set for an HTTP/1.0 reply without a length, where only a TCP reset can signal truncation
	control := http.NewResponseController(w)
	body := &proxiedBody{body: hr.Body, control: control, clock: p.clock}
	defer body.end()
	ctx, replyBegun := hr.Context(), func() {}
	if patience.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		replyBegun = p.watch(ctx, body, patience, cancel)
		defer replyBegun()
	}
	proxy := httputil.ReverseProxy{Transport: p.transport, BufferPool: &p.buffers, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
		ErrorHandler: func(_ http.ResponseWriter, _ *http.Request, cause error) { err = cause },
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host, r.Out.URL.RawQuery = "http", "localhost", hr.URL.RawQuery
			for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"} {
				r.Out.Header[name] = hr.Header[name] // functions must see them as without this proxy
			}
			for name, values := range additional {
				r.Out.Header[name] = values
			}
		},
		ModifyResponse: func(reply *http.Response) error {
			replyBegun()
			if !hr.ProtoAtLeast(1, 1) && reply.ContentLength < 0 { // a reset at close shows the client that the reply is incomplete
				unframed = listen.ConnOf(hr.Context())
				listen.SetResetOnClose(unframed, true)
			}
			return nil
		}}
	if hr.ProtoMajor > 1 {
		w = stallTimeoutWriter{w, p.clock}
	}
	forwarded := hr.WithContext(withConnected(ctx, &connected))
	if hr.Body != nil {
		forwarded.Body = io.NopCloser(body) // the proxy closes it, but the next attempt needs it if this one gets no connection
	}
	proxy.ServeHTTP(w, forwarded)
	if unframed != nil && control.Flush() == nil {
		listen.SetResetOnClose(unframed, false)
	}
	switch bodyErr := body.end(); {
	case err == nil:
		return nil
	case bodyErr != nil && !errors.Is(bodyErr, io.EOF):
		return errcode.Fail(errcode.BadParameter, "the body of the request could not be read: %v", bodyErr)
	}
	return outcomeOf(err, connected.Load())
}

// watch calls giveUp when the patience has ended, unless stop was called.
func (p *Proxy) watch(ctx context.Context, body *proxiedBody, patience Patience, giveUp func()) (stop func()) {
	ctx, stop = context.WithCancel(ctx)
	body.replyTimeout = patience.Timeout
	if patience.WhileAlive {
		body.replyTimeout /= 4 // the probe gets the rest
	}
	body.replyTimer = p.clock.Timer(body.replyTimeout)
	go func() {
		defer body.replyTimer.Stop()
		for {
			select {
			case <-body.replyTimer.C():
			case <-ctx.Done():
				return
			}
			if !patience.WhileAlive || p.isFrozen(ctx, patience.Timeout-body.replyTimeout) {
				giveUp()
				return
			}
			body.replyTimer.Reset(body.replyTimeout)
		}
	}()
	return stop
}

// isFrozen reports whether the peer leaves a probe unanswered. The HTTP server of every version answers "OPTIONS *" by itself. A refused
// connection counts as an answer: a stopping peer finishes its requests, and a dead one has broken their connections.
func (p *Proxy) isFrozen(ctx context.Context, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	probe := &http.Request{Method: http.MethodOptions, URL: &url.URL{Scheme: "http", Host: "localhost", Opaque: "*"}, Header: http.Header{}}
	for ctx.Err() == nil {
		reply, err := p.transport.RoundTrip(probe.WithContext(ctx))
		if err == nil {
			_ = reply.Body.Close() // it is empty
			return false
		}
		if failure, ok := errors.AsType[net.Error](err); !ok || !failure.Timeout() { // a dial can time out before the probe does
			break
		}
	}
	return errors.Is(ctx.Err(), context.DeadlineExceeded)
}

// withConnected returns a context whose HTTP request sets connected before it sends anything.
func withConnected(ctx context.Context, connected *atomic.Bool) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
}

func outcomeOf(err error, connected bool) error {
	if connected {
		return fmt.Errorf("%w: %w", dispatch.ErrInDoubt, err)
	}
	return fmt.Errorf("%w: %w", dispatch.ErrDeclined, err)
}

// stallTimeoutWriter cuts off an HTTP/2 client that stops reading. For HTTP/1.1, package listen does that.
type stallTimeoutWriter struct {
	http.ResponseWriter
	clock env.Clock
}

func (w stallTimeoutWriter) Write(data []byte) (int, error) {
	control := http.NewResponseController(w.ResponseWriter)
	_ = control.SetWriteDeadline(listen.DeadlineIn(w.clock, listen.StallTimeout)) // the write reports a closed stream
	n, err := w.ResponseWriter.Write(data)
	if err == nil {
		err = errors.Join(control.Flush(), control.SetWriteDeadline(time.Time{}))
	}
	return n, err
}

// Unwrap lets http.ResponseController flush the headers.
func (w stallTimeoutWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// proxiedBody gives each read of a body a deadline. The transport may still read when the handler has returned.
type proxiedBody struct {
	body    io.Reader
	control *http.ResponseController
	clock   env.Clock
	mu      sync.Mutex
	err     error // ends all reads

	replyTimer   env.Timer // may be nil; it does not run while the client is awaited
	replyTimeout time.Duration
}

func (b *proxiedBody) Read(into []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.err != nil {
		return 0, b.err
	}
	if b.replyTimer != nil {
		b.replyTimer.Stop()
		defer b.replyTimer.Reset(b.replyTimeout)
	}
	_ = b.control.SetReadDeadline(listen.DeadlineIn(b.clock, BodyTimeout)) // the read reports a closed connection
	b.mu.Unlock()
	n, err := b.body.Read(into)
	b.mu.Lock()
	if b.err == nil && errors.Is(err, io.EOF) {
		_ = b.control.SetReadDeadline(time.Time{}) // after a replayed body, the deadline would end the probe for a departed client
	}
	b.err = cmp.Or(b.err, err)
	return n, err
}

// end stops further reads, and returns the error of the last one.
func (b *proxiedBody) end() (last error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	last, b.err = b.err, cmp.Or(b.err, http.ErrBodyReadAfterClose)
	return last
}

type copyBuffer = [16 << 10]byte

type copyBuffers struct{ pool sync.Pool }

// Get implements httputil.BufferPool.
func (b *copyBuffers) Get() []byte {
	if buffer, ok := b.pool.Get().(*copyBuffer); ok {
		return buffer[:]
	}
	return new(copyBuffer)[:]
}

// Put implements httputil.BufferPool.
func (b *copyBuffers) Put(buffer []byte) { b.pool.Put((*copyBuffer)(buffer)) }
