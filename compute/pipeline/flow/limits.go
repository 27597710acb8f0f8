package flow

import (
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/fabric/state"
)

// DefaultMaxBytes is the default of Run.MaxBytes.
const DefaultMaxBytes = 10 << 30

// These are the limits of a step: one call of Run.Do, which commits as one transaction. A step that reaches one leaves the
// remaining work for the next step.
const (
	maxStepRows  = 8000
	maxStepBytes = 16 << 20 // of output rows, as JSON
	// overflowFactor is the ratio of the hard limits to these soft ones, which the last event of a step may exceed. The result
	// still fits in a transaction.
	overflowFactor = 4
	// maxReleasedRows replaces overflowFactor*maxStepRows as the hard limit for rows that were buffered in the state. A
	// transaction can hold this many.
	maxReleasedRows = 96_000
	// maxStepWork is how many rows and documents a step examines before it yields to the next pipeline. Reading a cell, an entry of
	// the state table, counts as cellWork.
	maxStepWork = 2_000_000
	cellWork    = 4
	// maxDirtyBytes is the hard limit on a step's uncommitted cells.
	maxDirtyBytes = overflowFactor * state.StepBytes
)

var (
	errTooManyRows = fmt.Errorf("it produces more than %d rows or %d MiB at once: select shorter fields, make the windows of joins shorter, or the conditions after ON narrower",
		overflowFactor*maxStepRows, overflowFactor*maxStepBytes>>20)
	errTooManyCells = fmt.Errorf("it changes more than %d MiB of state at once: make the windows shorter, or let the conditions of patterns and joins compare a key", maxDirtyBytes>>20)
	errStateFull    = errors.New("the windows of the pipeline are full: group by something with fewer values, make the windows or the lateness shorter, or place the pipeline by key")
)

// stepFull reports whether the step should end: it has reached a soft limit, has failed or has taken too long.
func (r *Run) stepFull() bool {
	return len(r.out.Rows)+len(r.out.Faults) >= maxStepRows || len(r.outputJSON) >= maxStepBytes || r.work >= maxStepWork ||
		r.table.Full() || r.Err() != nil || r.overdue != nil && r.overdue()
}

// halfwayToHardLimit reports whether the step is halfway to its hard limits.
func (r *Run) halfwayToHardLimit() bool {
	return len(r.out.Rows) >= overflowFactor*maxStepRows/2 || len(r.outputJSON) >= overflowFactor*maxStepBytes/2 || r.table.DirtyBytes() >= maxDirtyBytes/2
}

// failIfOverHardLimit fails the current event if the step has exceeded its hard limits, and reports whether it has.
func failIfOverHardLimit(r *Run) bool {
	limit := overflowFactor * maxStepRows
	if r.releasing {
		limit = maxReleasedRows
	}
	if len(r.out.Rows) < limit && len(r.outputJSON) < overflowFactor*maxStepBytes {
		return false
	}
	r.fail(errTooManyRows)
	return true
}

// canWrite reports whether the step can take more dirty cells. If not, it fails the current row.
func (r *Run) canWrite() bool {
	if r.table.DirtyBytes() >= maxDirtyBytes {
		r.fail(errTooManyCells)
		return false
	}
	return r.Err() == nil
}

// hasCapacity reports whether the state can grow by about this many bytes. If not, it fails the current row.
func (r *Run) hasCapacity(growth int) bool {
	if growth > 0 && r.table.Bytes()+int64(growth) > r.MaxBytes {
		r.fail(errStateFull)
		return false
	}
	return r.canWrite()
}
