package pipelines

import (
	"cmp"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// A pipeline is a stream-processing job. Its definition is a replicated document with the program and a "stopped" flag. Resuming creates any
// missing streams and collections of the job, and clears the flag with a compare-and-swap on the document's revision.

const maxResumeAttempts = 5

// Resume restarts a stopped pipeline, with the same checks as deploying and starting it. The recorded user and deployment time do
// not change, since they describe the program. The user has no effect on permissions: a pipeline has full access to its fabric.
func (p Verbs) Resume(ctx context.Context, c *api.Call, name string) (Info, error) {
	if err := c.RequireAdmin(); err != nil {
		return Info{}, err
	}
	unlock, err := p.service.Compute.DeployLocks.Lock(ctx, c.Work(), c.Fabric, "pipeline", name)
	if err != nil {
		return Info{}, api.AsError(err)
	}
	defer unlock()
	repeats, err := p.awaitLastPositions(ctx, c, name)
	if err != nil {
		return Info{}, err
	}
	for range maxResumeAttempts { // other locations can still change the definition
		d, rev, err := pipelinerunner.FindRevision(c.Fabric, name)
		if err != nil {
			return Info{}, api.AsError(err)
		}
		if d == nil {
			return Info{}, api.Fail(api.PipelineNotFound, "%s", errcode.Quote(name))
		}
		plan, err := p.checkResume(ctx, c, d)
		if err != nil {
			return Info{}, err
		}
		created, advice := missingTargets(c.Fabric, d, plan.Program), programWarnings(c, plan)
		// The pipeline's subscription stores how far it has read, and is lost if, for example, the input stream is dropped. In that case, move the
		// start positions in the definition, so that the pipeline repeats no output.
		movedStarts, err := pipelinerunner.MoveLostStarts(c.Fabric, d, p.service.Now())
		if err != nil {
			return Info{}, err
		}
		warnings := skipWarnings(c, d, movedStarts)
		rev, failure := storeMovedStarts(ctx, c, d.Key(), rev, movedStarts)
		if failure == nil {
			failure = p.activate(ctx, c, d, rev, plan)
		}
		if failure == nil {
			info, err := p.Get(ctx, c, name)
			info.Created, info.Warnings = created, slices.Concat(warnings, repeats, advice, localInputWarnings(c.Fabric, d), d.Scope.ShardWarnings(c.Fabric, plan))
			return info, err
		}
		if _, current, err := pipelinerunner.FindRevision(c.Fabric, name); err != nil || current == rev { // retry only if the definition has changed
			return Info{}, api.AsError(failure)
		}
	}
	return Info{}, api.Fail(errcode.WriteConflict, "the pipeline %s changed during each of %d attempts to resume it; retry the request", errcode.Quote(name), maxResumeAttempts)
}

// checkResume compiles a stored program, and applies the checks for deploying and starting a new one.
func (p Verbs) checkResume(ctx context.Context, c *api.Call, d *pipelinerunner.Definition) (*flow.Plan, error) {
	plan, err := p.checkDeployment(ctx, c, &DeployRequest{Name: d.Name, Text: d.Text, Active: true})
	if err != nil {
		return nil, err
	}
	// Data residency can confine rows to certain locations. chooseScope refuses a program that cannot or may not run under those rules.
	_, err = p.chooseScope(c, d, d, plan)
	return plan, cmp.Or(err, d.CheckLocations())
}

// activate creates the missing streams, collections and subscription of a pipeline. It then marks the pipeline as running, if its definition
// still has the revision rev.
func (p Verbs) activate(ctx context.Context, c *api.Call, stored *pipelinerunner.Definition, rev string, plan *flow.Plan) error {
	env, next := functions.CallEnv(p.service, c), *stored
	defer pipelinerunner.ReleaseUnusedLinks(ctx, env, stored) // links are the pipeline's Kafka sources and sinks
	if err := p.provision(ctx, c, &next, stored, plan); err != nil {
		return err
	}
	if err := setStartPositions(ctx, c, &next, stored, plan); err != nil {
		return err
	}
	patch := value.Object(value.Member{Name: "stopped", Value: value.Null()})
	before, _ := stored.Document().Get("starts")
	if starts, found := next.Document().Get("starts"); found && starts.Str() != before.Str() { // it differs only if an input was recreated
		patch = patch.With("starts", starts)
	}
	change := fabric.NewWrite(fabric.Update, pipelinerunner.Collection, stored.Key(), patch)
	change.IfRev, change.KeepNull = rev, false
	// Certain makes the commit wait for its outcome even if ctx ends.
	receipt, err := c.Fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{change}, Certain: true})
	if err != nil {
		return err
	}
	c.Observe(receipt.Vector)      // advances the caller's read-your-writes token
	stored.DeclareOutbox(ctx, env) // creates the subscription that sends queued rows to the sinks
	return nil
}
