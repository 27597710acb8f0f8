package node

import (
	"maps"
	"slices"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/internal/env"
)

// agreedClock is the best known time of the planet: that of most locations, or else the trusted clock. Lifetimes that other locations
// judge too, such as those of tickets and timers, begin and end by it. The guard's refusal of writes does not protect them: a ticket
// needs no write, and a location that is behind takes writes.
type agreedClock struct {
	*trusted
	majority atomic.Int64 // the time of most locations less the monotonic clock; 0 unless they outvote the trusted clock
}

func (c *agreedClock) WallMs() int64 {
	if offset := c.majority.Load(); offset != 0 {
		return c.Monotonic().Milliseconds() + offset
	}
	return c.trusted.WallMs()
}

// vote follows the other locations if more than half of all known clocks agree with each other, but not with the trusted one. The
// times of the peers are relative to the monotonic clock, so they stay right when the wall clock jumps during a cut.
func (c *agreedClock) vote(peers map[string]int64, limitMs int64) {
	own := c.trusted.offset.Load()
	all := append(slices.Collect(maps.Values(peers)), own)
	slices.Sort(all)
	median, votes := all[len(all)/2], 0
	agrees := func(offset int64) bool { return max(offset-median, median-offset) <= limitMs }
	for _, offset := range all {
		if agrees(offset) {
			votes++
		}
	}
	if agrees(own) || 2*votes <= len(all) {
		median = 0
	}
	c.majority.Store(median)
}

// requestEnv is the machine as requests see it: with the agreed clock.
func (n *Node) requestEnv() env.Env {
	e := n.env
	e.Clock = &n.guard.agreed
	return e
}
