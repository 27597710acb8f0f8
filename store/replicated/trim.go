package replicated

import (
	"time"

	"github.com/hashicorp/raft"
)

const (
	// The log is truncated after trimInterval or trimBytes, whichever comes first. Both bound what a restart replays.
	trimInterval = time.Minute
	trimBytes    = 64 << 20
	// The log may grow to catchUpFactor times RetainBytes for a machine that is catching up. If the log were truncated while the
	// machine receives a copy of the store, it would need another copy, and might never finish.
	catchUpFactor = 4
)

// Retention says which entries other machines still need.
type Retention struct {
	Needed            uint64 // the lowest Index of all members
	NeededByReachable uint64 // the lowest Index of the members that answer
	RetainBytes       int64  // how much is kept for a member that does not answer
}

// Trim takes a snapshot and truncates the log, if that is due. One goroutine calls it regularly.
func (r *Replica) Trim(keep Retention) error {
	log, now := r.cfg.Log, r.cfg.Clock.Monotonic()
	previous := log.snapshot.Load().Meta.Index
	if now-r.lastTrim < trimInterval && log.bytesFrom(previous) < min(trimBytes, keep.RetainBytes) {
		return nil
	}
	size := log.bytesFrom(0)
	allowCatchUp := size/catchUpFactor < keep.RetainBytes
	if allowCatchUp && keep.NeededByReachable < previous {
		return nil
	}
	if r.Index() > previous {
		if err := r.await(r.ctx, func() raft.Future { return r.raft.Snapshot() }); err != nil {
			return err
		}
	}
	r.lastTrim = now
	first := log.snapshot.Load().Meta.Index
	if allowCatchUp {
		first = min(first, keep.NeededByReachable)
	}
	if log.bytesFrom(keep.Needed) < keep.RetainBytes {
		first = min(first, keep.Needed)
	}
	return guardedLog{log, r}.write(func() error { return log.truncateBefore(first) })
}
