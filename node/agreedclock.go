package node

import (
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// agreedClock is the best known time of the planet, which requests and fabrics go by: that of most locations, or else the trusted
// clock. The guard's refusal of writes is not enough: a ticket needs no write, and a location that is behind takes writes.
//
// A clock is unconfirmed from the start of its location until two clocks agree. A location that is cut off must serve all the same. It
// warns, does not go back behind the time that it can prove, and deletes data only by that time.
type agreedClock struct {
	*trusted
	started time.Duration // on the monotonic clock
	state   atomic.Pointer[clockState]
}

// clockState has its times relative to the monotonic clock, so that they stay right when the wall clock jumps.
type clockState struct {
	Confirmed   bool
	Corrected   bool  // Proven replaces the trusted clock
	Proven      int64 // the time on which locations last agreed, plus the time that this one has run since; 0 if there is none
	DiskFull    bool
	Warning     string // for clients; empty unless the time is in doubt
	StampsAhead bool   // the time is confirmed, but an earlier, wrong one has left the hybrid clocks ahead of it
}

const (
	unconfirmedWarning = "the clock of this location is not confirmed by another location since its start: if it is wrong, so are expiries, timers and seals here"
	jumpedWarning      = "the clock of this location has jumped: expiries here go by its time from before the jump"
)

func (c *agreedClock) WallMs() int64 { return c.wallBy(c.state.Load()) }

func (c *agreedClock) wallBy(s *clockState) int64 {
	if s.Corrected {
		return c.Monotonic().Milliseconds() + s.Proven
	}
	return c.trusted.WallMs()
}

func (c *agreedClock) warning() string { return c.state.Load().Warning }

func (c *agreedClock) stampsAhead() bool { return c.state.Load().StampsAhead }

// provenMs returns a time that has passed for certain, or 0.
func (c *agreedClock) provenMs() int64 {
	if s := c.state.Load(); s.Proven != 0 {
		return c.Monotonic().Milliseconds() + s.Proven
	}
	return 0
}

// deleteUpTo is fabric.Options.DeleteUpTo. Once the location has run for a lifetime, even a wrong clock deletes nothing early: older
// data has had its time, and newer data has arrived by the same clock. A full disk ends the caution, because it stops all writes.
func (c *agreedClock) deleteUpTo(lifetimeMs int64) int64 {
	if s := c.state.Load(); s.Confirmed || s.DiskFull || (c.Monotonic()-c.started).Milliseconds() >= lifetimeMs {
		return c.WallMs()
	}
	return c.provenMs()
}

// afterVote returns the state that follows from the clocks of this location and of its peers. Without a majority, a correction stays
// until the own clock agrees with it.
func (s clockState) afterVote(own int64, peers map[string]int64, limitMs int64) clockState {
	agree := func(a, b int64) bool { return math.Abs(float64(a)-float64(b)) <= float64(limitMs) }
	all := append(slices.Collect(maps.Values(peers)), own)
	slices.Sort(all)
	median, votes := all[len(all)/2], 0
	for _, offset := range all {
		if agree(offset, median) {
			votes++
		}
	}
	switch hasMajority := votes > 1 && 2*votes > len(all); {
	case hasMajority && agree(own, median):
		s.Confirmed, s.Corrected, s.Proven = true, false, own
	case hasMajority:
		s.Confirmed, s.Corrected, s.Proven = true, true, median
	case !s.Confirmed:
		s.Corrected = s.Proven != 0 && own < s.Proven && !agree(own, s.Proven)
	case len(peers) == 0 || agree(own, s.Proven):
		s.Corrected = false
	}
	return s
}

// agreedEnv is the machine as requests and fabrics see it.
func (n *Node) agreedEnv() env.Env {
	e := n.env
	e.Clock = &n.guard.agreed
	return e
}
