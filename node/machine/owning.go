package machine

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// The machines of a location form a Raft group. Its leader (the owner) runs the database server, so "starting the location" here means
// starting that server on this machine. A leader that becomes unfit, say because it is drained or its disk is nearly full, hands over to a
// fit machine if there is one. A view is an immutable snapshot of this machine's status.

// runAsOwner serves the location while this machine is the Raft leader (the owner), until it is deposed or transfers
// leadership. It returns only fatal errors.
func (l *lifecycle) runAsOwner(ctx context.Context, replica *replicated.Replica) error {
	l.state.update(func(v *view) { v.owning = true })
	defer l.state.update(func(v *view) { v.owning = false })
	if l.handOver(ctx, replica) {
		return nil
	}
	if v := l.state.load(); v.badClock { // its commit timestamps would be wrong for good, and documents would expire early
		l.cfg.Log.Error("this machine cannot own the location: set its clock, and restart it")
		l.state.awaitChange(ctx, v, pollInterval)
		return nil
	}
	owner, err := replica.Claim() // commits the record that makes this machine the writer, and fences earlier owners
	if err == nil {
		err = l.runLocation(owner, replica)
	}
	if final := l.matchFinalError(err); final != nil {
		l.stopOtherMachines(ctx, final)
		return err
	}
	if err != nil && !errors.Is(err, replicated.ErrDeposed) && !l.cfg.Host.Restartable(err) {
		return err
	}
	if err != nil {
		l.cfg.Log.Warn("the location has stopped on this machine", "reason", err)
		_ = env.Sleep(ctx, l.cfg.Env.Clock, recheckInterval)
	}
	l.handOver(ctx, replica)
	return nil
}

// runLocation starts the location and serves it until it stops. It returns nil if the location was stopped for a handover.
func (l *lifecycle) runLocation(owner *replicated.Owner, replica *replicated.Replica) error {
	ctx, stepDown := context.WithCancel(owner.Context())
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer owner.Close() // the location closes it too, unless its start fails early
	defer stepDown()
	watcher.Go(func() {
		defer stepDown()
		for v := l.state.load(); ctx.Err() == nil && !v.stopping; v = l.state.load() {
			// Step down if another machine should be the owner, and one is able to take over.
			if v.unfitReason() != "" && l.machine.members.findSuccessor(ctx, replica) != nil {
				if v.location != nil && !v.location.ClockTrusted() {
					l.state.update(func(v *view) { v.badClock = true })
				}
				return
			}
			l.state.awaitChange(ctx, v, pollInterval)
		}
	})
	location, err := l.cfg.Host.StartLocation(ctx, Ownership{Machine: l.machine, Store: owner, Mesh: meshNet{l.cfg, l.state, owner}, ClockChecked: l.peers.clockChecked(),
		Takeover: l.isTakeover(ctx)})
	if err == nil {
		err = l.serve(ctx, owner, location)
	}
	if errors.Is(owner.Err(), replicated.ErrDeposed) && l.matchFinalError(err) == nil {
		return owner.Err()
	}
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

// isTakeover reports whether the location was already running, on this machine or on another that answers.
func (l *lifecycle) isTakeover(ctx context.Context) bool {
	return l.state.load().started || slices.ContainsFunc(l.peers.all(), func(p *peer) bool {
		r := p.poll(ctx)
		return r != nil && r.Started
	})
}

// matchFinalError returns the error of Config.FatalErrors that err wraps, or nil. Such an error means that the whole location has left the
// cluster or was removed from it, so no other machine should take over.
func (l *lifecycle) matchFinalError(err error) *FatalError {
	for _, final := range l.cfg.FatalErrors {
		if errors.Is(err, final.Err) {
			return &final
		}
	}
	return nil
}

// stopOtherMachines stops the other machines. One that misses this gets the same error if it takes over.
func (l *lifecycle) stopOtherMachines(ctx context.Context, final *FatalError) {
	var calls sync.WaitGroup
	for _, p := range l.peers.all() {
		calls.Go(func() { _, _ = p.call(ctx, stopPath+"?kind="+final.Kind, final.Err.Error()) })
	}
	calls.Wait()
}

func (l *lifecycle) serve(ctx context.Context, owner *replicated.Owner, location Location) (err error) {
	l.state.update(func(v *view) { v.owner, v.location = owner, location })
	l.cfg.Log.Info("this machine owns the location")
	select {
	case <-ctx.Done():
	case err = <-location.Failed():
	}
	l.state.update(func(v *view) { v.owner, v.location, v.mesh = nil, nil, nil })
	if err := location.Close(context.WithoutCancel(ctx)); err != nil && !errors.Is(err, replicated.ErrDeposed) {
		l.cfg.Log.Warn("stopping the location", "error", err)
	}
	return err
}

// handOver passes the leadership on if this machine is unfit to own and another is fit. It reports whether it did.
func (l *lifecycle) handOver(ctx context.Context, replica *replicated.Replica) bool {
	reason := l.state.load().unfitReason()
	if reason == "" || !replica.IsLeader() {
		return false
	}
	transfer, cancel := context.WithTimeout(ctx, l.cfg.handoverTimeout())
	defer cancel()
	next := l.machine.members.findSuccessor(transfer, replica)
	if next == nil {
		return false
	}
	if err := replica.Transfer(transfer, next.member); err != nil {
		l.cfg.Log.Warn("the handover has failed", "to", nameOf(next.member.ID), "error", err)
		return false
	}
	l.cfg.Log.Info("this machine has handed the location over", "to", nameOf(next.member.ID), "because", reason)
	// Client requests wait on this machine until they can be forwarded, so wait for the successor to serve. That takes a while if it has
	// many fabrics to open.
	ctx, cancel = context.WithTimeout(ctx, ownerWaitTimeout)
	defer cancel()
	for r := next.poll(ctx); r != nil && !r.Serving && r.Unfit == "" && (r.Leader || transfer.Err() == nil); r = next.poll(ctx) {
		_ = env.Sleep(ctx, l.cfg.Env.Clock, recheckInterval)
	}
	return true
}
