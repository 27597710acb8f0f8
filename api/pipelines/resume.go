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

const maxResumeAttempts = 5

// Resume restarts a stopped pipeline, with the same checks as an active deployment. The recorded user and deployment time do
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
		created, advice := missingTargets(c.Fabric, name, plan.Program), programWarnings(c, plan.Program)
		// If the pipeline has lost the subscription to its input, reset its start positions, so that it repeats no output.
		movedStarts, err := pipelinerunner.MoveLostStarts(c.Fabric, d, p.service.Now())
		if err != nil {
			return Info{}, err
		}
		rev, failure := storeMovedStarts(ctx, c, name, rev, movedStarts)
		if failure == nil {
			failure = p.activate(ctx, c, d, rev, plan)
		}
		if failure == nil {
			info, err := p.Get(ctx, c, name)
			info.Created, info.Warnings = created, slices.Concat(movedStartsWarnings(movedStarts), advice, localInputWarnings(c.Fabric, d))
			return info, err
		}
		if _, current, err := pipelinerunner.FindRevision(c.Fabric, name); err != nil || current == rev { // retry only if the definition has changed
			return Info{}, api.AsError(failure)
		}
	}
	return Info{}, api.Fail(errcode.WriteConflict, "the pipeline %s changed during each of %d attempts to resume it; retry the request", errcode.Quote(name), maxResumeAttempts)
}

// checkResume compiles a stored program, and refuses it if an active deployment would.
func (p Verbs) checkResume(ctx context.Context, c *api.Call, d *pipelinerunner.Definition) (*flow.Plan, error) {
	plan, err := p.checkDeployment(ctx, c, &DeployRequest{Name: d.Name, Text: d.Text, Active: true})
	if err != nil {
		return nil, err
	}
	// chooseScope refuses a program that the fabric's regions (geo-partitions) cannot run, or that their policies forbid.
	_, err = p.chooseScope(c, d, d, plan)
	return plan, cmp.Or(err, d.CheckLocations())
}

// activate provisions a pipeline and marks it as running, if its definition still has the revision rev. Certain makes the
// commit wait for its outcome even if ctx ends.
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
	if starts, found := next.Document().Get("starts"); found { // it differs, and so replicates, only if an input was recreated
		patch = patch.With("starts", starts)
	}
	change := fabric.NewWrite(fabric.Update, pipelinerunner.Collection, stored.Name, patch)
	change.IfRev, change.KeepNull = rev, false
	receipt, err := c.Fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{change}, Certain: true})
	if err != nil {
		return err
	}
	c.Observe(receipt.Vector)      // advances the session token
	stored.DeclareOutbox(ctx, env) // creates the subscription that sends queued rows to the sinks
	return nil
}
