package pipelinerunner

import (
	"bytes"
	"cmp"
	"context"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/partition"
)

const (
	commitTimeout   = 100 * time.Second
	maxStepAttempts = 10 // after this many attempts the pipeline restarts
)

// partitionRun drives one partition of a pipeline: a stream processing job, such as one that counts orders per minute. Each message
// must take effect exactly once, even after a crash. So each step reads a batch of messages, runs the pipeline's program, and commits
// the output in one transaction with a checkpoint: the input position and the program's state.
//
// Normally one location at a time owns the partition, and the checkpoint is replicated so that another can take over. A pipeline that
// is declared to run "everywhere" has no owner: each location processes the input by itself and keeps a local checkpoint.
type partitionRun struct {
	*pipelineRun
	processor    *Processor
	owned        *partition.Owned        // nil if the pipeline runs everywhere
	subscription *partition.Subscription // nil if the pipeline runs everywhere
	record       []byte                  // the checkpoint's state as this run last read or wrote it
	idleUntil    time.Duration           // before this monotonic time, only the partition's own messages cause a step
	erased       partitionErasure
	outage       searchOutage

	// A pipeline may have one partition for each replica id that publishes messages. A location that rejoins or is restored gets a new
	// id, so its old partition must end and pass its state to a successor. The fields below serve that; see handover.go.

	// timeLimit caps event time, in Unix milliseconds, so that none of the successor's events counts as late. 0 means no limit.
	timeLimit  int64
	handedOver bool // the partition has ended, and its successor has an owner
}

// step processes the partition's next messages, and returns how long to wait before the next step.
func (r *partitionRun) step(ctx context.Context) (delay time.Duration, err error) {
	if waits, err := r.awaitsOwnWrites(); waits || err != nil {
		return outboxPollInterval, err
	}
	if err := r.read(ctx); err != nil || r.processor.Idle() {
		return r.processor.limitDelay(idleInterval), err
	}
	// In an idle single-location fabric, only a commit advances the watermark. Force a checkpoint if a window waits for that.
	forceCommit := r.processor.gatherer == nil && r.needsWatermark() && r.Fabric.IdleAlone()
	r.processor.needsCheckpoint = r.processor.needsCheckpoint || forceCommit
	cpuSlot, releaseCPU := r.DB.AcquireCPU(ctx) // wait for the tenant's CPU slot
	defer releaseCPU(0)
	more, err := r.process(ctx, cpuSlot)
	if err != nil || more {
		return 0, err
	}
	if forceCommit {
		return min(r.processor.nextStepDelay(), time.Second), nil // nextStepDelay was computed from the old watermark
	}
	return r.processor.limitDelay(r.processor.nextStepDelay()), nil
}

// needsWatermark reports whether, by the wall clock, a window is due within two idle intervals. To close it, the watermark must
// advance: the time up to which all messages have arrived.
func (r *partitionRun) needsWatermark() bool {
	untilDue := r.processor.run.MillisUntilDue()
	watermark := r.processor.horizon.upto
	return untilDue > 0 && watermark+untilDue <= r.Clock.WallMs()+2*idleInterval.Milliseconds()
}

// read hands the next messages to the processor.
func (r *partitionRun) read(ctx context.Context) error {
	_, r.processor.members = r.Fabric.Membership()
	watermark := int64(0)
	if r.processor.gatherer == nil && r.processor.needsUpto() {
		watermark = r.publishedUpto() // read first, so that the snapshot v has all messages up to that time
	}
	if r.owned != nil {
		if err := r.owned.Verify(); err != nil {
			return err
		}
	}
	if r.processor.gatherer != nil {
		return r.readShards(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, stream.DurableTimeout)
	defer cancel()
	v, err := r.inputView()
	if err != nil {
		return err
	}
	defer closeView(v)
	return r.processor.Read(v, watermark, func(coll *fabric.Collection) (uint64, error) {
		end, err := r.Fabric.Streams().DurableEnd(ctx, v, coll)
		return end, stream.CommitError(err)
	})
}

// publishedUpto returns the watermark: the Unix millisecond up to which this location has all messages of the partition.
func (r *partitionRun) publishedUpto() int64 {
	if r.owned == nil {
		var publisher clock.Origin // 0 stands for all
		if r.program.def.readsOnlyLocal(r.Fabric, r.program.plan) {
			publisher, _ = r.Fabric.Membership()
		}
		return r.Fabric.Streams().PublishedUpto(publisher).Millis()
	}
	upto := r.Fabric.Streams().PublishedUpto(r.owned.Origin).Millis()
	if r.timeLimit != 0 {
		return min(upto, r.timeLimit)
	}
	return upto
}

// process runs the pending events through the program and commits the output. It reports whether the next step should follow at once.
//
// Rows for collections without constraints are committed as one batch. If that batch is refused, or if constraints apply, a rowWriter
// writes each row to an open transaction as soon as it is produced, so that only the refused rows go to the dead-letter stream. An
// attempt that fails because of a row is rolled back and repeated.
func (r *partitionRun) process(ctx context.Context, cpuSlot rows.Turn) (more bool, err error) {
	var writer *rowWriter
	defer func() { writer.close() }()
	if constrained := constrainedTables(r.Fabric, r.program.plan); len(constrained) > 0 {
		if writer, err = newRowWriter(r.Fabric, constrained); err != nil {
			return false, err
		}
	}
	for attempt, limit := 1, r.processor.Pending(); ; attempt++ {
		rollback := r.processor.savepoint()
		more, err = r.attempt(ctx, cpuSlot, limit, writer)
		if err == nil || ctx.Err() != nil || attempt == maxStepAttempts || !causedByRow(err) {
			return more, err
		}
		v, err := r.inputView()
		if err == nil {
			err = rollback(v)
			closeView(v)
		}
		switch {
		case err != nil:
		case writer == nil:
			writer, err = newRowWriter(r.Fabric, nil)
		default:
			limit, err = (limit+3)/4, writer.retry(ctx) // a shorter step conflicts with fewer concurrent writes
		}
		if err != nil {
			return false, err
		}
	}
}

// attempt runs up to limit events through the program and commits the output. writer is nil when the rows are committed as one batch.
func (r *partitionRun) attempt(ctx context.Context, cpuSlot rows.Turn, limit int, writer *rowWriter) (more bool, err error) {
	v, err := r.stateView()
	if err != nil {
		return false, err
	}
	// region stays nil unless geo-partitioning is in use. Its attach and end methods accept nil.
	if r.processor.region, err = r.beginRegionStep(r.processor.gatheredSources()); err != nil {
		closeView(v)
		return false, err
	}
	step := flow.Step{Now: r.Clock.WallMs(), Random: r.Rand.Uint64, Location: r.Location, Find: Tables{View: v}.Find}
	if writer != nil {
		writer.attach(&step)
	}
	r.processor.region.attach(v, &step)
	if err = r.checkTables(v); err != nil {
		closeView(v)
		return false, cmp.Or(err, r.processor.region.end())
	}
	shards := attachShards(ctx, r.OpenShards, cpuSlot, r.shardedTables, &step)
	shards.attachUpdates(r.updatedAcrossShards(), &step)
	scripts := attachScripts(ctx, &r.Env, r.program.def.Name, r.program.plan.Program, &step)
	own := r.attachOwnShard(ctx, cpuSlot, &step)
	stateSizeBefore := r.processor.cells.size()
	out, more, err := r.processor.Run(v, step, limit, r.Clock.Monotonic())
	if out != nil && r.processor.region != nil {
		r.reopenErasures(r.processor.region.subjects)
	}
	closeView(v)
	own.end()
	if err := cmp.Or(r.processor.region.end(), shards.end(), scripts.err); err != nil {
		return false, err
	}
	if out == nil {
		return more, err
	}
	if r.CheckGrowth != nil && (r.processor.cells.size() > stateSizeBefore || out.storesDocuments()) {
		// If storage is used up, leave the events unprocessed, because dead letters would need storage too.
		if err := r.CheckGrowth(); err != nil {
			return false, err
		}
	}
	r.outage.report(out)
	if err = r.commit(ctx, cpuSlot, out, writer); err == nil {
		r.outage.unreported = nil
	}
	return more, err
}

// checkTables looks at the snapshots from which a step reads its tables.
func (r *partitionRun) checkTables(v *fabric.View) error {
	program := r.program.plan.Program
	err := Tables{View: v}.refuseMaterialized(program)
	if region := r.processor.region; err == nil && region != nil {
		err = Tables{View: region.parent}.refuseMaterialized(program)
	}
	return err
}

// stateView opens a read snapshot. It fails if the stored checkpoint has changed since the last step, because the cached
// state is then stale. That happens when the partition moves to another location and back, or when the pipeline is dropped.
func (r *partitionRun) stateView() (*fabric.View, error) {
	v, err := r.inputView()
	if err != nil {
		return nil, err
	}
	var stored partition.Record
	if r.owned == nil {
		stored.State, err = r.program.def.localState(v)
	} else {
		stored, err = r.subscription.Record(v, r.owned.Partition)
	}
	if err != nil || !bytes.Equal(stored.State, r.record) {
		closeView(v)
		return nil, cmp.Or(err, delivery.ErrRepositioned)
	}
	return v, nil
}

// commit stores the output of a step together with its checkpoint.
func (r *partitionRun) commit(ctx context.Context, cpuSlot rows.Turn, out *Output, writer *rowWriter) error {
	if r.owned == nil {
		// No partition ownership fences this commit, so it must finish before the next run reads the state.
		ctx = context.WithoutCancel(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	t := fabric.Transaction{Turn: cpuSlot, Writes: out.exports, Messages: out.Messages()}
	for i := range t.Messages {
		t.Messages[i].Stream = r.program.def.StreamName(r.Fabric, t.Messages[i].Stream)
	}
	// Reading the pipeline's own streams, such as its dead letters, requires permission to read the sources of their data. A stream
	// that was dropped and recreated has lost its list of sources, so restore that before publishing.
	if len(t.Messages) > 0 {
		if err := r.program.def.AddSources(ctx, r.Fabric, r.program.plan.Program); err != nil {
			return stream.CommitError(err)
		}
	}
	v, err := r.inputView()
	if err != nil {
		return err
	}
	checkpoint, err := r.processor.Checkpoint(v)
	if closeView(v); err != nil {
		return err
	}
	committed, err := r.addCheckpoint(&t, &checkpoint)
	if err != nil {
		return err
	}
	if writer != nil {
		err = writer.commit(ctx, r.core.Streams().Tables(), &t)
	} else {
		t.Writes = append(out.Writes, t.Writes...)
		_, err = r.Fabric.Commit(ctx, t)
	}
	if err != nil {
		return stream.CommitError(err)
	}
	committed()
	out.traffic.addTo(r.Traffic, r.program)
	r.processor.Committed(&checkpoint, r.Clock.Monotonic())
	return nil
}

// addCheckpoint makes t store a checkpoint: in the partition's replicated document, or in a local one if the pipeline runs everywhere.
// The caller calls committed after a successful commit.
func (r *partitionRun) addCheckpoint(t *fabric.Transaction, c *Checkpoint) (committed func(), err error) {
	t.Cells = c.Cells // the changes to the program's key-value state
	if r.owned == nil {
		t.Writes = append(t.Writes, r.program.def.localStateWrite(c.State))
		return func() { r.record = c.State }, nil
	}
	var advanced func()
	if c.ownShard != nil {
		t.Positions, advanced = r.owned.CheckpointWrites(c.ownShard)
	} else if t.Positions, advanced, err = r.owned.PositionWrites(&c.Position); err != nil {
		return nil, err
	}
	t.Positions[0].Partition.State = c.State
	return func() {
		advanced()
		r.record = c.State
	}, nil
}
