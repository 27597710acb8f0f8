package pipelinerunner

import (
	"bytes"
	"cmp"
	"context"
	"time"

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

// partitionRun drives one partition of a pipeline, a stream processing job. Each step reads a batch of messages, runs the
// program, and commits the output with a checkpoint in one transaction, so each message takes effect once. One location at a
// time owns the partition. The exception is the placement "everywhere", with which each location processes the input by itself
// and keeps a local checkpoint.
type partitionRun struct {
	*pipelineRun
	processor    *Processor
	owned        *partition.Owned        // nil with the placement "everywhere"
	subscription *partition.Subscription // nil with the placement "everywhere"
	record       []byte                  // the stored checkpoint, as far as the processor knows
	idleUntil    time.Duration           // before this monotonic time, only the partition's own messages cause a step

	// The fields below apply once the partition's location has rejoined or been restored. The location then publishes under a new
	// replica id, its next incarnation, whose partition takes over the state of this one; see handover.go.
	timeLimit  int64 // event time is not advanced past this Unix millisecond, so that no event of the next incarnation is late; 0 for no limit
	handedOver bool  // the partition is final, and the next one has an owner
}

// step processes the partition's next messages, and returns how long to wait before the next step.
func (r *partitionRun) step(ctx context.Context) (delay time.Duration, err error) {
	if early := r.processor.notBefore - r.Clock.Monotonic(); early > 0 {
		return early, nil
	}
	if err := r.read(ctx); err != nil || r.processor.Idle() {
		return idleInterval, err
	}
	forceCommit := r.needsWatermark() && r.Fabric.IdleAlone()                // the watermark of an idle single-location fabric advances only with a commit
	r.processor.needsCheckpoint = r.processor.needsCheckpoint || forceCommit // forces that commit
	cpuSlot, releaseCPU := r.DB.AcquireCPU(ctx)                              // wait for the tenant's CPU slot
	defer releaseCPU(0)
	more, err := r.process(ctx, cpuSlot)
	if err != nil || more {
		return 0, err
	}
	if forceCommit {
		return min(r.processor.nextStepDelay(), time.Second), nil // that wait was computed from the old watermark
	}
	return r.processor.nextStepDelay(), nil
}

// needsWatermark reports whether, by the wall clock, a window is due within two idle intervals. To close it, the watermark must
// advance: the time up to which all messages have arrived.
func (r *partitionRun) needsWatermark() bool {
	wait := r.processor.run.MillisUntilDue()
	return wait > 0 && r.processor.horizon.upto+wait <= r.Clock.WallMs()+2*idleInterval.Milliseconds()
}

// read hands the next messages to the processor.
func (r *partitionRun) read(ctx context.Context) error {
	_, r.processor.members = r.Fabric.Membership()
	upto := int64(0)
	if r.processor.needsUpto() {
		upto = r.publishedUpto() // read before the view opens, so that the view has all messages up to that time
	}
	if r.owned != nil {
		if err := r.owned.Verify(); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, stream.DurableTimeout)
	defer cancel()
	v, err := r.inputView()
	if err != nil {
		return err
	}
	defer closeView(v)
	return r.processor.Read(v, upto, func(coll *fabric.Collection) (uint64, error) {
		end, err := r.Fabric.Streams().DurableEnd(ctx, v, coll)
		return end, stream.CommitError(err)
	})
}

// publishedUpto returns the Unix millisecond up to which this location has all messages of the partition.
func (r *partitionRun) publishedUpto() int64 {
	if r.owned == nil {
		return r.Fabric.Streams().PublishedUpto(0).Millis()
	}
	upto := r.Fabric.Streams().PublishedUpto(r.owned.Origin).Millis()
	if r.timeLimit != 0 {
		return min(upto, r.timeLimit)
	}
	return upto
}

// process runs the pending events through the program and commits the output. It reports whether the next step should follow at once.
//
// Rows for collections without constraints are committed as one batch. If that batch is refused, or if constraints apply, each
// row is written in an interactive transaction as soon as it is produced, so that only the refused rows become faults (dead
// letters). A failed attempt is rolled back and repeated.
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
	if r.processor.region, err = r.beginRegionStep(); err != nil { // nil unless the fabric is a region (a geo-partition)
		closeView(v)
		return false, err
	}
	step := flow.Step{Now: r.Clock.WallMs(), Random: r.Rand.Uint64, Find: Tables{View: v}.Find}
	if writer != nil {
		writer.attach(&step)
	}
	r.processor.region.attach(v, &step)
	scripts := attachScripts(ctx, &r.Env, r.program.def.Name, r.program.plan.Program, &step)
	size := r.processor.cells.size() // the size of the pipeline's state before the step
	out, more, err := r.processor.Run(v, step, limit, r.Clock.Monotonic())
	closeView(v)
	if err := cmp.Or(r.processor.region.end(), scripts.err); err != nil {
		return false, err
	}
	if out == nil {
		return more, err
	}
	if r.CheckGrowth != nil && (r.processor.cells.size() > size || out.storesDocuments()) {
		if err := r.CheckGrowth(); err != nil { // out of storage: leave the events unprocessed, because faults would need storage too
			return false, err
		}
	}
	return more, r.commit(ctx, cpuSlot, out, writer)
}

// stateView is like inputView, but also fails if the stored checkpoint has changed since the last step, because the cached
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
		ctx = context.WithoutCancel(ctx) // no partition ownership fences this commit, so it must finish before the next run reads the state
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	t := fabric.Transaction{Turn: cpuSlot, Writes: out.exports, Messages: out.Messages()}
	if len(t.Messages) > 0 { // a recreated stream has lost its read restrictions
		if err := AddSources(ctx, r.Fabric, r.program.def.Name, r.program.plan.Program); err != nil {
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

// addCheckpoint makes a transaction store a checkpoint: in the partition, or in a local document. The caller calls committed after the commit.
func (r *partitionRun) addCheckpoint(t *fabric.Transaction, c *Checkpoint) (committed func(), err error) {
	if t.Cells = c.Cells; r.owned == nil {
		t.Writes = append(t.Writes, r.program.def.localStateWrite(c.State))
		return func() { r.record = c.State }, nil
	}
	positions, advanced, err := r.owned.PositionWrites(&c.Position)
	if err != nil {
		return nil, err
	}
	t.Positions, positions[0].Partition.State = positions, c.State
	return func() {
		advanced()
		r.record = c.State
	}, nil
}
