package fabric

import "context"

// Unanswered returns the number of requests that wait for their group commit to become durable.
func Unanswered(f *Fabric) int64 { return f.pipeline.delay.unanswered.Load() }

// InTransit exposes the fast path of Resume, which detects an entry that is neither applied nor lost.
var InTransit = isInTransit

// HoldCommit counts one local commit as pending until answer is called.
func HoldCommit(f *Fabric) (answer func()) {
	f.pipeline.arbiter.Queued()
	return func() { f.pipeline.arbiter.Answered(1) }
}

// HoldSearchRounds stops the rounds in the background for good. pass does one round for each search index.
func HoldSearchRounds(ctx context.Context, f *Fabric) (pass func()) {
	f.merger.turn.acquire(ctx)
	return func() { f.merger.pass(ctx, 1) }
}

// LastKnownLevel returns the feature level that a fabric assumes of its members.
var LastKnownLevel = lastKnownLevel

// HoldBusyGroup runs work while no group can begin, at a fabric that expects many callers. queued tells what waits for the next group.
func HoldBusyGroup(f *Fabric, work func(queued func() (commits int, hasRemote bool))) {
	p := f.pipeline
	p.betweenGroups(func(*Core) {
		p.delay.mu.Lock()
		p.delay.peakCallers = 1000
		p.delay.hasCallers.Store(true)
		p.delay.mu.Unlock()
		work(func() (int, bool) {
			p.queue.mu.Lock()
			defer p.queue.mu.Unlock()
			return len(p.queue.list), p.queue.remote != nil
		})
	})
}
