package rpc

import (
	"context"
	"errors"
	"fmt"
)

// activityReader notes each arrival of bytes, because a whole frame can take long on a slow network.
type activityReader struct{ conn *Conn }

// Read implements io.Reader.
func (r activityReader) Read(into []byte) (int, error) {
	n, err := r.conn.netConn.Read(into)
	if n > 0 {
		r.conn.received.Store(true)
	}
	return n, err
}

func (c *Conn) read() error {
	defer close(c.nextCall)
	frames := newFrameReader(activityReader{c}, c.maxChunks)
	for {
		m, name, err := frames.next()
		if err != nil || c.ctx.Err() != nil {
			return err
		}
		switch m.kind {
		case notifyFrame:
			if listener := c.listeners[string(name)]; listener != nil {
				listener(m.body())
			}
		case callFrame:
			c.startHandler(m, name)
		case cancelFrame:
			c.cancelHandler(m.id)
		case replyFrame, errorFrame:
			if replies := c.takePendingCall(m.id); replies != nil {
				replies <- m
			}
		}
	}
}

func (c *Conn) startHandler(call message, method []byte) {
	handler := c.handlers[string(method)]
	if handler == nil {
		c.reply(call.id, nil, fmt.Errorf("the other machine has no method %q; run the same version on all machines", method))
		return
	}
	ctx, cancel := context.WithCancel(c.ctx)
	c.mu.Lock()
	c.runningHandlers[call.id] = cancel
	c.mu.Unlock()
	next := incomingCall{call, ctx, handler}
	select {
	case c.nextCall <- next:
	default:
		c.startWorker(next)
	}
}

type incomingCall struct {
	message
	ctx     context.Context
	handler func(context.Context, []byte) ([]byte, error)
}

const maxIdleWorkers = 128

// startWorker starts a goroutine that stays for further calls, because growing a new stack costs about as much as a point read.
func (c *Conn) startWorker(first incomingCall) {
	c.work.Add(1)
	go func(call incomingCall) {
		defer c.work.Done()
		for ok := true; ok; call, ok = c.awaitCall() {
			body, err := call.handler(call.ctx, call.body())
			if call.ctx.Err() == nil {
				c.reply(call.id, body, err)
			}
			c.cancelHandler(call.id)
		}
	}(first)
}

func (c *Conn) awaitCall() (call incomingCall, ok bool) {
	defer c.idleWorkers.Add(-1)
	if c.idleWorkers.Add(1) <= maxIdleWorkers {
		call, ok = <-c.nextCall
	}
	return call, ok
}

func (c *Conn) cancelHandler(id uint64) {
	c.mu.Lock()
	cancel := c.runningHandlers[id]
	delete(c.runningHandlers, id)
	c.mu.Unlock()
	if cancel != nil {
		cancel()
	}
}

func (c *Conn) reply(id uint64, body []byte, err error) {
	if err == nil {
		if err = c.send(header{replyFrame, id}, "", body); !errors.Is(err, errTooLarge) {
			return
		}
	}
	_ = c.send(header{errorFrame, id}, "", []byte(err.Error())) // the end of the connection fails the call too
}
