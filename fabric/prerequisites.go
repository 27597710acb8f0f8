package fabric

import (
	"context"
	"time"
)

// A transaction may have to wait for these prerequisites before it commits:
//
//   - Switch: the end of the short hold before an application with migrations switches to its new version.
//   - Deputy: with failover, a connection to a member that can confirm the answer (deputy.go).
//   - Membership: confirmation that the other locations have not removed this one from the fabric.
//   - Resources: ownership of a document or unique value that only one location at a time may write.
//   - Escrow: a large enough share of a bounded counter, such as a stock that is split among the locations.
//   - Locks: the end of an older local transaction that has locked a key which this one writes.
//
// They show only when the transaction is prepared, that is, when its writes are computed from the current state. So the commit loop
// prepares it, acquires the first missing prerequisite, and prepares it again, because others may have written during the wait. A
// transaction with nothing missing is queued for the sequencer, which checks for conflicts and orders this location's commits.
//
// HAZARD: after several conflicts, a transaction is prepared under the sequencer's lock (request.prepareAndSequence). It may then lack a
// new prerequisite, and cannot wait there. That is harmless for key locks, which only reduce retries. A prerequisite that correctness
// depends on must be checked there too.

// acquireFunc waits until one prerequisite of a transaction is met, or returns why it cannot be.
type acquireFunc func(context.Context) error

// nextPrerequisite returns the function that acquires the first missing prerequisite of a prepared transaction, or nil.
//
// The table is in order of acquisition. Each entry runs in every attempt of every commit, so it must be cheap when nothing is
// missing. It must not ask again for what it has obtained or given up, or the commit never ends.
func (p *commitPipeline) nextPrerequisite(t *Prepared, c *commitOptions) acquireFunc {
	for _, kind := range [...]func(*commitPipeline, *Prepared, *commitOptions) acquireFunc{
		(*commitPipeline).requireSwitch, (*commitPipeline).requireDeputy, (*commitPipeline).requireMembership,
		(*commitPipeline).requireResources, (*commitPipeline).requireEscrow, (*commitPipeline).requireLocks,
	} {
		if acquire := kind(p, t, c); acquire != nil {
			return acquire
		}
	}
	return nil
}

// maxLockWait limits the total time that one commit waits for the locks of other transactions. A long query must not block the
// writers of the keys that it reads, so the commit then proceeds, even if the lock holders have to retry again.
const maxLockWait = time.Second

// requireLocks returns a function that waits for an older, retried transaction that has locked a key which this one writes
// (package lockqueue). It returns nil if there is none, or after maxLockWait.
func (p *commitPipeline) requireLocks(t *Prepared, c *commitOptions) acquireFunc {
	older := p.locks.Blocking(&t.Prepared, c.age)
	if older == nil {
		return nil
	}
	now := p.cfg.Env.Clock.Monotonic()
	if c.lockDeadline == 0 {
		c.lockDeadline = now + maxLockWait
	}
	if c.age == 0 {
		c.age = p.locks.NextAge()
	}
	left := c.lockDeadline - now
	if left <= 0 {
		return nil
	}
	return func(ctx context.Context) error {
		timer := p.cfg.Env.Clock.Timer(left)
		defer timer.Stop()
		select {
		case <-older.Released():
		case <-timer.C():
		case <-ctx.Done():
			return timedOut(ctx, "nothing was written; an older transaction works on the same documents")
		}
		return nil
	}
}
