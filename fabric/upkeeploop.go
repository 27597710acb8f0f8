package fabric

import (
	"context"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/fabric/member"
)

// A fabric needs periodic maintenance (upkeep), such as expiring documents and trimming its log. A process may host many idle
// fabrics, so this file runs upkeep often while a fabric is in use, and rarely otherwise.
//
// Replication limits how rarely. Each location tells its peers "I will commit nothing more at or before time T", its closed
// timestamp, and they wait for T to advance. To keep that guarantee across a crash, T never passes an upper bound that is stored on
// disk, the ceiling. So even an idle fabric must wake up to renew the ceiling, unless no other location holds it: then no peer
// waits, and the next commit renews the ceiling itself.

const (
	upkeepInterval       = 250 * time.Millisecond
	roundsPerIdleRenewal = 20 // rounds of upkeep between renewals of the ceiling while idle
	idleInterval         = roundsPerIdleRenewal * upkeepInterval
	idleAloneInterval    = 10 * time.Minute // replaces idleInterval in a fabric that no other location holds
)

// upkeepLoop runs rounds of upkeep until ctx ends.
func (f *Fabric) upkeepLoop(ctx context.Context) {
	defer f.Admission.throttle.Release()
	ctx = WithoutDeputy(ctx)
	failures := &upkeepFailures{cfg: &f.cfg}
	for round := 0; ; round++ {
		interval := time.Duration(0)
		if round > 0 {
			interval = idleIntervalOf(f)
		}
		if !waitForRound(ctx, f, interval) {
			return
		}
		core := f.Core()
		// Readers share a store snapshot, which would keep the store from reclaiming space if it were never released.
		core.held.Drop()
		// Constraints (core.promises) such as unique keys let only one location at a time write a key. Retry any pending transfer of
		// that ownership.
		if core.promises.owners.hasWork(core.state.Load().members) {
			core.promises.owners.notify()
		}
		storeUpgradedMembers(f)
		warnOfStoredContradictions(f)
		// With recent writes, renew in every round. Without them, renew once per idleInterval, even if other work keeps rounds
		// frequent (interval is 0). A longer interval means that there are no peers to renew for.
		renewCeiling := !f.pipeline.idle() || interval == idleInterval || interval == 0 && round%roundsPerIdleRenewal == 0
		for more := true; more && ctx.Err() == nil; {
			f.merger.start(ctx)
			more = f.upkeepRound(renewCeiling)
			more = f.pointsRound() || more                     // maintains time series
			more = activateRound(ctx, f) || more               // activates newly declared constraints
			more = orphansRound(ctx, f, failures) || more      // removes documents whose foreign key has lost its target
			more = expiryEventsRound(ctx, f, failures) || more // removes expired documents
			more = keyExpiryRound(ctx, f, failures) || more    // removes expired Redis keys
			more = uniqueBuildsRound(ctx, f, failures) || more // resolves the duplicates that new unique indexes have met
		}
		failures.report(ctx, "finding the next expiry", f.pipeline.findExpiry())
	}
}

// upkeepFailures rate-limits the calls of Options.OnUpkeepError, because a persistent failure recurs in every round.
type upkeepFailures struct {
	cfg        *Config
	quietUntil time.Duration // on the monotonic clock
}

func (u *upkeepFailures) report(ctx context.Context, task string, err error) {
	if err == nil || ctx.Err() != nil || u.cfg.Options.OnUpkeepError == nil {
		return
	}
	if now := u.cfg.Env.Clock.Monotonic(); u.quietUntil == 0 || now >= u.quietUntil {
		u.quietUntil = now + time.Minute
		u.cfg.Options.OnUpkeepError(fmt.Errorf("%s: %w", task, err))
	}
}

// waitForRound waits for the next upkeep round; interval is 0 for an active fabric. New activity ends an idle wait. A store snapshot that is held
// for readers to share shortens a long wait, because the snapshot must be dropped soon. It returns false when ctx ends.
func waitForRound(ctx context.Context, f *Fabric, interval time.Duration) bool {
	wait, resumed, snapshotHeld := upkeepInterval, (chan struct{})(nil), (<-chan struct{})(nil)
	if interval > 0 {
		// All idle fabrics have their rounds at the same moments, so that they share a disk sync.
		wait, resumed = interval-f.cfg.Env.Clock.Monotonic()%interval, f.pipeline.resumed
	}
	if interval > idleInterval {
		snapshotHeld = f.Core().held.Kept()
	}
	timer := f.cfg.Env.Clock.Timer(wait)
	defer timer.Stop()
	select {
	case <-timer.C():
		return true
	case <-snapshotHeld:
		return waitForRound(ctx, f, idleInterval)
	case <-resumed:
		return waitForRound(ctx, f, 0)
	case <-ctx.Done():
		return false
	}
}

// idleIntervalOf returns how long a fabric can go without upkeep, or 0 if it is in use.
func idleIntervalOf(f *Fabric) time.Duration {
	retention := time.Duration(f.Core().limits.History.AgeMs) * time.Millisecond
	switch {
	case !isIdle(f):
		return 0
	case isAlone(f) && !f.Core().expiry.isSet() && f.Core().redis.expiry.dueMs.Load() == 0: // a long wait would miss the deadline, or a jump of the wall clock
		// Wake up often enough to trim old log entries and reports of write conflicts on time.
		return max(idleInterval, min(idleAloneInterval, retention/conflictRoundsPerHistory))
	}
	return idleInterval
}

// IdleAlone reports whether the fabric is idle and no other location holds it, so that nothing waits for its closed timestamp.
func (f *Fabric) IdleAlone() bool {
	return isAlone(f) && isIdle(f)
}

// Idle reports whether the fabric is idle, so that nothing here waits for the closed timestamp of any location.
func (f *Fabric) Idle() bool { return !f.Core().streams.awaitsWatermark.Load() && isIdle(f) }

// isAlone reports whether only this location holds the fabric, and its closed timestamp may stand still.
func isAlone(f *Fabric) bool {
	if f.Core().streams.awaitsWatermark.Load() {
		return false // expired messages cannot be deleted until the closed timestamp advances
	}
	state := f.Core().state.Load()
	for _, m := range state.members.Members() {
		if m.Origin != state.self && m.State != member.Closed {
			return false // another location still belongs to the fabric
		}
	}
	return state.members.StateOf(state.self) == member.Joined
}

// isIdle reports whether nothing was committed or received for a while, and no upkeep depends on time or on other locations.
func isIdle(f *Fabric) bool {
	if !f.pipeline.idle() {
		return false
	}
	core := f.Core()
	state := core.state.Load()
	if core.promises.owners.hasWork(state.members) || core.redis.expiry.isNear(f.pipeline.wall()) {
		return false
	}
	if core.truncations.store.Sweeping() {
		return false // it may wait for room on the disk
	}
	for _, coll := range state.schema.WithUpkeep() {
		if coll.Expiring() && core.expiry.isNear(f.pipeline.wall()) || coll.Series != nil {
			return false // data expires or is compacted over time
		}
		if len(coll.PendingEscrow) > 0 || len(pendingPromises(coll)) > 0 {
			return false // a new bounded counter or constraint waits for other locations
		}
	}
	return true
}
