package fabric

import (
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/lockqueue"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
)

// A transaction that reads a document would never commit while another location changes that document faster than the transaction
// runs. Ignoring the change is not serializable, even if it is an increment: another transaction may have seen it already, and not
// this one's writes. So the change waits for a transaction that keeps losing (lockqueue.Hold), as if the network had delayed it.

// remoteWait tracks the waits of one batch of remote entries, which take at most maxLockWait in all.
type remoteWait struct {
	locks    *lockqueue.Queue
	blocker  *lockqueue.Hold // what the next entry must wait for, or nil
	age      uint64          // position in the lock queue; 0 before the first wait
	deadline time.Duration   // monotonic
}

// admit returns how many of the entries can be applied before one must wait. It runs under the sequencing lock.
func (w *remoteWait) admit(core *Core, entries []codec.Entry, clock env.Clock) int {
	holds := w.locks.Holds(w.age)
	if len(holds) == 0 || !w.locks.Pauses.Allows(clock.Monotonic()) {
		return len(entries)
	}
	for i := range entries {
		changes, _ := codec.DecodeChanges(entries[i].Body) // Core.Apply reports a malformed entry
		for _, h := range holds {
			if slices.ContainsFunc(changes, func(ch codec.Change) bool { return isHeld(core, h, &ch) }) {
				w.blocker = h
				return i
			}
		}
	}
	return len(entries)
}

// isHeld reports whether a change must wait for a hold. One of a strong document never does, because ownership orders its writers.
func isHeld(core *Core, h *lockqueue.Hold, ch *codec.Change) bool {
	if ch.Kind != codec.Document || onlyEscrowOps(ch.Ops) {
		return false
	}
	coll, ok := core.schema.Identified(schema.Identity{Name: ch.Collection, Generation: ch.Generation})
	if !ok || coll.Promises.Strong() {
		return false
	}
	// The index entries of a change are unknown before it is merged, so a conflict in an index holds all changes of its collection.
	return h.Covers(core.keys.Document(nil, coll.Number, ch.Key)) ||
		slices.ContainsFunc(coll.Indexes, func(x schema.Index) bool { return h.LostIn(core.keys.IndexSpace(nil, x.Number)) })
}

// wait returns when the hold that admit has found, if any, has ended. It ends the hold itself at the deadline.
func (w *remoteWait) wait(clock env.Clock) {
	if w.blocker == nil {
		return
	}
	now := clock.Monotonic()
	if w.age == 0 {
		w.age, w.deadline = w.locks.NextAge(), now+maxLockWait
	}
	if now < w.deadline {
		timer := clock.Timer(w.deadline - now)
		defer timer.Stop()
		select {
		case <-w.blocker.Released():
		case <-timer.C():
		}
		w.locks.Pauses.Spend(now, clock.Monotonic())
	}
	w.blocker.Release()
	w.blocker = nil
}
