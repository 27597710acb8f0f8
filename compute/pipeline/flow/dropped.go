package flow

import (
	"bytes"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric/state"
)

// The cells of a query that a deployment has dropped or restarted may be too many for one step. What is left to do is stored under
// the id 0, which no query has:
//
//	a timer (phase, the prefix of some cells) -> the query's stream | its key field | the rest of the first key that is left
const (
	retractPhase = iota // the cells are provisional rows
	deletePhase
)

// deletedBytesPerWork is how many bytes of deleted cells count as one unit of maxStepWork.
const deletedBytesPerWork = 16

func droppedRanges(table *state.Table) state.Timers { return state.NewTimers(table, []byte{0}) }

// drop schedules the removal of a query's cells.
func (c *chain) drop(table *state.Table, into *pipeline.Stream) {
	keyField := ""
	if into.Output && into.Key >= 0 {
		keyField = into.Fields[into.Key].Name
	}
	cell := appendText(appendText(nil, []byte(into.Target)), []byte(keyField))
	for _, op := range c.all {
		if _, ok := op.(previewer); ok {
			droppedRanges(table).Insert(retractPhase, op.base().key(previewSpace), cell)
		}
	}
	droppedRanges(table).Insert(deletePhase, c.prefix(), cell)
}

// removeDropped retracts the provisional rows of dropped queries and deletes their cells. It returns false if the step became full first.
// Events wait for it, because they may need the room.
func removeDropped(r *Run) (done bool) {
	ranges := droppedRanges(r.table)
	return ranges.Fire(deletePhase, func(phase int64, prefix, timer []byte) bool {
		dec := decoder{timer, &r.damaged}
		into := formerOutput(string(dec.text()), string(dec.text()))
		from, to, finished := slices.Concat(prefix, dec.b), state.PrefixEnd(prefix), true
		r.table.Scan(from, to, func(key, cell []byte) bool {
			if r.full() {
				to, finished = bytes.Clone(key), false
				return false
			}
			if r.work += cellWork + (len(key)+len(cell))/deletedBytesPerWork; phase == retractPhase {
				retract(r, into, key, cell)
			}
			return true
		})
		if r.table.DeleteRange(from, to); !finished {
			ranges.Set(phase, prefix, slices.Concat(timer[:len(timer)-len(dec.b)], to[len(prefix):]))
		}
		return finished
	})
}

// formerOutput describes a stream that the current program may not have.
func formerOutput(target, keyField string) *pipeline.Stream {
	s := &pipeline.Stream{Name: target, Target: target, Output: true, Key: -1, Time: -1}
	if keyField != "" {
		s.Fields, s.Key = []pipeline.Field{{Name: keyField}}, 0
	}
	return s
}
