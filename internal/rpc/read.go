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
	frames := newFrameReader(activityReader{c})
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
	c.work.Go(func() {
		defer c.cancelHandler(call.id)
		body, err := handler(ctx, call.body())
		if ctx.Err() == nil {
			c.reply(call.id, body, err)
		}
	})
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
