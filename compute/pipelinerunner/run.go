package pipelinerunner

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/export"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream/delivery"
)

// idleInterval is the longest time between two steps when no messages arrive. A step processes one batch of input in one transaction.
const idleInterval = 10 * time.Second

// pipelineRun runs one pipeline, a stream processing job in SQL, at this location. If the pipeline reads through a subscription (a
// consumer group), the locations divide its partitions among them; otherwise this location processes the input by itself. A run ends at
// its first error, and the supervisor starts a new one from the stored checkpoints.
type pipelineRun struct {
	*Config
	program *Program
	core    *fabric.Core  // the local replica when the run began; inputView detects its replacement
	wake    chan struct{} // holds one element when the next step should not wait

	// A pipeline may run on rows that only some locations may store, such as EU orders, and write totals for all locations. globalTargets
	// holds the tables and outputs of such a pipeline that lie outside that restriction.
	checkedSchema *schema.Schema                         // the schema for which globalTargets was computed
	globalTargets map[*pipeline.Stream]export.Content    // each with a description of its rows, for the residency policy
	routedOutputs map[*pipeline.Stream]*region.Placement // the outputs whose rows may belong in other shards
	shardedTables []string                               // Scope.JoinedAcrossShards for that schema
	untraced      bool                                   // Definition.hasUntracedState for that schema

	erasures   erasureWatch
	gathered   []string // see listGathered
	shardWatch shardWatch
}

// runPipeline implements compute.Task.Run for a stored pipeline. clearFailure removes the previous run's error from the status.
func runPipeline(ctx context.Context, cfg *Config, d *Definition, clearFailure func()) error {
	program, err := NewProgram(d, cfg.Fabric.Limits().DocumentBytes, cfg.Log)
	if err != nil {
		return err
	}
	if err := program.plan.Program.CheckNew(); err != nil && !d.Stopped { // an earlier release may have stored a program with a clause that has no effect
		return errcode.Fail(errcode.PipelineInvalid, "replace it to process the waiting messages: %v", err)
	}
	r := &pipelineRun{Config: cfg, program: program, core: cfg.Fabric.Core(), wake: make(chan struct{}, 1)}
	if r.gathered, err = r.listGathered(); err != nil {
		return err
	}
	switch err = r.run(ctx, clearFailure); {
	case errors.Is(err, delivery.ErrClosed):
		return nil
	case errors.Is(err, delivery.ErrStalePosition), errors.Is(err, delivery.ErrRepositioned):
		return errors.Join(compute.ErrRestart, err)
	}
	return err
}

// run processes messages until the context ends or a step fails.
func (r *pipelineRun) run(ctx context.Context, clearFailure func()) error {
	if r.program.def.Scope.Regional() {
		defer r.watchErasures()()
		if r.program.def.Stopped {
			return r.runStopped(ctx, clearFailure)
		}
	}
	for _, target := range r.program.def.Targets(r.Fabric, r.program.plan.Program) {
		if !target.Local {
			continue // the deployment has created it for all locations
		}
		if err := r.EnsureTarget(ctx, target); err != nil {
			return err
		}
	}
	if r.program.subscribed == "" {
		part, err := r.openLocal(ctx)
		if err != nil {
			return err
		}
		return r.loop(ctx, part.step, clearFailure)
	}
	parts, err := r.openSubscription(ctx)
	if err != nil {
		return err
	}
	defer parts.close()
	return r.loop(ctx, parts.step, clearFailure)
}

// pausedInterval is how often a paused pipeline checks whether it may resume.
const pausedInterval = 250 * time.Millisecond

// PauseName returns the name of a pipeline for compute.Env.IsPaused, which no function can have.
func PauseName(name string) string { return "pipeline:" + name }

// loop calls step repeatedly, waiting up to the delay that it returns. Steps queue their calls to sinks, such as HTTP endpoints, in a
// transactional outbox, which loop sends in the background.
func (r *pipelineRun) loop(ctx context.Context, step func(context.Context) (time.Duration, error), clearFailure func()) error {
	ctx, cancel := context.WithCancel(ctx)
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel()
	for _, s := range r.program.plan.Inputs {
		background.Go(func() { r.watch(ctx, s.Target) })
	}
	if subscribed := r.program.subscribed; subscribed != "" && !Reads(r.program.plan, subscribed) {
		background.Go(func() { r.watch(ctx, subscribed) })
	}
	if r.program.def.HasOutbox() {
		background.Go(func() { r.sendOutbox(ctx) })
		background.Go(func() { r.watchExpired(ctx) })     // reports calls that retention deleted before they were sent
		background.Go(func() { r.retireWhileAlone(ctx) }) // forgets removed sinks once the outbox is empty
	}
	timer := r.Clock.Timer(0)
	defer timer.Stop()
	for ctx.Err() == nil {
		if r.IsPaused != nil && r.IsPaused(PauseName(r.program.def.Name)) {
			r.sleep(ctx, timer, pausedInterval)
			continue
		}
		delay, err := step(ctx)
		if err != nil {
			return err
		}
		r.program.NextRound() // frees the cached batches that no partition reads any more
		if clearFailure(); delay > 0 {
			r.sleep(ctx, timer, delay)
		}
	}
	return ctx.Err()
}

// inputView opens a read snapshot in which the run's input offsets are valid. They refer to the local replica's numbering of message
// batches, so inputView fails once a copy from another location has replaced that replica. The next run then starts from the stored
// checkpoints.
func (r *pipelineRun) inputView() (*fabric.View, error) {
	v := r.Fabric.View()
	if r.Fabric.Core() != r.core {
		closeView(v)
		return nil, delivery.ErrRepositioned
	}
	if mismatch := replicatedInput(r.Fabric, &r.program.def, r.program.plan.Program); mismatch != "" { // the stream was created anew
		closeView(v)
		return nil, errcode.Fail(errcode.PipelineInvalid, "%s", mismatch)
	}
	return v, nil
}

// sleep waits until the delay has passed, the run is woken or the context ends.
func (r *pipelineRun) sleep(ctx context.Context, timer env.Timer, delay time.Duration) {
	timer.Reset(delay)
	select {
	case <-ctx.Done():
	case <-r.wake:
	case <-timer.C():
	}
}

// watch wakes the run whenever a stream gets messages.
func (r *pipelineRun) watch(ctx context.Context, name string) {
	for ctx.Err() == nil {
		var changed <-chan struct{}
		coll, exists := r.Fabric.FindStream(r.program.def.StreamName(r.Fabric, name))
		if exists {
			changed = r.Fabric.Streams().Watch(coll)
		}
		select {
		case r.wake <- struct{}{}:
		default:
		}
		if !exists {
			return // the next step fails
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
}
