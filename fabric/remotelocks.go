package fabric

import (
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/lockqueue"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// A transaction that reads a document would never commit while another location changes that document faster than the transaction
// runs. Ignoring the change is not serializable, even if it is an increment: another transaction may have seen it already, and not
// this one's writes. So the change waits for a transaction that keeps losing (lockqueue.Hold), as if the network had delayed it.

// maxDeferredBytes is the size of deferred entries at which their wait ends early.
const maxDeferredBytes = 16 << 20

// RemoteQueue applies the entries of other locations without blocking on holds. It defers an entry that a hold covers, and the entries
// that causally follow it, for at most maxLockWait. It belongs to one goroutine.
type RemoteQueue struct {
	Fabric *Fabric

	deferred []codec.Entry
	bytes    int             // of their bodies
	firsts   []clock.Stamp   // the first deferred entry of each origin
	blocker  *lockqueue.Hold // what the first of all waits for
	since    time.Duration   // when that wait began; monotonic
	age      uint64          // position in the lock queue; 0 while nothing is deferred
	deadline time.Duration   // monotonic; valid while age is set
}

// Waiting tells when to call Apply even without new entries: once released is closed, or after timeout. released is nil if nothing is deferred.
func (q *RemoteQueue) Waiting() (released <-chan struct{}, timeout time.Duration) {
	if q.blocker == nil {
		return nil, 0
	}
	return q.blocker.Released(), max(0, q.deadline-q.now())
}

// Apply is like Fabric.ApplyRemote, but may defer entries. It also applies those whose wait has ended.
func (q *RemoteQueue) Apply(entries []codec.Entry) ([]Refusal, error) {
	if q.blocker != nil && (q.blocker.IsReleased() || q.isOverdue()) {
		entries = append(q.take(), entries...)
	}
	refused, err := q.Fabric.applyRemote(remoteBatch{entries: entries, queue: q})
	if err != nil {
		q.take() // their dependencies may be missing
	} else if len(refused) > 0 { // a later call would not know which deferred entries depend on the refused ones
		return q.flush(refused)
	}
	if q.blocker == nil {
		q.age = 0
	}
	return refused, err
}

// Flush applies the deferred entries in spite of holds.
func (q *RemoteQueue) Flush() ([]Refusal, error) { return q.flush(nil) }

func (q *RemoteQueue) flush(refused []Refusal) ([]Refusal, error) {
	if q.age = 0; q.blocker == nil {
		return refused, nil
	}
	return q.Fabric.applyRemote(remoteBatch{entries: q.take(), refused: refused})
}

func (q *RemoteQueue) now() time.Duration { return q.Fabric.cfg.Env.Clock.Monotonic() }

func (q *RemoteQueue) isOverdue() bool { return q.age != 0 && q.now() >= q.deadline }

// take ends the current wait and its hold, and returns the deferred entries.
func (q *RemoteQueue) take() []codec.Entry {
	if q.blocker != nil {
		q.blocker.Release()
		q.Fabric.pipeline.locks.Pauses.Spend(q.since, q.now())
	}
	entries := q.deferred
	q.deferred, q.bytes, q.firsts, q.blocker = nil, 0, nil, nil
	return entries
}

// admit returns how many of the entries can be applied before one must wait. If that is none, it has deferred the first. It runs under
// the sequencing lock. A nil queue admits all.
func (q *RemoteQueue) admit(core *Core, entries []codec.Entry) int {
	if q == nil {
		return len(entries)
	}
	locks := &q.Fabric.pipeline.locks
	holds := locks.Holds(q.age)
	if len(holds) > 0 && (q.isOverdue() || !locks.Pauses.Allows(q.now())) {
		holds = nil
	}
	for i := range entries {
		e := &entries[i]
		if h := holdOf(core, holds, e); h != nil || q.followsDeferred(e) {
			if i == 0 {
				q.add(e, h)
			}
			return i
		}
	}
	return len(entries)
}

func (q *RemoteQueue) followsDeferred(e *codec.Entry) bool {
	return slices.ContainsFunc(q.firsts, func(first clock.Stamp) bool { return first.Origin == e.Stamp.Origin || e.Deps.Covers(first) })
}

func (q *RemoteQueue) add(e *codec.Entry, h *lockqueue.Hold) {
	if q.blocker == nil {
		q.blocker, q.since = h, q.now()
	}
	if q.age == 0 {
		q.age, q.deadline = q.Fabric.pipeline.locks.NextAge(), q.since+maxLockWait
	}
	if !slices.ContainsFunc(q.firsts, func(first clock.Stamp) bool { return first.Origin == e.Stamp.Origin }) {
		q.firsts = append(q.firsts, e.Stamp)
	}
	q.deferred = append(q.deferred, *e)
	if q.bytes += len(e.Body); q.bytes > maxDeferredBytes {
		q.deadline = q.since
	}
}

// holdOf returns the first of the holds that covers a change of the entry, or nil.
func holdOf(core *Core, holds []*lockqueue.Hold, e *codec.Entry) *lockqueue.Hold {
	if len(holds) == 0 {
		return nil
	}
	changes, _ := codec.DecodeChanges(e.Body) // Core.Apply reports a malformed entry
	for _, h := range holds {
		if slices.ContainsFunc(changes, func(ch codec.Change) bool { return isHeld(core, h, &ch) }) {
			return h
		}
	}
	return nil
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
