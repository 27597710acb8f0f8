package pipelinerunner

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/scope/tail"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/region"
)

// A pipeline is a streaming SQL job. Deploying one stores a Definition, a replicated record with its program (the SQL text). The Runner of
// each location watches these records, and starts and stops tasks to match them. Each Kafka connector (a link) has a task of its own.
//
// Rows that only certain locations may hold are stored in a region, which is implemented as a separate fabric. A pipeline that reads such
// rows runs in each region.

// Config is what a Runner needs of its location.
type Config struct {
	compute.Env
	// EnsureTarget creates a stream or collection of a program unless it exists, within the limits of the tenant.
	EnsureTarget func(ctx context.Context, target *pipeline.Stream) error
	// Subscribe creates the subscription of a pipeline's input in a region.
	Subscribe func(ctx context.Context, d *Definition, plan *flow.Plan, from string) error
	// OpenShards serves the joins with sharded tables.
	OpenShards OpenShards
	// CallShard sends a request to ServeGatherer at a member of a shard.
	CallShard func(ctx context.Context, shard string, request []byte) ([]byte, error)
	// Regions lists the regions of the parent fabric, sorted by name.
	Regions func() ([]region.Region, error)
	// RoundTrip estimates the delay between two locations. It has to give the same result at all locations.
	RoundTrip func(a, b *member.Member) time.Duration

	// failures has the errors of the work that runs beside a pipeline's steps, by the pipeline's name and OutboxSuffix, expiredSuffix or unacknowledgedSuffix.
	failures *sync.Map
	waits    *tail.Waits // of the pipelines that gather
}

// retryPolicy returns the delays after which a failed pipeline, or the sender of its sinks' calls, starts again.
func retryPolicy() backoff.Policy {
	return backoff.Policy{Min: 250 * time.Millisecond, Max: 2 * time.Second}
}

// Runner runs the pipelines of one fabric at this location.
type Runner struct {
	cfg        Config
	supervisor *compute.Supervisor
	plans      sync.Map       // the cache of Plan: program text -> compileResult
	retracting waitlock.Mutex // serializes retractOrphans
}

// New returns a runner that has not started.
func New(cfg Config) *Runner {
	cfg.failures, cfg.waits = &sync.Map{}, new(tail.Waits)
	r := &Runner{cfg: cfg}
	r.supervisor = compute.NewSupervisor(compute.SupervisorConfig{Fabric: cfg.Fabric, Definitions: Collection, Tasks: r.tasks, Backoff: retryPolicy(),
		Clock: cfg.Clock, Log: cfg.Log, Kind: "pipeline"})
	return r
}

// Run starts and stops pipelines as their definitions change. It returns when the context has ended and all pipelines have stopped.
func (r *Runner) Run(ctx context.Context) { r.supervisor.Run(ctx) }

// Status returns the error that blocks a pipeline, its sinks or its Kafka connectors at this location, or nil.
func (r *Runner) Status(name string) error {
	failure := func(suffix string) error {
		stored, _ := r.cfg.failures.Load(name + suffix)
		err, _ := stored.(error)
		return err
	}
	return cmp.Or(r.supervisor.Status(name), r.supervisor.FirstStatus(name+linkTaskInfix), r.supervisor.FirstStatus(name+"/"), failure(OutboxSuffix), failure(expiredSuffix),
		failure(unacknowledgedSuffix))
}

// BlockedReason says why a pipeline does not run at this location, or is empty. The runner may be nil.
func (r *Runner) BlockedReason(f *fabric.Fabric, d *Definition) string {
	if r != nil {
		if err := r.Status(d.Name); err != nil {
			return errcode.From(err).Message
		}
	}
	if _, members := f.Membership(); d.Stranded(members) {
		return "the fabric does not live in " + strings.Join(d.LocationNames(), ", ") + " any more: move the pipeline to another location"
	}
	return ""
}

// tasks lists what the supervisor has to run for the stored definitions.
func (r *Runner) tasks(context.Context) (tasks []compute.Task, err error) {
	if r.cfg.Fabric.Scope.Region != "" {
		return r.regionTasks()
	}
	all, err := List(r.cfg.Fabric)
	r.prunePlans(all)
	for _, d := range all {
		tasks = append(tasks, r.sourcesTask(d), r.joinsTask(d), r.pipelineTask(d))
		tasks = append(tasks, r.linkTasks(d)...)
		tasks = append(tasks, r.orphanTasks(d)...)
		tasks = append(tasks, r.abandonTasks(d)...)
	}
	if _, used := r.cfg.Fabric.Collection(Collection); used {
		tasks = append(tasks, compute.Task{Name: "obsolete subscriptions", Version: r.cfg.Fabric.Core(), Run: r.removeObsoleteLinks}) // cannot collide: pipeline names contain no spaces
		tasks = append(tasks, r.droppedCleanupTask(all), compute.Task{Name: "leftover subscriptions", Run: r.sweepLeftovers})
	}
	missed, missedErr := r.missedErasureTasks()
	ended, endedErr := r.endedTasks()
	return append(append(tasks, missed...), ended...), cmp.Or(err, missedErr, endedErr)
}

// pipelineTask runs a pipeline. One that is stopped or limited to other locations has a task too, so that it is cleaned up when it is dropped.
func (r *Runner) pipelineTask(d Definition) compute.Task {
	run := func(ctx context.Context, clearFailure func()) error {
		if d.Stopped || d.Scope.Regional() || !d.RunsAt(r.cfg.Location) { // a regional pipeline runs in each region instead
			return nil
		}
		return runPipeline(ctx, &r.cfg, &d, clearFailure)
	}
	return compute.Task{Name: d.Name, Version: d, Run: run, Cleanup: func(ctx context.Context) error { return r.cleanUp(ctx, &d) }}
}

// sourcesTask records the lineage of a pipeline's implicit streams, such as its log: their sources, which decide who may read them. The
// lineage is missing if an older release created a stream, or if a user dropped and recreated it. The task therefore runs after each schema
// change, even for a stopped pipeline.
func (r *Runner) sourcesTask(d Definition) compute.Task {
	type version struct {
		text   string
		schema *schema.Schema
	}
	f := r.cfg.Fabric
	return compute.Task{Name: d.Name + "/sources", Version: version{d.Text, f.Schema()}, Run: func(ctx context.Context, _ func()) error {
		program, err := pipeline.Read(d.Text)
		if err != nil {
			return nil // a newer release wrote the program, and records its sources
		}
		if f.WritesRefused() != nil {
			return compute.ErrRestart
		}
		return d.AddSources(ctx, f, program)
	}}
}

// listComplete is List for callers that treat a missing definition as dropped. complete is false if the list cannot be trusted,
// because a fabric is empty while it receives its data from another location (a state transfer).
func listComplete(f *fabric.Fabric) (all []Definition, complete bool, err error) {
	core := f.Core()
	all, err = List(f)
	return all, err == nil && f.Here() && f.Core() == core, err // the data is present, and was not replaced during the read
}

// cleanUp runs after a definition was replaced or dropped. A dropped pipeline may have emitted provisional results for windows that will
// now never close. If each location ran it separately, on unreplicated state, cleanUp retracts them here, and removeDropped deletes the state.
// If the pipeline continues without an outbox, the stream that queues calls to current and former sinks, cleanUp unsubscribes from that stream.
func (r *Runner) cleanUp(ctx context.Context, old *Definition) error {
	if old.id == "" { // a pipeline without an id stores nothing outside the subscription of its input
		return nil
	}
	all, complete, err := listComplete(r.cfg.Fabric)
	if !complete {
		return err // removeDropped runs after each state transfer
	}
	switch successor := slices.IndexFunc(all, func(d Definition) bool { return d.id == old.id }); {
	case successor < 0:
		return cleanLocalState(ctx, r.cfg.Fabric, old.id, false)
	case old.HasOutbox() && !all[successor].HasOutbox():
		// forgetExpired deletes the stored count of rows that expired in the outbox.
		return errors.Join(r.cfg.DB.Unsubscribe(ctx, old.Name+OutboxSuffix, old.outboxSubscription()), forgetExpired(ctx, r.cfg.Fabric, old.id))
	}
	return nil
}

// removeObsoleteLinks removes the subscriptions of Kafka connectors that a failed deployment or drop has left behind, because they would
// retain their messages forever.
func (r *Runner) removeObsoleteLinks(ctx context.Context, _ func()) error {
	stored, err := r.cfg.StoredSubscriptions(SubscriptionPrefix)
	if err != nil {
		return err
	}
	upto := r.cfg.Fabric.Watermark().Millis() // all definitions that any location stored before this time have arrived
	all, complete, err := listComplete(r.cfg.Fabric)
	if !complete {
		return cmp.Or(err, compute.ErrRestart)
	}
	for _, s := range stored {
		if !r.isObsoleteLink(s, all, upto) {
			continue
		}
		if r.cfg.Fabric.WritesRefused() != nil {
			return compute.ErrRestart
		}
		err = errors.Join(err, r.cfg.DB.Unsubscribe(ctx, s.Stream, s.Name))
	}
	return err
}
