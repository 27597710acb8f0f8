package rpc

import (
	"runtime"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

const (
	maxLinger = time.Millisecond
	// fullBatch is how many calls must be in flight before the writer lingers, and how many messages end the wait. A larger batch costs
	// more than it saves, because the processors go idle while it fills.
	fullBatch = 16
)

// Linger lets a busy connection delay a write by about a millisecond, so that more messages share it. Each write wakes several
// goroutines at both ends. Call it before Start.
func (c *Conn) Linger(clock env.Clock) {
	c.linger = clock.Timer(maxLinger)
	c.linger.Stop()
}

// awaitBatch gives concurrent calls the time to add their frames to the next write.
func (c *Conn) awaitBatch() {
	c.mu.Lock()
	calls := len(c.pendingCalls) + len(c.runningHandlers)
	c.mu.Unlock()
	c.recentCalls = max(calls, c.recentCalls*7/8)
	if c.Queued() >= chunkBytes {
		return
	}
	if c.linger == nil || c.recentCalls < fullBatch || !c.out.want(fullBatch) {
		if calls > 1 {
			runtime.Gosched()
		}
		return
	}
	c.linger.Reset(maxLinger)
	defer c.linger.Stop()
	select {
	case <-c.out.ready:
	case <-c.linger.C():
	case <-c.ctx.Done():
	}
}

// want reports whether the writer should wait for a number of messages. It should not after a write of one message: the calls in
// flight may be long polls, beside which a lone caller would wait in vain.
func (o *outbox) want(messages int) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.lastBatch <= 1 || o.messages >= messages {
		return false
	}
	select {
	case <-o.ready: // for the messages that are counted already
	default:
	}
	o.wanted = messages
	return true
}
