package redis

import (
	"time"

	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/redis"
)

// Clients of a single Redis server do not repeat a command after TRYAGAIN: a worker exits, or leaves its finished job to run again.
// They do expect a slow network. So in edition 2 the connection repeats the commands that a short partition has stopped.

const (
	maxPartitionWait    = 30 * time.Second
	partitionRetryPause = 100 * time.Millisecond
	// longPartitionMemory is how long after its last failure a connection that has waited in vain does not wait again. Otherwise
	// each command for an unreachable key would hold up those for the reachable ones behind it.
	longPartitionMemory = time.Minute
)

// runBatch runs commands as one transaction. A repeated one has lost its watch, so its EXEC gives a null reply.
func (c *conn) runBatch(request command.Redis, bytes int) ([]redis.Reply, error) {
	replies, err := run(c, request, bytes)
	if !lacksHome(err) {
		return replies, err
	}
	clock := c.server.clock
	if began := clock.Monotonic(); began >= c.failsFastUntil && c.waitsForHomes() {
		c.untilClosed(func() {
			for lacksHome(err) && clock.Monotonic()-began < maxPartitionWait && env.Sleep(c.ctx, clock, partitionRetryPause) == nil {
				replies, err = run(c, request, 0)
			}
		})
	}
	if lacksHome(err) {
		c.failsFastUntil = clock.Monotonic() + longPartitionMemory
	}
	return replies, err
}

// lacksHome reports whether a request has failed for an unreachable home, and has written nothing.
func lacksHome(err error) bool {
	if err == nil {
		return false
	}
	e := errcode.From(err)
	return e.Code == errcode.HomeUnreachable && !e.MayHaveWritten()
}

func (c *conn) waitsForHomes() bool {
	status, err := run(c, command.RedisStatus{}, 0)
	return err == nil && status.WaitsForHomes
}
