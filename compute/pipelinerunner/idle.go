package pipelinerunner

import (
	"math"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// A pipeline (a streaming SQL job) can partition its input by publishing location or by key group, a hash bucket of message keys. Every
// message wakes the whole pipeline, but belongs to only one partition. The other partitions stay idle: they skip the message without the
// ownership and time checks that begin a step (one transaction).

// idleFor marks a partition as idle until its next step is due, or its ownership has to be checked again.
func (r *partitionRun) idleFor(delay time.Duration) {
	r.idleUntil = r.Clock.Monotonic() + min(delay, partition.PollInterval)
}

// idleTimeLeft returns for how long the partition needs no step, or 0. It returns 0 on an error, so that the next step reports the error.
func (r *partitionRun) idleTimeLeft() time.Duration {
	left := r.idleUntil - r.Clock.Monotonic()
	if left <= 0 || r.processor.Pending() > 0 || r.processor.gatherer != nil {
		return 0
	}
	v, err := r.inputView()
	if err != nil {
		return 0
	}
	defer closeView(v)
	for _, in := range r.processor.inputs {
		if in.hasMessages(v, r.program) {
			return 0
		}
	}
	return left
}

// hasMessages reports whether the partition may have unread messages in the input. It advances skippedUpto past the batches of
// other partitions, so that each is examined only once.
func (in *input) hasMessages(v *fabric.View, program *Program) (has bool) {
	c, err := in.find(v)
	// An index below MaxUint32 means that the last batch may be only partly processed.
	if err != nil || c.ID() != in.streamID || in.consumed.Index != math.MaxUint32 {
		return true
	}
	group, groups := in.filter.KeyGroup()
	size := 0
	err = v.Batches(c, max(in.consumed.Number, in.skippedUpto)+1, func(stored fabric.Batch) bool {
		// Look for a message in this partition's key group. Assume that there is one if the batch is stored in fragments, or too much has been decoded.
		if has, _ = in.filter.WantsBatch(stored.Stamp); has && size < maxStepInputBytes && !stored.Divided() {
			b, err := program.reader.decode(in.streamID, &stored, groups)
			if has = err != nil || len(b.group(group)) > 0; !has {
				size += len(stored.Data) + len(b.messages)*messageOverheadBytes
			}
		}
		if !has {
			in.skippedUpto = stored.Number
		}
		return !has
	})
	return has || err != nil
}
