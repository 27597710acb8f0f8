package multiplex

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

const (
	minOverlaps         = 16 // calls that must overlap with another one before a connection is worth opening
	handshakeTimeout    = 10 * time.Second
	idleInterval        = 20 * time.Second // twice this is below the usual timeout of proxies
	redialDelay         = time.Second
	declinedRedialDelay = 5 * time.Minute
	maxEndpoints        = 1024
)

var errDeclined = errors.New("the server or a proxy does not multiplex")

// Pool holds the multiplexed connections of a client with one credential.
type Pool struct {
	transport http.RoundTripper
	header    http.Header
	clock     env.Clock

	mu        sync.RWMutex
	endpoints map[endpointKey]*Endpoint
}

type endpointKey struct{ base, fabric string }

// NewPool returns a pool that opens connections with the given headers. The transport must speak HTTP/1.1.
func NewPool(transport http.RoundTripper, header http.Header, clock env.Clock) *Pool {
	return &Pool{transport: transport, header: header, clock: clock, endpoints: map[endpointKey]*Endpoint{}}
}

// Endpoint is a fabric at a location. It connects in the background once calls overlap, so no call waits for a handshake.
type Endpoint struct {
	pool   *Pool
	key    endpointKey
	active atomic.Int64 // calls between Enter and Leave
	used   atomic.Bool  // since the last check for idleness
	conn   atomic.Pointer[clientConn]

	mu       sync.Mutex
	overlaps int
	retryAt  time.Duration
	stop     context.CancelFunc // non-nil while a goroutine opens or keeps the connection
}

// Enter counts a call as running until Endpoint.Leave, even if it is sent as an ordinary request.
func (p *Pool) Enter(base, fabric string) *Endpoint {
	key := endpointKey{base, fabric}
	p.mu.RLock()
	e := p.endpoints[key]
	p.mu.RUnlock()
	if e == nil {
		e = p.add(key)
	}
	if e.active.Add(1) > 1 && e.conn.Load() == nil {
		e.countOverlap()
	}
	return e
}

func (p *Pool) add(key endpointKey) *Endpoint {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.endpoints[key] == nil {
		for other, e := range p.endpoints {
			if len(p.endpoints) < maxEndpoints {
				break
			}
			e.close()
			delete(p.endpoints, other)
		}
		p.endpoints[key] = &Endpoint{pool: p, key: key}
	}
	return p.endpoints[key]
}

// CloseIdle closes each connection as soon as its calls have ended. The pool stays usable.
func (p *Pool) CloseIdle() {
	p.mu.RLock()
	defer p.mu.RUnlock()
	for _, e := range p.endpoints {
		e.close()
	}
}

// Leave ends the call that Enter has counted.
func (e *Endpoint) Leave() { e.active.Add(-1) }

// Do sends a request over the multiplexed connection, and fills in the reply. It returns ErrNotRun if there is no connection yet, or if it is full.
func (e *Endpoint) Do(ctx context.Context, r *Request, reply *Reply) error {
	conn := e.conn.Load()
	if conn == nil {
		return ErrNotRun
	}
	if !e.used.Load() {
		e.used.Store(true)
	}
	return conn.do(ctx, r, reply)
}

func (e *Endpoint) close() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.stop != nil {
		e.stop()
	}
	if conn := e.conn.Load(); conn != nil {
		conn.drain()
	}
}

// countOverlap counts a call that overlaps another. After minOverlaps of them, it opens the connection in the background.
func (e *Endpoint) countOverlap() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.overlaps++; e.overlaps < minOverlaps || e.stop != nil || e.pool.clock.Monotonic() < e.retryAt {
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	e.stop = stop
	go func() {
		defer stop()
		pause := redialDelay
		if stream, err := e.dial(ctx); err == nil {
			e.serveUntilIdle(ctx, newClientConn(stream, e.pool.clock))
		} else if errors.Is(err, errDeclined) && ctx.Err() == nil {
			pause = declinedRedialDelay
		}
		e.mu.Lock()
		defer e.mu.Unlock()
		e.stop, e.overlaps, e.retryAt = nil, 0, e.pool.clock.Monotonic()+pause
	}()
}

// serveUntilIdle offers a connection to calls until it ends or is idle.
func (e *Endpoint) serveUntilIdle(ctx context.Context, conn *clientConn) {
	ctx, ended := context.WithCancel(ctx)
	go func() {
		defer ended()
		conn.run()
	}()
	e.conn.Store(conn)
	for {
		if env.Sleep(ctx, e.pool.clock, idleInterval) != nil || !e.used.Swap(false) {
			break
		}
	}
	e.conn.Store(nil)
	conn.drain()
}

func (e *Endpoint) dial(ctx context.Context) (io.ReadWriteCloser, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, e.key.base+"/_fabric/"+url.PathEscape(e.key.fabric)+"/_api/batch", nil)
	if err != nil {
		return nil, err
	}
	request.Header = e.pool.header.Clone()
	request.Header.Set("Connection", "Upgrade")
	request.Header.Set("Upgrade", Protocol)
	response, err := e.pool.transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	stream, upgraded := response.Body.(io.ReadWriteCloser)
	if upgraded && response.Header.Get("Upgrade") == Protocol && probe(ctx, stream) {
		return stream, nil
	}
	_ = response.Body.Close() // nothing more is read
	if response.StatusCode == http.StatusBadGateway || response.StatusCode == http.StatusServiceUnavailable {
		return nil, http.ErrServerClosed
	}
	return nil, errDeclined
}

// probe sends a ping, and reports whether frames pass in both directions. A proxy may forward the upgrade and nothing after it.
func probe(ctx context.Context, stream io.ReadWriteCloser) bool {
	stopClose := context.AfterFunc(ctx, func() { _ = stream.Close() })
	ping, echo := appendFrame(nil, frame{kind: kindPing}, nil), make([]byte, prefixBytes)
	_, err := stream.Write(ping)
	if err == nil {
		_, err = io.ReadFull(stream, echo)
	}
	return stopClose() && err == nil && bytes.Equal(ping, echo)
}
