package mesh

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/selvedge-db/selvedge/internal/env"
)

// ErrUnsent is wrapped in an error of CallPooled if the peer has certainly not received the call, so that a retry is safe.
var ErrUnsent = errors.New("mesh: the call was not sent")

// connIdleTimeout is the minimum idle time before a pooled connection is closed.
const connIdleTimeout = time.Minute

// connPool holds the connections that CallPooled reuses. Each Transport has one, in its field kept.
type connPool struct {
	mu    sync.Mutex
	conns map[string]*pooledConn // by address
}

// pooledConn is one reusable connection. The pool's lock guards its fields.
type pooledConn struct {
	conn    *grpc.ClientConn
	unwatch context.CancelFunc // stops closeIdle
	calls   int                // calls in flight
	used    bool               // used since the last idle check
	retired bool               // takes no new calls; the last call closes it
}

// CallPooled is like Call, but reuses a pooled connection, which saves two round trips and a handshake each time. ctx needs a deadline.
func (t *Transport) CallPooled(ctx context.Context, to Peer, method string, body []byte) ([]byte, error) {
	if len(method) > maxMethod || len(body) > MaxCall {
		return nil, fmt.Errorf("%w: %w", ErrUnsent, ErrTooLarge)
	}
	ctx, stop := t.whileOpen(ctx)
	defer stop()
	if err := t.travel(ctx, t.cfg.Name, to.Name); err != nil { // emulates the network link to the peer
		return nil, fmt.Errorf("%w: %w", ErrUnsent, err)
	}
	pooled, err := acquireConn(t, to.Address)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnsent, err)
	}
	var reply []byte
	if err = waitReady(ctx, pooled.conn); err == nil {
		reply, err = invoke(ctx, t, pooled.conn, to.Name, method, body)
	}
	var refused *CallError
	broken := err != nil && !errors.As(err, &refused) && !errors.Is(ctx.Err(), context.Canceled)
	t.kept.release(to.Address, pooled, 1, broken)
	return reply, err
}

// waitReady blocks until the connection can send a call.
func waitReady(ctx context.Context, conn *grpc.ClientConn) error {
	for {
		state := conn.GetState()
		switch state {
		case connectivity.Ready:
			return nil
		case connectivity.Idle:
			conn.Connect()
		case connectivity.TransientFailure, connectivity.Shutdown:
			return fmt.Errorf("%w: no connection", ErrUnsent)
		}
		if !conn.WaitForStateChange(ctx, state) {
			return fmt.Errorf("%w: %w", ErrUnsent, ctx.Err())
		}
	}
}

// acquireConn returns the pooled connection to an address for one call, and creates it if needed.
func acquireConn(t *Transport, address string) (*pooledConn, error) {
	pool := &t.kept
	pool.mu.Lock()
	defer pool.mu.Unlock()
	pooled := pool.conns[address]
	if pooled == nil {
		conn, err := t.connect(address)
		if err != nil {
			return nil, err
		}
		pooled = &pooledConn{conn: conn}
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.closed {
			return nil, errors.Join(ErrClosed, conn.Close())
		}
		if pool.conns == nil {
			pool.conns = map[string]*pooledConn{}
		}
		pool.conns[address] = pooled
		var watched context.Context
		watched, pooled.unwatch = context.WithCancel(t.ctx)
		t.wg.Go(func() { closeIdle(watched, t, address, pooled) })
	}
	pooled.calls, pooled.used = pooled.calls+1, true
	return pooled, nil
}

// closeIdle retires a connection when it has been idle or ctx ends.
func closeIdle(ctx context.Context, t *Transport, address string, pooled *pooledConn) {
	for used := true; used && env.Sleep(ctx, t.cfg.Env.Clock, connIdleTimeout) == nil; {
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
		pooled.unwatch()
	}
	last := pooled.retired && pooled.calls == 0
	p.mu.Unlock()
	if last {
		_ = pooled.conn.Close() // it may be closed already
	}
}
