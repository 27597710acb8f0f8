// Package rpc carries calls and notifications in both directions over one connection between two machines, of one location or of two.
//
//   - Senders never wait for the network. They add to a queue, which one goroutine sends in few writes.
//   - Notifications arrive in order, and before any call or reply that was sent after them. None is lost while the
//     connection lasts; a queue that grows too long ends the connection instead.
//   - Large calls and replies travel in chunks, between which other messages pass.
//   - An idle end sends pings, and an end that receives nothing closes the connection.
package rpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// ErrClosed marks the errors of a Conn that has ended. A call that fails with it may have run, unless it is also ErrUnsent.
var ErrClosed = errors.New("the connection between the machines is closed")

// ErrUnsent marks the error of a call that the other end has certainly not received.
var ErrUnsent = errors.New("the call was not sent")

// RemoteError is the text of an error that the other end returned.
type RemoteError string

func (e RemoteError) Error() string { return string(e) }

// Conn is one end of a connection. Call Method.Handle, Listen and Limit before Start; the other methods are safe for concurrent use.
type Conn struct {
	netConn     io.ReadWriteCloser
	clock       env.Clock
	idleTimeout time.Duration
	ctx         context.Context
	cancel      context.CancelCauseFunc
	handlers    map[string]func(context.Context, []byte) ([]byte, error)
	listeners   map[string]func([]byte)
	out         outbox
	linger      env.Timer   // nil without Linger
	recentCalls int         // a decaying maximum of the calls in flight, which only the writer uses
	received    atomic.Bool // a byte has arrived since the last tick
	wrote       atomic.Bool // a byte has left since the last tick
	work        sync.WaitGroup
	maxChunks   int               // of a received message
	nextCall    chan incomingCall // to a worker that is idle
	idleWorkers atomic.Int32

	spareChannels sync.Pool // for pendingCalls

	mu              sync.Mutex
	lastID          uint64
	pendingCalls    map[uint64]chan message       // the calls of this end
	runningHandlers map[uint64]context.CancelFunc // the calls of the other end
}

// New takes over a connection. It ends with ctx, or when nothing has arrived for idleTimeout, which must be positive and about the same at both ends.
func New(ctx context.Context, network io.ReadWriteCloser, clock env.Clock, idleTimeout time.Duration) *Conn {
	c := &Conn{
		netConn: network, clock: clock, idleTimeout: idleTimeout,
		handlers:        map[string]func(context.Context, []byte) ([]byte, error){},
		listeners:       map[string]func([]byte){},
		out:             outbox{limit: maxQueuedBytes, ready: make(chan struct{}, 1)},
		maxChunks:       maxBodyBytes / chunkBytes,
		nextCall:        make(chan incomingCall),
		pendingCalls:    map[uint64]chan message{},
		runningHandlers: map[uint64]context.CancelFunc{},
	}
	c.ctx, c.cancel = context.WithCancelCause(ctx)
	context.AfterFunc(c.ctx, func() {
		c.failPendingCalls()
		if socket, ok := network.(net.Conn); ok {
			_ = socket.SetDeadline(time.Unix(1, 0)) // frees the reader at once; closing TLS can wait for the peer
		}
		_ = network.Close()
	})
	return c
}

func (c *Conn) handle(method string, handler func(ctx context.Context, body []byte) ([]byte, error)) {
	c.handlers[method] = handler
}

// Listen registers a topic. The listener owns the body. It runs on the goroutine that reads the connection, so it must not block.
func (c *Conn) Listen(topic string, listener func(body []byte)) { c.listeners[topic] = listener }

// Limit makes a received message end the connection if it exceeds a size, which is rounded up to whole chunks.
func (c *Conn) Limit(bytes int) { c.maxChunks = (bytes + chunkBytes - 1) / chunkBytes }

// Start begins to read and write. Earlier calls and notifications wait in the queue until then.
func (c *Conn) Start() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() == nil {
		c.work.Go(func() { c.cancel(c.read()) })
		c.work.Go(func() { c.cancel(c.write()) })
		c.work.Go(func() { c.cancel(c.keepAlive()) })
	}
}

// Call runs a method at the other end. If ctx ends first, so does the context of the handler. The caller may reuse body afterwards.
func (c *Conn) Call(ctx context.Context, method string, body []byte) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnsent, err)
	}
	replies, reused := c.spareChannels.Get().(chan message)
	if !reused {
		replies = make(chan message, 1)
	}
	c.mu.Lock()
	c.lastID++
	id := c.lastID
	c.pendingCalls[id] = replies
	c.mu.Unlock()
	err := c.send(header{callFrame, id}, method, body)
	if err != nil {
		c.takePendingCall(id)
		return nil, fmt.Errorf("%w: %w", ErrUnsent, err)
	}
	select {
	case reply := <-replies:
		c.spareChannels.Put(replies)
		return c.result(reply)
	case <-ctx.Done():
	}
	if c.takePendingCall(id) == nil { // the reply arrived at the same time
		return c.result(<-replies)
	}
	c.out.cancelTransfer(header{callFrame, id})
	_ = c.send(header{cancelFrame, id}, "", nil) // the end of the connection cancels too
	return nil, ctx.Err()
}

func (c *Conn) result(reply message) ([]byte, error) {
	switch reply.kind {
	case replyFrame:
		return reply.body(), nil
	case errorFrame:
		return nil, RemoteError(reply.body())
	}
	c.out.cancelTransfer(reply.header) // the caller may reuse the body
	return nil, c.err()
}

// failPendingCalls hands each call its own header back when the connection has ended. Later calls fail to send.
func (c *Conn) failPendingCalls() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, replies := range c.pendingCalls {
		replies <- message{header: header{callFrame, id}}
	}
	clear(c.pendingCalls)
}

func (c *Conn) takePendingCall(id uint64) chan message {
	c.mu.Lock()
	defer c.mu.Unlock()
	replies := c.pendingCalls[id]
	delete(c.pendingCalls, id)
	return replies
}

// Notify queues a copy of body for the listener of a topic. The other end ignores topics that it does not know.
func (c *Conn) Notify(topic string, body []byte) error {
	return c.send(header{kind: notifyFrame}, topic, body)
}

func (c *Conn) send(h header, name string, body []byte) error {
	if err := c.err(); err != nil {
		return err
	}
	if len(name) > maxNameBytes || int64(len(body)) > maxBodyBytes {
		return fmt.Errorf("%w: a name of %d bytes and a body of %d", errTooLarge, len(name), len(body))
	}
	if err := c.out.add(h, name, body); err != nil {
		c.cancel(err)
		return c.err()
	}
	return nil
}

// Queued returns the number of bytes that are not yet sent.
func (c *Conn) Queued() int { return int(c.out.framed.Load() + c.out.unframed.Load()) }

// Context ends with the connection, and its cause says why.
func (c *Conn) Context() context.Context { return c.ctx }

// Close ends the connection without sending what is queued. It does not wait, and may be repeated.
func (c *Conn) Close() { c.cancel(ErrClosed) }

// Wait returns when the connection has ended and no handler or listener runs.
func (c *Conn) Wait() {
	<-c.ctx.Done()
	c.Start() // starts nothing now, but waits for a concurrent Start
	c.work.Wait()
}

func (c *Conn) err() error {
	if c.ctx.Err() == nil {
		return nil
	}
	if cause := context.Cause(c.ctx); !errors.Is(cause, ErrClosed) {
		return fmt.Errorf("%w: %w", ErrClosed, cause)
	}
	return ErrClosed
}

const ticksPerTimeout = 8

// keepAlive counts ticks instead of time, so that a pause of this process is not blamed on the other end.
func (c *Conn) keepAlive() error {
	tick := c.clock.Timer(c.idleTimeout / ticksPerTimeout)
	defer tick.Stop()
	for silent := 0; silent < ticksPerTimeout; tick.Reset(c.idleTimeout / ticksPerTimeout) {
		select {
		case <-tick.C():
		case <-c.ctx.Done():
			return nil
		}
		if silent++; c.received.Swap(false) {
			silent = 0
		}
		if !c.wrote.Swap(false) {
			_ = c.send(header{kind: pingFrame}, "", nil) // a failure ends the context
		}
	}
	return fmt.Errorf("the other machine has sent nothing for %v", c.idleTimeout)
}
