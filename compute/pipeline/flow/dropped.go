package flow

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric/state"
)

// A pipeline is a program of streaming queries, which keep their state as key-value pairs (cells) in one table, each under its own id.
// When a new version of the program drops or restarts a query, its cells are deleted. The query may have emitted provisional rows, the
// early results of windows that are still open. They are retracted first, because no final row will follow.
//
// That may be too much for one step (one transaction), so the remaining key ranges are queued under the id 0, which no query has.
// The queue reuses state.Timers, a stored queue sorted by time. The phase takes the place of the time, which puts all retractions first:
//
//	(phase, key prefix of the range) -> the key at which to resume, without the prefix
const (
	retractPhase = iota // the range holds provisional rows, each of which needs a retraction
	deletePhase
)

// deletedBytesPerWork is how many bytes of deleted cells count as one unit of maxStepWork.
const deletedBytesPerWork = 16

func droppedRanges(table *state.Table) state.Timers { return state.NewTimers(table, []byte{0}) }

// drop schedules the removal of the cells of the query whose operators c holds.
func (c *chain) drop(table *state.Table) {
	for _, op := range c.all {
		if _, ok := op.(previewer); ok { // a window that can emit provisional rows, which it stores under previewSpace
			droppedRanges(table).Insert(retractPhase, op.base().key(previewSpace), nil)
		}
	}
	droppedRanges(table).Insert(deletePhase, c.prefix(), nil)
}

// removeDropped retracts the provisional rows of dropped queries and deletes their cells. It returns false if the step reached its limits first.
// New events wait until it is done, because the old cells count towards Run.MaxBytes.
func removeDropped(r *Run) (done bool) {
	ranges := droppedRanges(r.table)
	return ranges.Fire(deletePhase, func(phase int64, prefix, resumeAt []byte) bool { // visits the queued ranges of both phases
		from, to, finished := slices.Concat(prefix, resumeAt), state.PrefixEnd(prefix), true
		r.table.Scan(from, to, func(key, cell []byte) bool {
			if r.stepFull() {
				to, finished = bytes.Clone(key), false
				return false
			}
			if r.work += cellWork + (len(key)+len(cell))/deletedBytesPerWork; phase == retractPhase {
				r.out.Rows = append(r.out.Rows, withStepText(r, retraction(key, decoder{cell, &r.damaged})))
			}
			return true
		})
		if r.table.DeleteRange(from, to); !finished {
			ranges.Set(phase, prefix, to[len(prefix):])
		}
		return finished
	})
}

// TakeRetractions deletes up to limit provisional rows from a table, and returns their retractions. It does not need the
// program, which may have been deleted. A corrupt cell yields no row, so that it cannot keep a pipeline from being dropped.
func TakeRetractions(table *state.Table, limit int) (rows []Row, err error) {
	const maxBytes = 1 << 20
	size := 0
	hasRoom := func() bool { return len(rows) < limit && size < maxBytes }
	for id := nextQuery(table, []byte{0}); id != nil && hasRoom(); id = nextQuery(table, id) {
		prefix := slices.Concat(id, []byte{windowSlot, previewSpace})
		table.Scan(prefix, state.PrefixEnd(prefix), func(key, cell []byte) bool {
			damaged := false
			if row := retraction(key, decoder{bytes.Clone(cell), &damaged}); !damaged {
				rows, size = append(rows, row), size+len(key)+len(cell)
			}
			table.Delete(key)
			return hasRoom()
		})
	}
	return rows, table.Err()
}

// nextQuery returns the key prefix (chain.prefix) of the next query that has cells, or nil.
func nextQuery(table *state.Table, after []byte) (prefix []byte) {
	table.Scan(state.PrefixEnd(after), nil, func(key, _ []byte) bool {
		if _, n := binary.Uvarint(key); n > 0 {
			prefix = bytes.Clone(key[:n])
		}
		return false
	})
	return prefix
}

// appendOutput encodes the destination of a provisional row, so that the row can be retracted after its query is gone.
func appendOutput(b []byte, into *pipeline.Stream) []byte {
	keyField := ""
	if into.Key >= 0 {
		keyField = into.Fields[into.Key].Name
	}
	return appendText(appendText(b, []byte(into.Target)), []byte(keyField))
}

// formerOutput rebuilds the output stream that appendOutput has encoded. The pipeline may no longer declare it.
func formerOutput(target, keyField string) *pipeline.Stream {
	s := &pipeline.Stream{Name: target, Target: target, Output: true, Key: -1, Time: -1}
	if keyField != "" {
		s.Fields, s.Key = []pipeline.Field{{Name: keyField}}, 0
	}
	return s
}
