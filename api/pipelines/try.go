package pipelines

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// The result of a dry run of a program, and its parts.
type (
	Trial      = pipelinerunner.Trial
	TrialRow   = pipelinerunner.TrialRow
	TrialFault = pipelinerunner.TrialFault
)

// Limits of dry runs.
const (
	maxTrialMessages     = 1000
	pipelineTrialTimeout = 20 * time.Second
)

// Try is a dry run of a pipeline, the streaming SQL program in text. It feeds it the messages, then advances time until its windows
// close. Without messages it only checks the program. documents has test rows as {table: [row, ...]}, which joins use in place of
// stored rows with the same key. The caller must administer the fabric.
//
// Rows that only certain locations may hold, such as those of EU customers, are stored in a separate fabric, called a region. If
// c.Fabric is one, joins can also read the unrestricted collections of the main fabric, its parent.
func (p Verbs) Try(ctx context.Context, c *api.Call, text string, messages []api.StreamMessage, documents value.Value) (Trial, error) {
	if err := c.RequireAdmin(); err != nil {
		return Trial{}, err
	}
	if len(messages) > maxTrialMessages {
		return Trial{}, api.Fail(api.BadParameter, "%d messages are too many for a dry run: give at most %d", len(messages), maxTrialMessages)
	}
	plan, err := pipelinerunner.Compile(WithDefaults(text, c.Fabric.Edition()))
	if err == nil {
		err = plan.Program.CheckDeploy()
	}
	if err != nil {
		return Trial{}, api.Fail(api.PipelineInvalid, "%v", err)
	}
	var sharded []string
	if c.Fabric.Scope.Region == "" {
		sharded = pipelinerunner.Scope{}.JoinedAcrossShards(c.Fabric, plan.Program)
	}
	for _, s := range pipelinerunner.Targets("", plan.Program) {
		if name := cmp.Or(s.ChangesOf, s.Target); reserved.Hidden(name) { // ChangesOf is the collection behind a change stream
			return Trial{}, api.Fail(api.BadParameter, "%s is a system collection", errcode.Quote(name))
		}
		// Refuse to join a table whose rows are stored only in regions that this request does not run in.
		if _, err := scope.IsInParent(c.Fabric, s.Target); err != nil && len(s.LookupFields()) > 0 && len(messages) > 0 && !slices.Contains(sharded, s.Target) {
			return Trial{}, err
		}
	}
	out := Trial{Reads: pipelinerunner.InputNames(plan), Writes: pipelinerunner.OutputNames(plan), Warnings: programWarnings(c, plan)}
	env := functions.CallEnv(p.service, c)
	if err := pipelinerunner.CheckScripts(ctx, env, plan.Program); err != nil || len(messages) == 0 {
		return out, err
	}
	ctx, cancel := context.WithTimeout(ctx, pipelineTrialTimeout)
	defer cancel()
	parent, err := scope.DefiningFabric(c.Fabric) // c.Fabric itself unless it is a region
	if err != nil {
		return Trial{}, err
	}
	snapshot, parentSnapshot := c.Fabric.View(), parent.View()
	defer func() { _ = parentSnapshot.Close() }()
	defer func() { _ = snapshot.Close() }()
	inputs := make([]pipelinerunner.TrialMessage, len(messages))
	for i := range messages {
		name, _ := messages[i].Properties.Get("stream")
		inputs[i] = pipelinerunner.TrialMessage{Stream: name.Str(), Key: messages[i].Key, EventTime: messages[i].EventTime, Due: messages[i].Due, Payload: messages[i].Payload}
	}
	if err := out.Run(ctx, plan, pipelinerunner.TrialInput{Messages: inputs, Documents: documents, View: snapshot, Parent: parentSnapshot,
		ShardedTables: sharded, OpenShards: p.service.ForRunners(c.Tenant, c.FabricName, c.Fabric).OpenUnion, CPUSlot: c.Work().Turn(false),
		Now: p.service.Now(), Random: p.service.Compute.Rand.Uint64, Env: env}); err != nil {
		return Trial{}, err
	}
	c.Observe(c.Fabric.Seen()) // the caller's session token now covers what the dry run has read
	return out, nil
}
