package pipelinerunner

import (
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// Status summarizes the record (stored checkpoint) of one partition of a pipeline, or the sum over several partitions.
type Status struct {
	Counts    flow.Counts
	Bytes     int64 // the size of the state
	InCells   bool  // the state is in a state table, not inline in the record
	Lost      bool  // the partition has lost its unreplicated state, and restarted empty
	Watermark int64 // in Unix milliseconds; 0 for none
	HeldBy    WatermarkHolder
}

// WatermarkHolder names the input stream and publishing location whose event time holds back a watermark. It is zero if there is none.
type WatermarkHolder struct{ Stream, Location string }

// Describe decodes the record of a partition. It omits HeldBy, which requires the compiled program.
func Describe(stored partition.Record) (Status, error) {
	r, err := decodeRecord(stored.State)
	s := Status{Counts: flow.CountsIn(r.flow), InCells: r.hasTable(), Lost: r.table.lost, Watermark: flow.WatermarkIn(r.flow), Bytes: int64(len(r.flow))}
	if !stored.Final { // a final partition has handed its table to its successor, which counts it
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
		if origin, known := members.ByOrigin(part.Origin); known && origin.State == member.Closed {
			p.Watermark = 0 // this incarnation of the location has ended, so its watermark no longer advances
		}
		if sum.add(&p); err != nil {
			return sum, err
		}
	}
	return sum, nil
}

// LocalProgress is Progress at this location for a pipeline with the placement "everywhere", in which each location processes all
// messages as one partition, partition.Whole.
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
	p.InCells, p.Lost = p.InCells || part.InCells, p.Lost || part.Lost
	if part.Watermark != 0 && (p.Watermark == 0 || part.Watermark < p.Watermark) {
		p.Watermark, p.HeldBy = part.Watermark, part.HeldBy
	}
}

func (d *Definition) partitionProgress(v *fabric.View, plan *flow.Plan, members member.Table, part partition.Partition, stored partition.Record) (p Progress, err error) {
	if p.Status, err = Describe(stored); err != nil {
		return p, err
	}
	p.HeldBy = watermarkHold(stored.State, plan, members)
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
	for _, s := range plan.Inputs {
		if s.Target == d.SubscribedStream(plan) {
			continue
		}
		coll, err := inputStream(v, s.Target)
		if err != nil {
			return sum, byStream, err
		}
		backlog, err := partition.Backlog(v, coll, part, checkpointIn(coll.ID(), positions, d.startPositions()))
		byStream[s.Target] += backlog
		if sum += backlog; err != nil {
			return sum, byStream, err
		}
	}
	return sum, byStream, nil
}
