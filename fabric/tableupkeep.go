package fabric

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

// Stream processors keep their state, such as a running count per key, in ordered key-value maps called state tables. This file
// collects the two kinds of garbage that those leave behind:
//
//   - Updates of a replicated table travel in the replication log, which would keep every value that the count ever had. Once all
//     replicas have a log entry, stripLog rewrites it without these key-value pairs ("cells").
//   - Each table belongs to an object such as a subscription or a collection, its owner. When the owner has been deleted,
//     deleteOwnerless finds the table and deletes it too.
//
// Each replica does this for itself, in bounded rounds that write no log entries.

const (
	tableSweepIntervalMs = 1000    // between two searches for state tables without an owner
	maxStripRoundBytes   = 8 << 20 // bytes of log records that one round reads
)

// tableSweep is the progress of deleteOwnerless. One pass over all tables can take many rounds.
type tableSweep struct {
	cursor []byte // the record at which it continues; nil at the beginning
	lastMs int64  // wall time of the last round
	// missingOwners maps each missing owner that this pass has found to the version vector that this location had applied when it first
	// noticed. previousMissingOwners is the same for the previous pass.
	missingOwners, previousMissingOwners map[tableOwner]clock.Vector
}

// upkeep adds one round of garbage collection to the pending write batch, and reports whether more work is waiting.
func (ts *Tables) upkeep(wallMs int64) (more bool, err error) {
	c := ts.core
	// The round reads the store, so it must wait while the pending batch appends to or truncates the log. It also waits while the
	// fabric is still being copied to this location (Self is 0): unreplicated tables would look orphaned until their owners arrive.
	batchChangesLog := len(c.openLog) > 0 || c.cut
	if batchChangesLog || c.Self() == 0 {
		return false, nil
	}
	if more, err = ts.stripLog(); err != nil {
		return false, err
	}
	moreOwnerless, err := ts.deleteOwnerless(wallMs)
	return more || moreOwnerless, err
}

// stripLog removes the table updates from the log entries that every replica has.
func (ts *Tables) stripLog() (more bool, err error) {
	if ts.stripCursor == nil {
		return false, nil
	}
	c := ts.core
	// This key range is a queue of the log entries that still carry cells, and ts.stripCursor is where its scan resumes. Rewrite and
	// dequeue the entries in order, until the round is full or an entry has not reached every replica.
	space := c.keys.Space(nil, layout.Stripping)
	queue, err := c.take(ts.stripCursor, layout.End(space), upkeepChunk+1) // one key more than a round handles
	if err != nil {
		return false, err
	}
	work, size := sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number()}, 0
	ts.stripCursor = nil
	for i, queued := range queue {
		stamp, err := codec.DecodeStamp(queued[len(space):])
		if err != nil {
			return false, corrupt(queued, err)
		}
		more = i == upkeepChunk || size >= maxStripRoundBytes
		if more || !c.pub.stable.Covers(stamp) { // stable is the version vector that all replicas have reached
			ts.stripCursor = queued
			break
		}
		key := c.keys.LogRecord(nil, stamp.Origin, stamp.Time)
		record, err := c.current(key)
		if err != nil {
			return false, err
		}
		work.Deletes = append(work.Deletes, sequencer.Put{Key: queued})
		if record == nil {
			continue // it was trimmed, or left out of a snapshot
		}
		size += len(record)
		if record, err = codec.StripCells(stamp.Time, record); err != nil {
			return false, corrupt(key, err)
		}
		work.Puts = append(work.Puts, sequencer.Put{Key: key, Value: record, Guard: guard(key)})
	}
	return more, c.quietly(&work) // commits without a log entry
}

// deleteOwnerless examines a bounded number of tables, and deletes those whose owner is permanently removed.
func (ts *Tables) deleteOwnerless(wallMs int64) (more bool, err error) {
	c, s := ts.core, &ts.sweep
	if wallMs >= s.lastMs && wallMs < s.lastMs+tableSweepIntervalMs {
		return false, nil
	}
	space, from := c.keys.Space(nil, layout.Tables), s.cursor
	if from == nil {
		from, s.missingOwners, s.previousMissingOwners = space, map[tableOwner]clock.Vector{}, s.missingOwners
	}
	s.cursor, s.lastMs = nil, wallMs
	work, seen := sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number()}, 0
	err = eachTable(c.db, from, layout.End(space), func(id TableID, _ int64) (bool, error) {
		if seen++; seen > upkeepChunk {
			s.cursor = id.recordKey(c.keys)
			return false, nil
		}
		exists, err := ts.ownerExists(c.db, c.schema, id.owner)
		if err == nil && !exists && ts.ownerRemovalIsStable(id.owner) {
			work.Writers = append(work.Writers, ts.deletion(id))
		}
		return true, err
	})
	if err != nil {
		return false, err
	}
	if more = s.cursor != nil && len(work.Writers) > 0; more {
		s.lastMs = 0 // the next round need not wait for the interval
	}
	return more, c.quietly(&work)
}

// ownerRemovalIsStable reports whether the deletion of an owner has reached every replica. Until then the owner can come back: if the
// location that deleted it is forced out of the fabric, its last writes may be discarded.
func (ts *Tables) ownerRemovalIsStable(o tableOwner) bool {
	if o.isLocal() {
		return true
	}
	// The vector that was applied when the owner was first missed covers the removal, so wait until every replica has reached it.
	s := &ts.sweep
	applied, noticed := s.previousMissingOwners[o]
	if !noticed {
		applied = ts.core.pub.vector
	}
	s.missingOwners[o] = applied
	return ts.core.pub.stable.Dominates(applied)
}
