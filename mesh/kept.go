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

// ErrUnsent marks errors of CallKept after which the other location has certainly not received the call.
var ErrUnsent = errors.New("mesh: the call was not sent")

// keptIdle is after how long without a call a kept connection is closed, at the earliest.
const keptIdle = time.Minute

// kept are the connections of CallKept.
type kept struct {
	mu    sync.Mutex
	lines map[string]*line // by address
}

// line is one kept connection. The lock of kept guards its counts.
type line struct {
	conn    *grpc.ClientConn
	unwatch context.CancelFunc // ends closeIdle
	calls   int                // under way
	used    bool               // since the last look for idle lines
	retired bool               // no new call takes it, and the last one closes it
}

// CallKept is Call for frequent calls: it keeps the connection, which saves two round trips and a handshake each time. ctx needs a deadline.
func (t *Transport) CallKept(ctx context.Context, to Peer, method string, body []byte) ([]byte, error) {
	if len(method) > maxMethod || len(body) > MaxCall {
		return nil, fmt.Errorf("%w: %w", ErrUnsent, ErrTooLarge)
	}
	ctx, stop := t.whileOpen(ctx)
	defer stop()
	if err := t.travel(ctx, t.cfg.Name, to.Name); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnsent, err)
	}
	l, err := takeLine(t, to.Address)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnsent, err)
	}
	var reply []byte
	if err = connected(ctx, l.conn); err == nil {
		reply, err = invoke(ctx, t, l.conn, to.Name, method, body)
	}
	var refused *CallError
	broken := err != nil && !errors.As(err, &refused) && !errors.Is(ctx.Err(), context.Canceled)
	t.kept.release(to.Address, l, 1, broken)
	return reply, err
}

// connected waits until a call can be sent.
func connected(ctx context.Context, conn *grpc.ClientConn) error {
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

// takeLine finds or makes the connection to an address, for one call.
func takeLine(t *Transport, address string) (*line, error) {
	k := &t.kept
	k.mu.Lock()
	defer k.mu.Unlock()
	l := k.lines[address]
	if l == nil {
		conn, err := t.connect(address)
		if err != nil {
			return nil, err
		}
		l = &line{conn: conn}
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.closed {
			return nil, errors.Join(ErrClosed, conn.Close())
		}
		if k.lines == nil {
			k.lines = map[string]*line{}
		}
		k.lines[address] = l
		var watched context.Context
		watched, l.unwatch = context.WithCancel(t.ctx)
		t.wg.Go(func() { closeIdle(watched, t, address, l) })
	}
	l.calls, l.used = l.calls+1, true
	return l, nil
}

// closeIdle retires a line when it has not been used for a while, or ctx ends.
func closeIdle(ctx context.Context, t *Transport, address string, l *line) {
	for used := true; used && env.Sleep(ctx, t.cfg.Env.Clock, keptIdle) == nil; {
		t.kept.mu.Lock()
		used, l.used = l.used, false
		t.kept.mu.Unlock()
	}
	t.kept.release(address, l, 0, true)
}

// release ends calls on a line. After retire the next call makes a new connection.
func (k *kept) release(address string, l *line, calls int, retire bool) {
	k.mu.Lock()
	l.calls, l.retired = l.calls-calls, l.retired || retire
	if l.retired && k.lines[address] == l {
		delete(k.lines, address)
		l.unwatch()
	}
	last := l.retired && l.calls == 0
	k.mu.Unlock()
	if last {
		_ = l.conn.Close() // it may be closed already
	}
}
