package node

import (
	"context"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/rpc"
)

// This file keeps the state of the agreed clock current: from the guard's peers, across restarts, and on the followers of an owner.

// vote updates the agreed clock, and returns what to tell the operator, if anything. The caller holds mu.
func (g *guard) vote(verdict clock.Verdict, stampMs int64) (report string) {
	if g.follows {
		return ""
	}
	old, oldMs := g.agreed.state.Load(), g.agreed.WallMs()
	s := old.afterVote(g.trusted.offset.Load(), g.peers, g.clock.Limit())
	s.DiskFull, s.Warning = g.reasons[fabric.DiskGate] != "", ""
	nowMs := g.agreed.wallBy(&s)
	if len(g.peers) > 0 && stampMs-nowMs > 2*max(g.clock.Limit(), clock.DefaultMaxOffset) { // a peer's lead and a restart explain less
		g.futureMs = stampMs
	}
	s.StampsAhead = s.Confirmed && nowMs < g.futureMs
	switch {
	case !s.Confirmed:
		s.Warning = unconfirmedWarning
	case verdict == clock.Jumped && !s.Corrected:
		s.Warning = jumpedWarning
	case s.StampsAhead:
		s.Warning = fmt.Sprintf("a wrong clock has left the timestamps of this location at %s: until then its writes reach no other location, and seals misjudge them",
			time.UnixMilli(g.futureMs).UTC().Format(time.RFC3339))
	}
	g.agreed.state.Store(&s)
	hasServed := g.reasons[unheard] == ""
	if aheadMs := oldMs - nowMs; hasServed && s.Confirmed && !old.Confirmed && max(aheadMs, -aheadMs) > g.clock.Limit() {
		side := "ahead of"
		if aheadMs < 0 {
			side = "behind"
		}
		return fmt.Sprintf("for %s since its start, this location went by a time %s %s the others: check the tickets, timers, expiries and seals of that period",
			(g.env.Monotonic() - g.agreed.started).Round(time.Second), (time.Duration(aheadMs) * time.Millisecond).Abs().Round(time.Second), side)
	}
	return ""
}

// resume continues from the proven time of the last run. The time between the runs is unknown, so it does not count.
func (g *guard) resume(provenMs int64) {
	if provenMs == 0 {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.agreed.state.Store(&clockState{Proven: provenMs - g.env.Monotonic().Milliseconds()})
	g.vote(g.look(), 0)
}

func (n *Node) systemStampMs() int64 {
	if system := n.fabricByID(registry.SystemID); system != nil {
		return system.fabric.LastTime().Millis()
	}
	return 0
}

// provenInterval is how often a location with peers stores its proven time.
const provenInterval = 10 * time.Second

// confirmIfAlone confirms the clock of the only location of a planet, which has nothing to compare it with.
func (n *Node) confirmIfAlone() (alone bool) {
	system := n.fabricByID(registry.SystemID)
	if system == nil {
		return false
	}
	if _, members := system.fabric.Known(); len(members.Counted()) != 1 { // none are known while the fabric is copied
		return false
	}
	if g := n.guard; !g.agreed.state.Load().Confirmed {
		g.mu.Lock()
		g.agreed.state.Store(&clockState{Confirmed: true})
		g.mu.Unlock()
		g.release()
	}
	return true
}

// limitHold ends the hold of a start, at once or after the wait for other clocks. A machine that takes over does not wait, if its
// clock agrees with that of the last owner.
func (n *Node) limitHold() {
	if owned := n.shared.owned; n.confirmIfAlone() || owned != nil && owned.ClockChecked {
		n.guard.release()
	} else {
		n.go_(n.guard.untilHeard)
	}
}

// storeProvenTime runs until the context ends.
func (n *Node) storeProvenTime(ctx context.Context) {
	for env.Sleep(ctx, n.env.Clock, provenInterval) == nil {
		alone := n.confirmIfAlone() // the others may have been evicted
		if ms := n.guard.agreed.provenMs(); !alone && ms != 0 && n.db.ReadOnly() == nil {
			if err := n.registry.Put(registry.ProvenKey, ms); err != nil {
				n.log.Debug("the proven time was not stored", "error", err)
			}
		}
	}
}

// reportClock logs what the guard tells of a wrong start, because events end with the process.
func (n *Node) reportClock(text string) {
	n.log.Error(text)
	n.note(api.EventError, "clock", "", "%s", text)
}

// forFollower returns the state with Proven in Unix milliseconds, because each machine has its own monotonic clock.
func (c *agreedClock) forFollower(context.Context, any) (clockState, error) {
	s := *c.state.Load()
	if s.Proven != 0 {
		s.Proven += c.Monotonic().Milliseconds()
	}
	return s, nil
}

// copyClock takes over the state of the owner, which hears the other locations. A late reply errs towards an earlier time.
func (f *follower) copyClock(ctx context.Context) error {
	s, err := rpc.CallJSON[clockState](ctx, f.Owner, callClock, nil)
	if err != nil {
		return err
	}
	if s.Proven != 0 {
		s.Proven -= f.node.env.Clock.Monotonic().Milliseconds()
	}
	f.node.guard.agreed.state.Store(&s)
	return nil
}

func (f *follower) followClock(ctx context.Context) {
	for env.Sleep(ctx, f.node.env.Clock, 2*clockEvery) == nil {
		_ = f.copyClock(ctx) // a lost connection ends the follower
	}
}
