package machine

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// The machines of a location are the members of a Raft group. Its leader, the owner, serves the location, and the others proxy clients
// to it. Each machine polls the others to learn which are up and which leads. It also compares its wall clock with the owner's,
// because a machine that took over with a wrong clock would assign wrong commit timestamps.

const pollInterval = 250 * time.Millisecond

// peers polls the other machines of the location for their status reports.
type peers struct {
	ctx        context.Context
	cfg        *Config
	state      *state // this machine's state; load returns an immutable snapshot, a view
	link       *link
	timeout    time.Duration // of the regular polls
	pollers    sync.WaitGroup
	open       sync.Map // has each *peer that may have connections as a key, also one that is no longer listed
	clockCheck atomic.Pointer[clockCheck]

	mu   waitlock.Mutex
	byID map[string]*peer
}

func newPeers(ctx context.Context, cfg *Config, s *state, l *link) *peers {
	return &peers{ctx: ctx, cfg: cfg, state: s, link: l, timeout: pollTimeout, byID: map[string]*peer{}}
}

// set replaces the members that are polled.
func (ps *peers) set(members []replicated.Member) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	maps.DeleteFunc(ps.byID, func(id string, _ *peer) bool {
		_, listed := memberByID(members, id)
		return !listed
	})
	for _, m := range members {
		ps.addLocked(m)
	}
}

// add polls one more member, or polls a known one at its new address.
func (ps *peers) add(m replicated.Member) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.addLocked(m)
}

func (ps *peers) addLocked(m replicated.Member) {
	known := ps.byID[m.ID] != nil && ps.byID[m.ID].member.Address == m.Address
	if known || m.ID == ps.state.load().self.ID || ps.ctx.Err() != nil {
		return
	}
	p := newPeer(ps.ctx, ps.link, m)
	ps.byID[m.ID] = p
	ps.open.Store(p, nil)
	ps.pollers.Go(func() {
		defer ps.open.Delete(p)
		defer p.close()
		ps.watch(p)
		_ = env.Sleep(p.ctx, ps.cfg.Env.Clock, ps.cfg.handoverTimeout()) // lets the requests end that were forwarded to it
	})
}

// handleGoAway forwards no more requests to a stopping member, and waits for those that are on their way to it.
func (ps *peers) handleGoAway(_ context.Context, id string) error {
	for key := range ps.open.Range {
		if p := key.(*peer); p.member.ID == id {
			p.goingAway.Store(true)
			p.retireConnections()
		}
	}
	return nil
}

// close waits for the pollers, whose context has ended.
func (ps *peers) close() {
	ps.set(nil)
	ps.pollers.Wait()
}

// watch polls a peer for as long as it is listed.
func (ps *peers) watch(p *peer) {
	clock := ps.cfg.Env.Clock
	answeredAt := clock.Monotonic()
	for wasUp := false; p.ctx.Err() == nil && ps.get(p.member.ID) == p; _ = env.Sleep(p.ctx, clock, pollInterval) {
		sentAt := clock.Monotonic()
		r := p.pollWithin(p.ctx, ps.timeout)
		if r != nil {
			answeredAt = clock.Monotonic()
		}
		switch {
		// One refused poll is no reason to disconnect: the last replies of a machine that has just stopped may still be unread.
		case r == nil && clock.Monotonic()-answeredAt >= pollTimeout && ps.owner(ps.state.load()) != p:
			p.disconnect()
		// Only an owner whose own clock checks pass reports ClockTrusted. A slow answer is ignored, because it looks like an offset.
		case r != nil && r.ClockTrusted && r.Set == ps.cfg.About.Set && (answeredAt-sentAt).Milliseconds() < maxClockOffsetMs:
			ps.compareClock(r.WallMs)
		}
		if wasUp && r == nil && p.ctx.Err() == nil {
			ps.cfg.Log.Warn("another machine of the location does not answer", "other", nameOf(p.member.ID), "address", p.member.Address)
		}
		wasUp = r != nil
	}
}

func (ps *peers) get(id string) *peer {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return ps.byID[id]
}

func (ps *peers) all() []*peer {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return slices.Collect(maps.Values(ps.byID))
}

// owner returns the peer that leads the location, to which clients are proxied. It returns nil if no other machine is known to lead.
func (ps *peers) owner(v *view) *peer {
	if v.replica != nil && !v.removed { // this machine takes part in Raft
		return ps.get(v.replica.Leader().ID)
	}
	p, _ := ps.reportedLeader()
	return p
}

// byName returns the peer with a name, or nil.
func (ps *peers) byName(name string) *peer {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for id, p := range ps.byID {
		if nameOf(id) == name {
			return p
		}
	}
	return nil
}

// nextHop returns the peer through which to reach the named machine, or nil. That is the machine itself if it answers polls,
// and otherwise the owner, which may still reach it. The empty name stands for the owner.
func (ps *peers) nextHop(v *view, name string) *peer {
	if p := ps.byName(name); p != nil && p.current.Load() != nil {
		return p
	}
	return ps.owner(v)
}

// reportedLeader returns the peer whose last report claims leadership, or nil. A deposed leader may briefly still claim it.
func (ps *peers) reportedLeader() (leader *peer, leaderReport *report) {
	for _, p := range ps.all() {
		if r := p.current.Load(); r != nil && r.Leader && (leaderReport == nil || r.Index > leaderReport.Index) {
			leader, leaderReport = p, r
		}
	}
	return leader, leaderReport
}

// reportOf returns the latest report of a member, or nil if it does not answer.
func (ps *peers) reportOf(id string) *report {
	if id == ps.state.load().self.ID {
		return ps.state.report()
	}
	if p := ps.get(id); p != nil {
		return p.current.Load()
	}
	return nil
}

// callAt sends one request to a machine that need not be polled.
func (ps *peers) callAt(ctx context.Context, to replicated.Member, path string, request any) (*report, error) {
	p := newPeer(ctx, ps.link, to)
	defer p.close()
	return p.call(ctx, path, request)
}

// clockCheck relates the owner's trusted wall clock to the monotonic clock here.
type clockCheck struct {
	at     time.Duration
	wallMs int64
}

const (
	clockCheckLifetime = 10 * time.Second
	maxClockOffsetMs   = 100
)

// compareClock records a reading of the owner's clock. If the local clock is too far off, it marks this machine as unfit to lead.
func (ps *peers) compareClock(wallMs int64) {
	ps.clockCheck.Store(&clockCheck{ps.cfg.Env.Clock.Monotonic(), wallMs})
	offset := time.Duration(ps.cfg.Env.Clock.WallMs()-wallMs) * time.Millisecond
	if bad := offset.Abs() > ps.cfg.MaxClockOffset+maxClockOffsetMs*time.Millisecond; bad != ps.state.load().badClock {
		ps.state.update(func(v *view) { v.badClock = bad })
	}
}

// clockChecked reports whether the local wall clock agrees with a recent reading of the last owner's clock, advanced by the time since that reading.
func (ps *peers) clockChecked() bool {
	check, clock := ps.clockCheck.Load(), ps.cfg.Env.Clock
	if check == nil {
		return false
	}
	age := clock.Monotonic() - check.at
	offset := clock.WallMs() - check.wallMs - age.Milliseconds()
	return age < clockCheckLifetime && max(offset, -offset) <= maxClockOffsetMs
}
