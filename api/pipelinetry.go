package api

import (
	"cmp"
	"context"
	"time"

	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// The result of a dry run of a program, and its parts.
type (
	PipelineTrial = pipelinerunner.Trial
	TriedRow      = pipelinerunner.TriedRow
	TriedFault    = pipelinerunner.TriedFault
)

// Limits of trials.
const (
	maxTrialMessages     = 1000
	pipelineTrialTimeout = 20 * time.Second
)

// Try runs a program for messages, and then lets the time pass until its windows close. Without messages it only checks the program. Joins find the documents
// that are given, by table and key, before those of the fabric. The caller needs the rights of a deployment.
func (p Pipelines) Try(ctx context.Context, c *Call, text string, messages []StreamMessage, documents value.Value) (PipelineTrial, error) {
	if err := administers(c); err != nil {
		return PipelineTrial{}, err
	}
	if len(messages) > maxTrialMessages {
		return PipelineTrial{}, Fail(BadParameter, "%d messages are more than a trial takes: give at most %d", len(messages), maxTrialMessages)
	}
	plan, err := pipelinerunner.Compile(text)
	if err != nil {
		return PipelineTrial{}, Fail(PipelineInvalid, "%v", err)
	}
	for _, s := range pipelinerunner.Targets("", plan.Program) {
		if name := cmp.Or(s.ChangesOf, s.Target); reserved.Hidden(name) {
			return PipelineTrial{}, Fail(BadParameter, "%s is of the system", quote(name))
		}
		if _, err := scope.Locate(c.Fabric, s.Target); err != nil && len(s.LookupFields()) > 0 && len(messages) > 0 {
			return PipelineTrial{}, err
		}
	}
	out := PipelineTrial{Reads: pipelinerunner.InputNames(plan), Writes: pipelinerunner.OutputNames(plan), Warnings: programWarnings(c, plan.Program)}
	env := p.service.RunnerEnv(c.Tenant, c.FabricName, c.Fabric, nil) // a trial consumes nothing
	if err := pipelinerunner.CheckScripts(ctx, env, plan.Program); err != nil || len(messages) == 0 {
		return out, err
	}
	ctx, cancel := context.WithTimeout(ctx, pipelineTrialTimeout)
	defer cancel()
	parent, err := scope.Definitions(c.Fabric)
	if err != nil {
		return PipelineTrial{}, err
	}
	v, global := c.Fabric.View(), parent.View()
	defer shut(global)
	defer shut(v)
	inputs := make([]pipelinerunner.TrialMessage, len(messages))
	for i := range messages {
		name, _ := messages[i].Properties.Get("stream")
		inputs[i] = pipelinerunner.TrialMessage{Stream: name.Str(), Key: messages[i].Key, EventTime: messages[i].EventTime, Payload: messages[i].Payload}
	}
	if err := out.Run(ctx, plan, pipelinerunner.TrialInput{Messages: inputs, Documents: documents, View: v, Parent: global, Now: p.service.Now(), Random: p.service.rand.Uint64, Env: env}); err != nil {
		return PipelineTrial{}, err
	}
	c.saw(c.Fabric.Seen())
	return out, nil
}
