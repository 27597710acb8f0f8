package http

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/gateway/listen"
	"github.com/selvedge-db/selvedge/internal/env"
)

// ErrNotSent marks an error of Proxy.Forward after which the request is untouched.
var ErrNotSent = errors.New("the request was not sent")

// Proxy forwards the requests of a Front to another machine of the location, WebSockets and endless replies included.
type Proxy struct {
	transport *http.Transport
	clock     env.Clock
	buffers   copyBuffers
}

// NewProxy makes a proxy to the machine that dial reaches.
func NewProxy(dial func(context.Context) (net.Conn, error)) *Proxy {
	return &Proxy{clock: env.RealClock(), transport: &http.Transport{
		DialContext:        func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
		DisableCompression: true, MaxIdleConnsPerHost: 1024, ExpectContinueTimeout: time.Second,
		// The other end closes an unused connection after headerTimeout, which could hit a request.
		IdleConnTimeout: headerTimeout / 2}}
}

// Forward sends a request with additional headers, and copies the reply. After an error no reply has been written.
func (p *Proxy) Forward(w http.ResponseWriter, hr *http.Request, additional http.Header) (err error) {
	var connected atomic.Bool
	var unframed net.Conn
	control := http.NewResponseController(w)
	body := &proxiedBody{body: hr.Body, control: control, clock: p.clock}
	defer body.end()
	proxy := httputil.ReverseProxy{Transport: p.transport, BufferPool: &p.buffers, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
		ErrorHandler: func(_ http.ResponseWriter, _ *http.Request, cause error) { err = cause },
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host, r.Out.URL.RawQuery = "http", "localhost", hr.URL.RawQuery
			for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"} {
				r.Out.Header[name] = hr.Header[name] // functions see them, as at the owner
			}
			for name, values := range additional {
				r.Out.Header[name] = values
			}
			if r.Out.Body != nil {
				r.Out.Body = io.NopCloser(body) // the next attempt needs it if this one gets no connection
			}
		},
		ModifyResponse: func(reply *http.Response) error {
			if !hr.ProtoAtLeast(1, 1) && reply.ContentLength < 0 { // see flow.push
				unframed, _ = hr.Context().Value(connKey{}).(net.Conn)
				listen.SetResetOnClose(unframed, true)
			}
			return nil
		}}
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	proxy.ServeHTTP(w, hr.WithContext(httptrace.WithClientTrace(hr.Context(), trace)))
	if unframed != nil && control.Flush() == nil {
		listen.SetResetOnClose(unframed, false)
	}
	if err != nil && !connected.Load() {
		return errors.Join(ErrNotSent, err)
	}
	return err
}

// proxiedBody gives each read of a body a deadline. The transport may still read when the handler has returned.
type proxiedBody struct {
	body    io.Reader
	control *http.ResponseController
	clock   env.Clock
	mu      sync.Mutex
	err     error // ends all reads
}

func (b *proxiedBody) Read(into []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.err != nil {
		return 0, b.err
	}
	_ = b.control.SetReadDeadline(deadlineIn(b.clock, bodyTimeout)) // the read reports a closed connection
	b.mu.Unlock()
	n, err := b.body.Read(into)
	b.mu.Lock()
	b.err = cmp.Or(b.err, err)
	return n, err
}

func (b *proxiedBody) end() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.err = cmp.Or(b.err, http.ErrBodyReadAfterClose)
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
