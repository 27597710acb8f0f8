package fabric

import (
	"bytes"
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/fabric/truncation"
	"github.com/selvedge-db/selvedge/store/kv"
)

// A round of the sweep reads at most this much.
const (
	sweepRoundRecords = 512
	sweepRoundBytes   = 1 << 20
)

// truncations finishes the deferred truncations of a fabric (package truncation). The changelog gets the removal of a masked document
// when its record is replaced, by the sweep or by any other write.
type truncations struct {
	core       *Core
	store      *truncation.Store // Core.db
	disk       Disk
	unfinished truncation.States // as sequenced
	changed    bool              // readers need new states when the open group is applied
	// maskedBy overrides the state for records that the open group has written. It keeps a removal from being reported twice.
	maskedBy map[string]truncation.State
}

func (ts *truncations) state(collection uint32) truncation.State {
	s := ts.unfinished[collection]
	s.Stamp = ts.core.truncated[collection]
	return s
}

// set changes the state of a collection in memory.
func (ts *truncations) set(collection uint32, s truncation.State) {
	ts.changed = ts.changed || !s.Finished() || !ts.unfinished[collection].Finished()
	if coll, ok := ts.core.schema.Numbered(collection); ok {
		s.CRDT = coll.CRDT
	}
	if ts.core.truncated[collection] = s.Stamp; s.Stamp.IsZero() {
		delete(ts.core.truncated, collection)
	}
	if ts.unfinished[collection] = s; s.Finished() {
		delete(ts.unfinished, collection)
	}
}

// record returns the write that stores the state of a collection.
func (ts *truncations) record(collection uint32) sequencer.Put {
	return sequencer.Put{Key: layout.Number(ts.core.keys.State(layout.StateTruncate), collection), Value: ts.state(collection).Encode()}
}

// load reads a stored state, and shows it to readers.
func (ts *truncations) load(key, data []byte) error {
	_, number, _ := layout.Tail(key, 1)
	if len(number) != 4 {
		return corrupt(key, errors.New("the key of a truncation names no collection"))
	}
	s, err := truncation.Decode(data)
	if err != nil {
		return err
	}
	ts.set(binary.BigEndian.Uint32(number), s)
	ts.store.Publish(ts.unfinished)
	ts.changed = false
	return nil
}

// applyGroup applies the batch of a sealed group, together with the states that it changes.
func (ts *truncations) applyGroup(batch kv.Batch, apply func(kv.DB, kv.Batch) (kv.Pending, error)) (kv.Pending, error) {
	if ts.maskedBy = nil; !ts.changed {
		return apply(ts.store.DB, batch)
	}
	ts.changed = false
	return ts.store.PublishWith(ts.unfinished, func() (kv.Pending, error) { return apply(ts.store.DB, batch) })
}

// noteMerged records that only the truncations in earlier can still owe the changelog the removal of a stored record.
func (ts *truncations) noteMerged(dkey []byte, earlier truncation.State) {
	if ts.maskedBy == nil {
		ts.maskedBy = map[string]truncation.State{}
	}
	if _, noted := ts.maskedBy[string(dkey)]; !noted {
		ts.maskedBy[string(dkey)] = earlier
	}
}

// reportOverwritten does the sweep's work for the masked records that the open group has replaced. Their writers took them for
// tombstones, whose removal is in the changelog and which are queued for folding.
func (ts *truncations) reportOverwritten(wallMs int64) error {
	if !ts.unfinished.Sweeping() {
		return nil
	}
	c := ts.core
	var removals removalList
	for _, key := range sortedKeys(c.overlay) {
		dkey := []byte(key)
		ts.noteMerged(dkey, ts.unfinished.Of(dkey))
		state := ts.maskedBy[key]
		if !state.Sweeping() {
			continue
		}
		ts.maskedBy[key] = truncation.State{}
		stored, _, err := ts.store.DB.Get(dkey)
		if err != nil {
			return err
		}
		if !state.Masks(stored) {
			continue
		}
		coll, _ := ts.collection(binary.BigEndian.Uint32(dkey[layout.PrefixLen+1:]))
		removals.add(coll, dkey, stored)
		if c.overlay[key] != nil {
			c.seq.Set(c.keys.Fold(clock.TimeOf(wallMs), coll.Number, key[documentKeyOffset:]), nil)
		}
	}
	removals.record(c.seq)
	return nil
}

// collection returns the collection of a truncation. One that was dropped during the sweep has only its number.
func (ts *truncations) collection(number uint32) (coll *schema.Collection, exists bool) {
	if coll, exists = ts.core.schema.Numbered(number); !exists {
		coll = &schema.Collection{Number: number}
	}
	return coll, exists
}

// droppedSpaces returns the key prefixes of what is left of dropped collections. Only this location's feeds need that.
func (ts *truncations) droppedSpaces() (spaces [][]byte) {
	for number := range ts.unfinished {
		if _, exists := ts.collection(number); !exists {
			spaces = append(spaces, ts.core.keys.DocumentSpace(number), ts.record(number).Key)
		}
	}
	return spaces
}

// upkeep does one round for the first truncation that has work left, and room for it.
func (ts *truncations) upkeep(wallMs int64) (more bool, err error) {
	c := ts.core
	if err := ts.reportOverwritten(wallMs); err != nil { // the round may end the sweep
		return false, err
	}
	for _, number := range slices.Sorted(maps.Keys(ts.unfinished)) {
		state := ts.unfinished[number]
		wasSweeping, hasRoom := state.Sweeping(), true
		work := sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number()}
		switch coll, exists := ts.collection(number); {
		case state.Sweeping() && exists && !ts.isStable(coll) && ts.disk.IsLowOnSpace():
			continue // its tombstones would take room, and could not be folded yet
		case state.Sweeping():
			if hasRoom = !exists || ts.disk.HasRoom(sweepRoundBytes); !hasRoom {
				c.upkeep.stableFresh = true // folding frees the tombstones of earlier rounds
			}
			from := state.Next
			if state.Next, err = ts.sweep(coll, !exists, hasRoom, &work, wallMs); err != nil {
				return false, err
			}
			if state.Next != "" && state.Next == from {
				continue
			}
			if state.Next == "" {
				state.Pending = nil
				if !exists {
					c.deleteSpace(c.keys.DocumentSpace(number))
				}
			}
		case exists && slices.ContainsFunc(state.Fields, func(f truncation.Field) bool { return !c.pub.foldable(coll).Covers(f.Stamp) }):
			continue // earlier writes of the fields can still arrive
		default:
			state = truncation.State{Stamp: state.Stamp}
		}
		if state.Sweeping() {
			ts.unfinished[number] = state // readers need not know the progress
		} else {
			ts.set(number, state)
		}
		if wasSweeping && !state.Sweeping() {
			c.seq.Record([]changelog.Change{{Type: changelog.Drop, Collection: number, Key: sweptKey, Stamp: state.Stamp}})
			c.upkeep.stableFresh = true // folding may have passed the last tombstones
		}
		work.Puts = append(work.Puts, ts.record(number))
		return hasRoom, c.quietly(&work) // without room, deletions go on slowly, so that compactions keep up
	}
	return false, nil
}

// isStable reports whether no entry can arrive that is concurrent with the truncations of a collection.
func (ts *truncations) isStable(coll *schema.Collection) bool {
	pub, stamp := &ts.core.pub, ts.unfinished[coll.Number].Stamp
	return pub.foldable(coll).Covers(stamp) && !pub.mayRestamp(coll, stamp)
}

// sweep replaces the next masked records, and returns the key at which to continue, or "" at the end. It leaves tombstones while a
// concurrent write or a reference can restore the documents, and where CRDT fields may outlive them, which folding judges. Of a
// dropped collection it only reports the removals. Without room it stops before the first tombstone.
func (ts *truncations) sweep(coll *schema.Collection, dropped, hasRoom bool, work *sequencer.Prepared, wallMs int64) (next string, err error) {
	c, state := ts.core, ts.unfinished[coll.Number]
	final := ts.isStable(coll) && len(coll.ReferencedBy) == 0
	records, size := 0, 0
	var removals removalList
	err = each(ts.store.DB, c.keys.Document(nil, coll.Number, state.Next), layout.End(c.keys.DocumentSpace(coll.Number)), func(dkey, record []byte) (err error) {
		if records == sweepRoundRecords || size >= sweepRoundBytes {
			next = string(dkey[documentKeyOffset:])
			return errStopScan
		}
		records, size = records+1, size+len(record)
		if _, written := c.overlay[string(dkey)]; written || !state.Masks(record) {
			return nil
		}
		deletes := final && (codec.RecordQuiet(record) || !codec.RecordHidden(record) && coll.Declared.Empty())
		if !deletes && !hasRoom {
			next = string(dkey[documentKeyOffset:])
			return errStopScan
		}
		removals.add(coll, dkey, record)
		if dropped {
			return nil
		}
		ts.noteMerged(dkey, truncation.State{})
		put := sequencer.Put{Key: bytes.Clone(dkey), Guard: guard(dkey)}
		if deletes {
			work.Deletes = append(work.Deletes, put)
			c.counters.Purges++
			return nil
		}
		put.Value, err = ts.unfinished.Apply(dkey, record)
		work.Puts = append(work.Puts, put, sequencer.Put{Key: c.keys.Fold(clock.TimeOf(wallMs), coll.Number, string(dkey[documentKeyOffset:]))})
		return err
	})
	if errors.Is(err, errStopScan) {
		err = nil
	}
	if err == nil && records > 0 && len(work.Deletes) == records && ts.disk.IsLowOnSpace() {
		ts.deleteSwept(coll.Number, state.Next, next)
	}
	removals.record(c.seq)
	return next, err
}

// deleteSwept deletes by range what a round has deleted key by key. The store can only guess what single deletions free, and may put
// off their compaction. It knows that of a range, and drops the tables within it, which takes no room.
func (ts *truncations) deleteSwept(collection uint32, from, to string) {
	c := ts.core
	space := c.keys.DocumentSpace(collection)
	if len(c.inOpenGroup(space)) > 0 { // the round has not seen a document that the group inserts
		return
	}
	upper := layout.End(space)
	if to != "" {
		upper = c.keys.Document(nil, collection, to)
	}
	c.seq.DeleteRange(c.keys.Document(nil, collection, from), upper)
}
