package machine

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// A location can run on several machines, which replicate its store through a Raft log. The leader takes the exclusive right to write
// (Replica.Claim), and is then the owner: it runs the location's databases. The others route clients to it, and may answer reads as
// followers. This file tracks this machine's role, and whether it is fit to be the owner.

// view is an immutable snapshot of this machine's state.
type view struct {
	self     replicated.Member
	group    uint64              // the ID of the Raft group; 0 until the machine has founded or joined one
	stores   *stores             // nil while they are closed
	replica  *replicated.Replica // nil unless the machine takes part in the log
	activity string              // why the machine has no replica, as a status text
	copying  bool                // it is waiting for a copy of the data, or receiving one

	owning   bool // from before Replica.Claim until it has given up ownership
	owner    *replicated.Owner
	location Location   // the running database server; nil unless this machine serves as the owner
	mesh     *connQueue // the location's listener for other locations

	follower        Follower // nil unless the machine answers reads for another owner
	followerClosing bool

	started  bool // Start has returned
	badClock bool // the local clock disagreed with the last trusted clock of an owner
	drained  bool // an operator has asked that it not be the owner
	stopping bool
	refusing bool // the machine is stopping, and refuses requests instead of waiting for an owner
	lowDisk  bool
	damaged  bool // corrupt files were set aside in DamagedFolder, and are still there
	removed  bool // the leader does not list this machine

	outdated chan struct{} // closed when there is a later view
}

// runsServices reports whether the services of an owner or of a follower run here.
func (v *view) runsServices() bool { return v.owning || v.follower != nil || v.followerClosing }

// unfitReason returns why another machine should be the owner, or "".
func (v *view) unfitReason() string {
	switch {
	case v.stopping:
		return "it is stopping"
	case v.removed:
		return "it was removed from the location; `selvedge machine add` takes it back"
	case v.drained:
		return "it is drained"
	case v.replica == nil:
		return v.activity
	case v.badClock, v.location != nil && !v.location.ClockTrusted():
		return "its clock is wrong"
	case v.lowDisk:
		return "its disk is nearly full"
	}
	return ""
}

// state publishes views.
type state struct {
	cfg     *Config
	mu      waitlock.Mutex
	current atomic.Pointer[view]
}

func newState(cfg *Config) *state {
	s := &state{cfg: cfg}
	s.current.Store(&view{self: replicated.Member{Address: cfg.Address}, activity: "it is starting", outdated: make(chan struct{})})
	return s
}

func (s *state) load() *view { return s.current.Load() }

func (s *state) update(change func(*view)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.load()
	next := *old
	change(&next)
	next.outdated = make(chan struct{})
	s.current.Store(&next)
	close(old.outdated)
}

// wake makes all calls of awaitChange return.
func (s *state) wake() { s.update(func(*view) {}) }

// recheckInterval is how often a waiter polls conditions that change without a new view.
const recheckInterval = 20 * time.Millisecond

// awaitChange waits until a view is outdated, for a limited time.
func (s *state) awaitChange(ctx context.Context, v *view, limit time.Duration) {
	timer := s.cfg.Env.Clock.Timer(limit)
	defer timer.Stop()
	select {
	case <-v.outdated:
	case <-timer.C():
	case <-ctx.Done():
	}
}

// awaitView waits until a view meets a condition, or ctx ends.
func (s *state) awaitView(ctx context.Context, condition func(*view) bool) {
	for v := s.load(); !condition(v) && ctx.Err() == nil; v = s.load() {
		s.awaitChange(ctx, v, recheckInterval)
	}
}

// ownerWaitTimeout is how long a client waits for an owner before it is refused.
const ownerWaitTimeout = 10 * time.Second

// retryUntilRouted repeats an attempt to reach the owner until one succeeds. It gives up after ownerWaitTimeout, or when the machine stops.
func (s *state) retryUntilRouted(ctx context.Context, attempt func(*view) bool) bool {
	clock := s.cfg.Env.Clock
	for deadline := clock.Monotonic() + ownerWaitTimeout; ctx.Err() == nil && clock.Monotonic() < deadline; {
		v := s.load()
		if attempt(v) {
			return true
		}
		if v.refusing {
			return false
		}
		s.awaitChange(ctx, v, recheckInterval)
	}
	return false
}

// report is what a machine answers when it is polled.
type report struct {
	About
	Self         replicated.Member   `json:"self"`
	Group        uint64              `json:"group"`
	Members      []replicated.Member `json:"members"` // empty without a replica
	Index        uint64              `json:"index"`   // its position in the shared log
	Started      bool                `json:"started"`
	Leader       bool                `json:"leader"`
	Serving      bool                `json:"serving"`
	Stopping     bool                `json:"stopping"`
	RunsServices bool                `json:"runsServices"` // of an owner or of a follower
	Copying      bool                `json:"copying"`
	Drained      bool                `json:"drained"`
	Hanging      bool                `json:"hanging"` // a write to its disk makes no progress
	Damaged      bool                `json:"damaged"`
	Unfit        string              `json:"unfit"` // why it should not be the owner; empty if it may
	FreeBytes    int64               `json:"freeBytes"`
	WallMs       int64               `json:"wallMs"`
	ClockTrusted bool                `json:"clockTrusted"`
}

// isReplicating reports whether the machine has answered and replicates the shared log. That includes the leader.
func (r *report) isReplicating() bool { return r != nil && len(r.Members) > 0 && !r.Hanging }

func (s *state) report() *report {
	v := s.load()
	r := &report{About: s.cfg.About, Self: v.self, Group: v.group, Started: v.started, Serving: v.location != nil, Copying: v.copying, Drained: v.drained,
		Stopping: v.stopping, RunsServices: v.runsServices(), Damaged: v.damaged, Unfit: v.unfitReason()}
	if v.replica != nil {
		r.Members, r.Index, r.Leader = v.replica.Members(), v.replica.Index(), v.replica.IsLeader()
		if r.Hanging = v.replica.IsDiskStalled(); r.Hanging {
			r.Unfit = "its disk does not answer"
		}
	}
	if usage, err := s.cfg.FS.GetDiskUsage(s.cfg.Data); err == nil {
		r.FreeBytes = int64(usage.AvailBytes)
	}
	r.WallMs = s.cfg.Env.Clock.WallMs() // read first, so that the check covers this reading
	r.ClockTrusted = r.Serving && v.location.ClockTrusted()
	return r
}
