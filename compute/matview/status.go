package matview

import (
	"context"
	"sync"

	"github.com/selvedge-db/selvedge/compute/livequery"
	"github.com/selvedge-db/selvedge/fabric"
)

// State is the state of a materialized query at one location.
type State struct {
	Incremental bool    // changed documents are applied one by one; otherwise each change causes a full refresh
	Because     string  // why it needs full refreshes
	Complete    bool    // false during a build, and between the parts of a large change
	Progress    float64 // the progress of the build, in percent
	Fault       string  // the error that keeps it from being up to date
	LeftOut     string  // the documents or rows that were skipped, and why
}

// status tracks the progress of a materialized view. The view's goroutine changes it, and readers wait on it. Progress is
// measured in orders: the sequence numbers of this location's group commits.
type status struct {
	fabric *fabric.Fabric
	done   chan struct{} // closed when the goroutine of the view has ended

	mu         sync.Mutex
	state      State
	order      uint64           // the rows include all commit groups up to this one
	core       *fabric.Core     // the Core that order refers to; a state transfer replaces it and restarts the orders
	rebuilding bool             // the rows were complete and are being rebuilt or changed in several commits; readers wait for the end
	watch      *livequery.Watch // signals the changes that can affect the view; nil at first
	changed    chan struct{}    // closed when state or order changes

	// For a spanning view:
	requested, finished uint64 // the newest round that a reader has asked for, and the newest that has ended
	clearUpTo, cleared  uint64 // the same for rounds that an erasure needs from a failed view; see awaitCleared
	unreachable         bool   // the fault is that another scope does not answer
}

func newStatus(f *fabric.Fabric) *status {
	return &status{fabric: f, core: f.Core(), done: make(chan struct{}), changed: make(chan struct{})}
}

func (s *status) get() State {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

// update changes the state and wakes the waiters.
func (s *status) update(change func(*State)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.state)
	s.wakeLocked()
}

func (s *status) wakeLocked() {
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *status) setWatch(watch *livequery.Watch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watch = watch
}

// markIncomplete records that the rows are temporarily not a consistent result. If they were complete before, readers wait until they are again.
func (s *status) markIncomplete() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rebuilding, s.state.Complete = s.rebuilding || s.state.Complete, false
}

// markCaughtUp records that the rows are complete and include all commit groups of a core up to order.
func (s *status) markCaughtUp(core *fabric.Core, order uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.rebuilding = false; core == s.core && order <= s.order && s.state.Complete {
		return
	}
	s.core, s.order, s.state.Complete, s.state.Progress = core, order, true, 100
	s.wakeLocked()
}

// isBehind reports whether a reader that needs all commit groups up to order has to wait.
func (s *status) isBehind(order uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isBehindLocked(order)
}

func (s *status) isBehindLocked(order uint64) bool {
	awaitable := (s.state.Complete || s.rebuilding) && s.state.Incremental && s.state.Fault == ""
	return awaitable && (s.core != s.fabric.Core() || s.order < order && (s.watch == nil || s.watch.MayHaveChanges(s.order, order)))
}

// awaitOrder waits until isBehind is false for the commit group of core that has the sequence number order.
func (s *status) awaitOrder(ctx context.Context, core *fabric.Core, order uint64) error {
	caughtUp := func() bool {
		if s.fabric.Core() != core {
			order = 0 // a state transfer has restarted the numbers, and the rebuild covers all earlier writes
		}
		return !s.isBehindLocked(order)
	}
	s.mu.Lock()
	watch, behind := s.watch, !caughtUp()
	s.mu.Unlock()
	if behind && watch != nil {
		if err := watch.Await(ctx, order); err != nil {
			return err
		}
	}
	return s.await(ctx, caughtUp)
}

// awaitBuilt returns when the rows are complete or the view has failed.
func (s *status) awaitBuilt(ctx context.Context) error {
	return s.await(ctx, func() bool { return s.state.Complete || s.state.Fault != "" })
}

// await returns when condition is true or the view has ended. It calls condition under s.mu.
func (s *status) await(ctx context.Context, condition func() bool) error {
	for {
		s.mu.Lock()
		ok, changed := condition(), s.changed
		s.mu.Unlock()
		if ok {
			return nil
		}
		select {
		case <-changed:
		case <-s.done:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
