package flow

import (
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// sendToFaultStream passes a row on which the reader has failed to the queries that read its input's error stream
// (pipeline.Stream.Faults). The row gets the error text as its field _error. Run.Do reports a Fault only if one of those
// queries fails too.
func (reader *streamReader) sendToFaultStream(r *Run, row []value.Value, m eventMeta) {
	fault := slices.Insert(slices.Clip(row), len(row)-1, value.String(r.rowErr.Error())) // the event time stays the last value
	r.allocated = 0                                                                      // the new row gets its own memory budget
	r.fanOut(reader.faults, fault, m)
}
