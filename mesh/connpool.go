package mesh

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/rpc"
)

// ErrUnsent is wrapped in an error of CallPooled if the peer has certainly not received the call, so that a retry is safe.
var ErrUnsent = errors.New("mesh: the call was not sent")

const (
	connIdleTimeout   = time.Minute      // the minimum idle time before a pooled connection is closed
	pooledCallTimeout = 10 * time.Minute // for callers without a deadline
	minConnectTime    = 2 * time.Second  // a connection may take this long to open, even if its callers give up sooner
	maxPooledCalls    = 1024             // in flight on one connection; further ones wait
)

// connPool holds the connections that CallPooled reuses. Each Transport has one, in its field kept.
type connPool struct {
	mu    sync.Mutex
	conns map[string]*pooledConn // by address
}

// pooledConn is one reusable connection.
type pooledConn struct {
	conn   *grpc.ClientConn
	ctx    context.Context // ends with the connection
	cancel context.CancelFunc
	slots  chan struct{} // has an element for each call that was sent and not answered
	opened chan struct{} // closed when stream and level, or err, are set
	stream *rpc.Conn
	level  uint32 // the peer's feature level
	err    error

	realClock env.Clock
	startedAt time.Duration // monotonic
	buffers   sync.Pool     // for encoding calls

	// The pool's lock guards these.
	calls   int  // calls in flight
	used    bool // used since the last idle check
	retired bool // takes no new calls; the last call closes it
}

// CallPooled is like Call, but shares a connection and its writes with other calls. The context of the handler ends with ctx, or
// after TimeLeft. The handler gets the parts of body as one.
func (t *Transport) CallPooled(ctx context.Context, to Peer, method string, body ...[]byte) ([]byte, error) {
	size := 0
	for _, part := range body {
		size += len(part)
	}
	if len(method) > maxMethod || size > MaxCall {
		return nil, fmt.Errorf("%w: %w", ErrUnsent, ErrTooLarge)
	}
	if err := t.travel(ctx, t.cfg.Name, to.Name); err != nil { // emulates the network link to the peer
		return nil, fmt.Errorf("%w: %w", ErrUnsent, err)
	}
	pooled, err := acquireConn(t, to)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnsent, err)
	}
	reply, err := pooled.call(ctx, t, to.Name, method, body)
	_, refused := errors.AsType[*CallError](err)
	broken := err != nil && !refused && !errors.Is(ctx.Err(), context.Canceled) && !pooled.isConnecting()
	t.kept.release(to.Address, pooled, 1, broken)
	return reply, err
}

// TimeLeft returns how long the receiver of a call may work on it: until the deadline of ctx, or ten minutes if it has none.
// The clock must be the real one.
func TimeLeft(ctx context.Context, clock env.Clock) time.Duration {
	if end, ok := ctx.Deadline(); ok {
		return max(end.Sub(time.UnixMilli(clock.WallMs())), time.Millisecond)
	}
	return pooledCallTimeout
}

func (p *pooledConn) call(ctx context.Context, t *Transport, name, method string, body [][]byte) ([]byte, error) {
	if err := p.takeSlot(ctx); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnsent, err)
	}
	defer func() { <-p.slots }()
	if err := t.checkLevel(name, p.level); err != nil { // the floor may have risen since the connection was opened
		return nil, fmt.Errorf("%w: %w", ErrUnsent, err)
	}
	return p.invokeStreamed(ctx, t, name, method, body)
}

// takeSlot waits until the connection can send another call. It tries each step without ctx first, which is much cheaper.
func (p *pooledConn) takeSlot(ctx context.Context) error {
	if !p.hasOpened() {
		select {
		case <-p.opened:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if p.err != nil {
		return p.err
	}
	select {
	case p.slots <- struct{}{}:
		return nil
	default:
	}
	select {
	case p.slots <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// isConnecting reports whether the handshakes may still succeed. They take several round trips, which can exceed every caller's deadline.
func (p *pooledConn) isConnecting() bool {
	return !p.hasOpened() && p.realClock.Monotonic()-p.startedAt < minConnectTime
}

func (p *pooledConn) hasOpened() bool {
	select {
	case <-p.opened:
		return true
	default:
		return false
	}
}

// acquireConn returns the pooled connection to a peer for one call, and creates it if needed.
func acquireConn(t *Transport, to Peer) (*pooledConn, error) {
	pool, address := &t.kept, to.Address
	pool.mu.Lock()
	defer pool.mu.Unlock()
	pooled := pool.conns[address]
	if pooled == nil || pooled.ctx.Err() != nil {
		conn, err := t.connect(address)
		if err != nil {
			return nil, err
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.closed {
			return nil, errors.Join(ErrClosed, conn.Close())
		}
		if pool.conns == nil {
			pool.conns = map[string]*pooledConn{}
		}
		pooled = startConn(t, to, conn)
		pool.conns[address] = pooled
	}
	pooled.calls, pooled.used = pooled.calls+1, true
	return pooled, nil
}

func startConn(t *Transport, to Peer, conn *grpc.ClientConn) *pooledConn {
	p := &pooledConn{conn: conn, realClock: env.RealClock(), slots: make(chan struct{}, maxPooledCalls), opened: make(chan struct{})}
	p.startedAt = p.realClock.Monotonic()
	p.buffers.New = func() any { return new([pooledCallBytes]byte) }
	p.ctx, p.cancel = context.WithCancel(t.ctx)
	t.wg.Go(func() { p.hold(t, to.Name) })
	t.wg.Go(func() { closeIdle(t, to.Address, p) })
	return p
}

// hold opens the connection, and closes it when it has failed or is cancelled. It does not reconnect, because the peer may come back
// with another version.
func (p *pooledConn) hold(t *Transport, name string) {
	defer func() { _ = p.conn.Close() }()
	defer p.cancel()
	if p.open(t, name); p.err == nil {
		<-p.stream.Context().Done()
		p.cancel()
		p.stream.Wait()
	}
}

func (p *pooledConn) open(t *Transport, name string) {
	defer close(p.opened)
	limit, cancel := context.WithTimeout(p.ctx, callSilenceTimeout)
	defer cancel()
	stop := context.AfterFunc(limit, p.cancel)
	defer stop()
	var s *byteStream
	if s, p.level, p.err = t.greetCalls(p.ctx, p.conn, name); p.err == nil {
		p.stream = t.newCallConn(p.ctx, s)
		p.stream.Start()
	}
}

// closeIdle retires a connection when it has been idle or has ended.
func closeIdle(t *Transport, address string, pooled *pooledConn) {
	for used := true; used && env.Sleep(pooled.ctx, t.cfg.Env.Clock, connIdleTimeout) == nil; {
		t.kept.mu.Lock()
		used, pooled.used = pooled.used, false
		t.kept.mu.Unlock()
	}
	t.kept.release(address, pooled, 0, true)
}

// release subtracts finished calls from the count of a connection. If retire is set, the connection leaves the pool, and is closed when
// no call is in flight.
func (p *connPool) release(address string, pooled *pooledConn, calls int, retire bool) {
	p.mu.Lock()
	pooled.calls, pooled.retired = pooled.calls-calls, pooled.retired || retire
	if pooled.retired && p.conns[address] == pooled {
		delete(p.conns, address)
	}
	last := pooled.retired && pooled.calls == 0
	p.mu.Unlock()
	if last {
		pooled.cancel()
	}
}
