package redis

import (
	"context"
	"math"
	"strconv"

	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/redis"
)

// untilClosed runs a wait with a context of the connection that ends when the client has gone, or the machine shuts down. What the client
// sends meanwhile stays in the reader, up to the size of a command.
func (c *conn) untilClosed(wait func()) {
	c.flush()
	outer := c.ctx
	ctx, cancel := context.WithCancel(outer)
	stop := c.readAhead(c.login.maxBytes, cancel)
	c.ctx = ctx
	wait()
	c.ctx, c.closing = outer, c.closing || ctx.Err() != nil
	stop()
}

// countdown returns a function that gives the milliseconds that are left of a timeout. The timeout 0 never ends.
func (c *conn) countdown(timeoutMs int64) (left func() int64) {
	if timeoutMs == 0 {
		timeoutMs = math.MaxInt64
	}
	began := c.server.clock.Monotonic()
	return func() int64 { return timeoutMs - (c.server.clock.Monotonic() - began).Milliseconds() }
}

// pop runs a blocking command.
func (c *conn) pop(cmd *redis.Command, args []string, size int) redis.Reply {
	_, timeoutMs, failure := cmd.Wait(args)
	if failure.Failed() {
		return failure
	}
	left := c.countdown(timeoutMs)
	for waiter := ""; ; size = 0 {
		result, err := run(c, command.RedisPop{Collection: c.collection, Command: args, Waiter: waiter}, size)
		if err != nil {
			c.release(waiter)
			return errorReply(err)
		}
		if waiter = result.Waiter; waiter == "" {
			return result.Reply
		}
		ready := false
		c.untilClosed(func() {
			for !ready && err == nil && c.ctx.Err() == nil && left() > 0 {
				ready, err = run(c, command.RedisAwaitPush{Collection: c.collection, Waiter: waiter, TimeoutMs: left()}, 0)
			}
		})
		if ready && !c.closing {
			continue
		}
		c.release(waiter)
		switch {
		case c.closing:
			return redis.Error("UNBLOCKED the connection is closing")
		case err != nil:
			return errorReply(err)
		}
		return result.Reply
	}
}

// wait answers WAIT.
func (c *conn) wait(args []string) redis.Reply {
	others, err := strconv.ParseInt(args[0], 10, 64)
	if err != nil {
		return errNoInteger()
	}
	timeoutMs, err := strconv.ParseInt(args[1], 10, 64)
	if err != nil {
		return redis.Error("ERR timeout is not an integer or out of range")
	}
	if timeoutMs < 0 {
		return redis.Error("ERR timeout is negative")
	}
	left, reached := c.countdown(timeoutMs), int64(0)
	c.untilClosed(func() {
		for reached < others && err == nil && c.ctx.Err() == nil && left() > 0 {
			var n int64
			n, err = run(c, command.RedisAwaitCopies{Collection: c.collection, Others: others, TimeoutMs: left()}, 0)
			reached = max(reached, n)
		}
	})
	if err != nil {
		return errorReply(err)
	}
	return redis.Integer(reached)
}
