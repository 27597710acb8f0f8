package redis

import (
	"context"
	"math"
	"strconv"

	verbs "github.com/selvedge-db/selvedge/api/redis"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/redis"
)

// untilClosed runs a wait with a context of the connection that ends when the client has gone, or the machine shuts down. What the client
// sends meanwhile stays in the reader, up to the size of a command.
func (c *conn) untilClosed(wait func()) {
	c.blocked = true
	c.server.counters.blocked.Add(1)
	c.flush()
	outer := c.ctx
	ctx, cancel := context.WithCancel(outer)
	stop := c.readAhead(c.login.maxBytes, cancel)
	c.ctx = ctx
	wait()
	c.ctx, c.closing = outer, c.closing || ctx.Err() != nil
	stop()
	c.blocked = false
	c.server.counters.blocked.Add(-1)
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
	left, try := c.countdown(timeoutMs), command.RedisPop{Collection: c.collection, Command: args}
	result, err := run(c, try, size)
	if try.Waiter, try.Command = result.Waiter, redis.Resume(args, result.Reply); try.Waiter != "" {
		c.untilClosed(func() { result, err = c.awaitPop(&try, left) })
	}
	if err == nil && result.Waiter == "" {
		return result.Reply
	}
	c.release(try.Waiter)
	switch {
	case err != nil && (!c.closing || errcode.From(err).InDoubt):
		return errorReply(err)
	case c.closing:
		return redis.Error("UNBLOCKED the connection is closing")
	}
	return result.Reply
}

// awaitPop repeats a pop whenever it may succeed. The result has a waiter if the time is over, or the client has gone. The first wait
// happens even without time left, because a try whose keys have their home elsewhere has not looked at them.
func (c *conn) awaitPop(try *command.RedisPop, left func() int64) (verbs.PopResult, error) {
	result := verbs.PopResult{Reply: redis.Reply{Kind: redis.KindNullArray}, Waiter: try.Waiter}
	for first := true; c.ctx.Err() == nil && (first || left() > 0); first = false {
		ready, err := run(c, command.RedisAwaitPush{Collection: c.collection, Waiter: try.Waiter, TimeoutMs: max(left(), 0)}, 0)
		if ready && c.ctx.Err() == nil {
			result, err = run(c, *try, 0)
		}
		if err != nil || result.Waiter == "" {
			return result, err
		}
		try.Waiter, try.Command = result.Waiter, redis.Resume(try.Command, result.Reply)
	}
	return result, nil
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
