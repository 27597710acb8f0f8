package pipelinerunner

import (
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// Progress is what the stored states of a pipeline say about its work.
type Progress struct {
	Counts  flow.Counts
	Backlog int64 // unprocessed messages in the inputs without a subscription
}

// Progress adds up the partitions of the pipeline's subscription. After an error it returns what it has counted so far.
func (d *Definition) Progress(v *fabric.View, plan *flow.Plan, subscription *partition.Subscription) (p Progress, err error) {
	for _, part := range subscription.Partitions() {
		record, err := subscription.Record(v, part)
		if err == nil {
			err = p.add(v, d, plan, part, record.State)
		}
		if err != nil {
			return p, err
		}
	}
	return p, nil
}

// LocalProgress is Progress at this location for a pipeline with the placement "everywhere".
func (d *Definition) LocalProgress(v *fabric.View, plan *flow.Plan) (p Progress, err error) {
	state, err := d.localState(v)
	if err == nil {
		err = p.add(v, d, plan, partition.Whole(), state)
	}
	return p, err
}

// add counts one partition.
func (p *Progress) add(v *fabric.View, d *Definition, plan *flow.Plan, part partition.Partition, state []byte) error {
	positions, windows, err := fabric.SplitInputPositions(state)
	if err != nil {
		return err
	}
	counts := flow.CountsIn(windows)
	p.Counts.Events += counts.Events
	p.Counts.Rows += counts.Rows
	p.Counts.Late += counts.Late
	p.Counts.Faults += counts.Faults
	for _, s := range plan.Inputs {
		if s.Target == d.SubscribedStream(plan) {
			continue
		}
		coll, err := inputStream(v, s.Target)
		if err != nil {
			return err
		}
		backlog, err := partition.Backlog(v, coll, part, checkpointIn(coll.ID(), positions, d.startPositions()))
		if err != nil {
			return err
		}
		p.Backlog += backlog
	}
	return nil
}
