package redis

import (
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/presence"
	"github.com/selvedge-db/selvedge/internal/feature"
)

// A transaction must not wait for the network, because other writers wait for it. So an attempt that counts subscribers fails at first.
// The location then asks the others, and runs the transaction again with their answers.

const (
	censusTimeout = 5 * time.Second
	// maxScriptCensuses bounds the attempts of scripts, which can name other channels each time.
	maxScriptCensuses = 16
)

// census has what a batch knows of the subscribers at other locations.
type census struct {
	channels *presence.Rooms
	counts   map[Subscription]int
	taken    int
	open     []string // the channels that the last attempt has missed
	sharded  bool     // of those
}

func (c *census) isOpen() bool { return c != nil && len(c.open) > 0 }

// countsLocally reports whether some location has a version that cannot answer a census.
func countsLocally(c *api.Call) bool { return feature.Lacks(c.Fabric.FeatureLevel(), feature.Repairs) }

// subscribersElsewhere returns a count for each channel. If it lacks some, it fails the attempt.
func (x *execution) subscribersElsewhere(channels *presence.Rooms, names []string, sharded bool) []int {
	counts := make([]int, len(names))
	if !channels.HasPeers() || x.hasLocalChannels() || countsLocally(x.call) {
		return counts
	}
	if x.census == nil {
		x.census = &census{channels: channels, counts: map[Subscription]int{}}
	}
	c := x.census
	c.open, c.sharded = nil, sharded
	for i, name := range names {
		n, known := c.counts[Subscription{Name: name, IsSharded: sharded}]
		if counts[i] = n; !known {
			c.open = append(c.open, name)
		}
	}
	if c.isOpen() {
		x.keyspace.fail(errTooManyCensuses())
	}
	return counts
}

func errTooManyCensuses() error {
	return api.Fail(api.ResourceLimit, "a script may count subscribers at other locations %d times: name all channels in one PUBSUB NUMSUB", maxScriptCensuses)
}

// takeCensus asks the other locations for the channels that the last attempt has missed.
func (x *execution) takeCensus() (err error) {
	c, names := x.census, x.census.open
	if c.open, c.taken = nil, c.taken+1; c.taken >= len(x.Commands)+maxScriptCensuses {
		return errTooManyCensuses()
	}
	ctx, cancel := context.WithTimeout(x.ctx, censusTimeout)
	defer cancel()
	var counts []int
	x.call.Work().Wait(x.ctx, func() { counts, err = c.channels.CountElsewhere(ctx, names, c.sharded) })
	if errors.Is(err, presence.ErrNoAnswer) {
		return api.Fail(api.HomeUnreachable, "the subscribers could not be counted: %v; repeat the command", err)
	} else if err != nil {
		return api.Fail(api.Overloaded, "the subscribers could not be counted: %v; repeat the command", err)
	}
	for i, name := range names {
		c.counts[Subscription{Name: name, IsSharded: c.sharded}] = counts[i]
	}
	return nil
}
