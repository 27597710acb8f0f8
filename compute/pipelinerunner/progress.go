package pipelinerunner

import (
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// This file tells an operator how far a pipeline, a stream processing job, has got and what holds it back.
//
// A pipeline can read several streams, but subscribes to at most one. Like a Kafka consumer group, that subscription splits the work into
// partitions, for example one per publishing location. Each partition stores a checkpoint (partition.Record) with the job's state and its
// positions in the other inputs. The figures here are computed from those checkpoints, not from the running job.

// Status summarizes the checkpoint of one partition, or those of several.
type Status struct {
	Counts    flow.Counts
	Bytes     int64 // the size of the state
	Lost      bool  // the partition has lost its unreplicated state, and restarted empty
	Watermark int64 // the event-time watermark in Unix milliseconds, the minimum if there are several; 0 for none
	HeldBy    WatermarkHolder

	oldEventMs int64 // see tableInfo
}

// WatermarkHolder names the input stream and publishing location whose event time holds back a watermark. It is zero if there is none.
type WatermarkHolder struct{ Stream, Location string }

// Describe decodes the checkpoint of a partition. It omits HeldBy, which requires the compiled program.
func Describe(stored partition.Record) (Status, error) {
	r, err := decodeRecord(stored.State)
	s := Status{Counts: flow.CountsIn(r.flow), Lost: r.table.lost, Watermark: flow.WatermarkIn(r.flow), Bytes: int64(len(r.flow)), oldEventMs: r.table.oldEventMs}
	// A location that leaves and rejoins gets a new partition, which takes over the table of its old, final one. Count the table once.
	if !stored.Final {
		s.Bytes += r.table.bytes
	}
	return s, err
}

// Progress is the Status of a pipeline or of one of its partitions, with its backlog.
type Progress struct {
	Status
	Backlog    int64               // unprocessed messages in all inputs except the one that the pipeline subscribes to
	Partitions map[string]Progress // by name

	inputBacklogs map[string]int64 // Backlog by stream
}

// Progress adds up the partitions of the pipeline's subscription. After an error it returns what it has counted so far.
func (d *Definition) Progress(v *fabric.View, plan *flow.Plan, subscription *partition.Subscription) (sum Progress, err error) {
	_, members := subscription.Log.Fabric.Membership()
	sum.Partitions, sum.inputBacklogs = map[string]Progress{}, map[string]int64{}
	for _, part := range subscription.Partitions() {
		stored, err := subscription.Record(v, part)
		if err != nil {
			return sum, err
		}
		p, err := d.partitionProgress(v, plan, members, part, stored)
		sum.Partitions[part.Name] = p
		if publisher, known := members.ByOrigin(part.Origin); known && publisher.State == member.Closed {
			p.Watermark = 0 // the publisher has left the fabric, so its frozen watermark must not hold back the minimum
		}
		sum.add(&p)
		if err != nil {
			return sum, err
		}
	}
	return sum, nil
}

// LocalProgress returns this location's Progress for a pipeline without a subscription (pipeline.Everywhere). Each location runs such a
// pipeline independently, over all messages as one partition.
func (d *Definition) LocalProgress(f *fabric.Fabric, plan *flow.Plan) (Progress, error) {
	v := f.View()
	defer closeView(v)
	stored, err := d.localState(v)
	if err != nil {
		return Progress{}, err
	}
	_, members := f.Membership()
	return d.partitionProgress(v, plan, members, partition.Whole(), partition.Record{State: stored})
}

func (p *Progress) add(part *Progress) {
	p.Counts.Events += part.Counts.Events
	p.Counts.Rows += part.Counts.Rows
	p.Counts.Late += part.Counts.Late
	p.Counts.Faults += part.Counts.Faults
	p.Bytes += part.Bytes
	p.Backlog += part.Backlog
	for input, n := range part.inputBacklogs {
		p.inputBacklogs[input] += n
	}
	p.Lost, p.oldEventMs = p.Lost || part.Lost, max(p.oldEventMs, part.oldEventMs)
	if part.Watermark != 0 && (p.Watermark == 0 || part.Watermark < p.Watermark) {
		p.Watermark, p.HeldBy = part.Watermark, part.HeldBy
	}
}

func (d *Definition) partitionProgress(v *fabric.View, plan *flow.Plan, members member.Table, part partition.Partition, stored partition.Record) (p Progress, err error) {
	if p.Status, err = Describe(stored); err != nil {
		return p, err
	}
	p.HeldBy = findWatermarkHolder(stored.State, plan, members)
	p.Backlog, p.inputBacklogs, err = d.backlog(v, plan, part, stored.State)
	return p, err
}

// backlog counts the unprocessed messages of a partition in the inputs without a subscription.
func (d *Definition) backlog(v *fabric.View, plan *flow.Plan, part partition.Partition, stored []byte) (sum int64, byStream map[string]int64, err error) {
	positions, _, err := fabric.SplitInputPositions(stored)
	if err != nil {
		return 0, nil, err
	}
	byStream = map[string]int64{}
	for _, input := range plan.Inputs {
		if input.Target == d.SubscribedStream(plan) {
			continue
		}
		coll, err := inputStream(v, d.StreamName(v, input.Target))
		if err != nil {
			return sum, byStream, err
		}
		resumeAt := checkpointIn(coll.ID(), part, positions, d.startPositions())
		backlog, err := partition.Backlog(v, coll, part, resumeAt)
		byStream[input.Target] += backlog
		sum += backlog
		if err != nil {
			return sum, byStream, err
		}
	}
	return sum, byStream, nil
}
