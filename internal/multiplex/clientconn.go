package multiplex

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

var (
	// ErrNotRun means that a request has had no effect, and should be sent as an ordinary one.
	ErrNotRun = errors.New("the request was not multiplexed")
	// ErrBroken means that a request may have run, and its reply is lost.
	ErrBroken = errors.New("the reply broke off")
)

const maxBodyBytes = 1 << 30

// Request is a part (one multiplexed request) as a client sends it.
type Request struct {
	Fields Fields
	Body   []byte
	// Timeout, unless zero, limits the wait for the beginning of the reply.
	Timeout time.Duration
}

// Reply is the answer to a part.
type Reply struct {
	Status int
	Fields Fields
	Body   []byte
}

// clientConn is the client's end of an upgraded connection.
type clientConn struct {
	stream io.ReadWriteCloser
	clock  env.Clock
	out    *sender
	calls  sync.Pool

	mu       sync.Mutex
	pending  map[uint32]*pendingCall
	lastID   uint32
	received uint64 // the number of frames received
	draining bool   // it takes no more calls, and closes after the last
}

// pendingCall is guarded by the connection's mutex until done is signalled.
type pendingCall struct {
	done     chan struct{}
	id       uint32
	received uint64 // clientConn.received when the call began
	chunks   [][]byte
	size     int
	payload  []byte
	err      error
}

func newClientConn(stream io.ReadWriteCloser, clock env.Clock) *clientConn {
	c := &clientConn{stream: stream, clock: clock, out: newSender(), pending: map[uint32]*pendingCall{}}
	c.calls.New = func() any { return &pendingCall{done: make(chan struct{}, 1)} }
	return c
}

// run returns when the connection has ended and all its calls have their results.
func (c *clientConn) run() {
	go func() {
		_ = c.out.run(c.stream, c.hasConcurrentCalls) // closing makes the read fail too
		_ = c.stream.Close()
	}()
	var err error
	for in := bufio.NewReaderSize(c.stream, 64<<10); err == nil; {
		var f frame
		if f, err = readFrame(in, maxReplyBytes); err == nil {
			err = c.receive(f)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drainLocked()
	for _, call := range c.pending {
		c.complete(call, fmt.Errorf("%w: %w", ErrBroken, err))
	}
}

func (c *clientConn) hasConcurrentCalls() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.pending) > 1
}

func (c *clientConn) receive(f frame) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.received++
	switch call := c.pending[f.id]; {
	case f.kind == kindGoAway:
		c.drainLocked()
	case call == nil: // it was cancelled
	case f.kind == kindReply:
		call.payload = f.payload
		c.complete(call, nil)
	case f.kind == kindChunk && len(f.payload) > 0:
		if call.chunks, call.size = append(call.chunks, f.payload), call.size+len(f.payload); call.size > maxBodyBytes {
			c.cancelLocked(call, fmt.Errorf("the reply has more than %d bytes", maxBodyBytes))
		}
	case f.kind == kindRefused:
		c.complete(call, ErrNotRun)
	case f.kind == kindReset:
		c.complete(call, ErrBroken)
	default:
		return errMalformed
	}
	return nil
}

// complete hands a pending call its result. The caller holds the mutex.
func (c *clientConn) complete(call *pendingCall, err error) {
	delete(c.pending, call.id)
	call.err = err
	call.done <- struct{}{}
	if c.draining {
		c.drainLocked()
	}
}

func (c *clientConn) drain() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drainLocked()
}

func (c *clientConn) drainLocked() {
	if c.draining = true; len(c.pending) == 0 {
		c.out.close()
		go c.stream.Close() // this ends a blocked write, and can itself block with TLS
	}
}

func (c *clientConn) cancelLocked(call *pendingCall, cause error) {
	c.out.trySend(frame{id: call.id, kind: kindCancel}, nil)
	c.complete(call, cause)
}

// abandon cancels a call that is still pending. With unlessBegun, it spares a call whose reply has begun to arrive.
func (c *clientConn) abandon(call *pendingCall, cause error, unlessBegun bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pending[call.id] != call || unlessBegun && call.size > 0 {
		return
	}
	c.draining = c.draining || c.received == call.received // a silent connection may be dead, and must not swallow further calls
	c.cancelLocked(call, cause)
}

// start returns nil if the connection cannot take the request now.
func (c *clientConn) start(r *Request) *pendingCall {
	if r.Fields.size()+len(r.Body) > maxRequestBytes {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.draining || len(c.pending) >= maxParts {
		return nil
	}
	if c.lastID++; c.lastID == 0 { // ids are never reused
		c.drainLocked()
		return nil
	}
	if sent, _ := c.out.trySend(frame{c.lastID, kindRequest, r.Body}, &r.Fields); !sent {
		return nil
	}
	call := c.calls.Get().(*pendingCall)
	call.id, call.received = c.lastID, c.received
	c.pending[call.id] = call
	return call
}

func (c *clientConn) do(ctx context.Context, r *Request, reply *Reply) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	call := c.start(r)
	if call == nil {
		return ErrNotRun
	}
	c.wait(ctx, call, r.Timeout)
	chunks, payload, err := call.chunks, call.payload, call.err
	*call = pendingCall{done: call.done}
	c.calls.Put(call)
	if err != nil {
		return err
	}
	var ok bool
	if reply.Body, ok = reply.Fields.parse(payload); len(chunks) > 0 {
		reply.Body = bytes.Join(append(chunks, reply.Body), nil)
	}
	if reply.Status, err = strconv.Atoi(reply.Fields[Status]); err != nil || !ok {
		return fmt.Errorf("%w: %w", ErrBroken, errMalformed)
	}
	return nil
}

func (c *clientConn) wait(ctx context.Context, call *pendingCall, timeout time.Duration) {
	var expired <-chan time.Time
	if timeout > 0 {
		timer := c.clock.Timer(timeout)
		defer timer.Stop()
		expired = timer.C()
	}
	for {
		select {
		case <-call.done:
			return
		case <-ctx.Done():
			c.abandon(call, ctx.Err(), false)
		case <-expired:
			c.abandon(call, fmt.Errorf("nothing came for %s", timeout), true)
		}
	}
}
