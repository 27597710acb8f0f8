package api

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/export"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// Pipelines has the verbs of pipelines: programs in a streaming SQL that read streams, and write streams and collections.
type Pipelines struct{ service *Service }

// PipelinesOf returns the pipeline verbs of a location.
func PipelinesOf(s *Service) Pipelines { return Pipelines{s} }

// maxAskRows is the size of the batch that Ask returns.
const maxAskRows = 10_000

// PipelineState describes the state of a pipeline, or of one of its partitions.
type PipelineState = pipelinerunner.Status

// Connection is something that a function or pipeline reads or writes.
type Connection = compute.Connection

// PipelineInfo describes a pipeline.
type PipelineInfo struct {
	Name, Text, User string
	Deployed         int64 // Unix milliseconds
	Active           bool  // it runs; otherwise messages wait for it
	Reads            string
	Writes           []string
	Placement        string
	Regional         bool   // it runs in the regions of its input, and only they know its progress
	Faults           string // the stream for messages that it cannot process
	FaultMessages    int64  // the messages in that stream, including refused requests and failed queries of sinks
	Counts           flow.Counts
	State            pipelinerunner.Status
	Backlog          int64 // messages that it has not processed
	Partitions       []PartitionInfo
	Connections      []Connection
	BlockedReason    string   // why it makes no progress at this location; empty while it does
	Locations        []string // the locations that may run it; empty for all
	Warnings         []string // effects of a change that its author may not expect
	Created          []string // streams and collections that the deployment has created
}

// Run runs the pipelines of a fabric at this location until the context ends.
func (p Pipelines) Run(ctx context.Context, env compute.Env) {
	root := &database{service: p.service, tenant: env.Tenant, name: env.Name, fabric: env.Fabric}
	runner := pipelinerunner.New(pipelinerunner.Config{Env: env, RoundTrip: roundTrip,
		Subscribe: func(ctx context.Context, d *pipelinerunner.Definition, plan *flow.Plan, from string) error {
			_, err := StreamsOf(p.service).Subscribe(ctx, root.call(""), d.SubscribedStream(plan), d.Scope.Subscription(d.Name), from, pipelineSpec(d, plan))
			return err
		},
		EnsureTarget: func(ctx context.Context, target *pipeline.Stream) error {
			return p.ensureTarget(ctx, root.call(""), target)
		}})
	p.service.pipelineRunners.Store(env.Fabric, runner)
	defer p.service.pipelineRunners.CompareAndDelete(env.Fabric, runner)
	runner.Run(ctx)
}

// roundTrip estimates the delay between two members from their coordinates.
func roundTrip(a, b *member.Member) time.Duration {
	return mesh.RoundTrip(mesh.Place{ID: a.Name, Latitude: a.Latitude, Longitude: a.Longitude}, mesh.Place{ID: b.Name, Latitude: b.Latitude, Longitude: b.Longitude})
}

// findPipeline returns the definition of a pipeline, or PipelineNotFound.
func findPipeline(c *Call, name string) (*pipelinerunner.Definition, error) {
	d, err := pipelinerunner.Find(c.Fabric, name)
	if err != nil {
		return nil, AsError(err)
	}
	if d == nil {
		return nil, Fail(PipelineNotFound, "%s", quote(name))
	}
	if here := c.Fabric.Scope.Region; here != "" && !d.Scope.Includes(c.Fabric) {
		return nil, Fail(WrongScope, "the pipeline %s does not run in region %s", quote(name), here)
	}
	return d, nil
}

// List returns the pipelines of the fabric that the caller may read, sorted by name.
func (p Pipelines) List(_ context.Context, c *Call) ([]PipelineInfo, error) {
	all, err := pipelinerunner.Defined(c.Fabric)
	if err != nil {
		return nil, AsError(err)
	}
	var out []PipelineInfo
	for i := range all {
		if readsWorker(c, all[i].Name) && (c.Fabric.Scope.Region == "" || all[i].Scope.Includes(c.Fabric)) {
			out = append(out, p.describe(c, &all[i]))
		}
	}
	c.saw(c.Fabric.Seen())
	return out, nil
}

// LoadRights sets the rights of a call that no request has begun, as a scrape makes one for each fabric.
func (p Pipelines) LoadRights(c *Call) error { return p.service.entitle(c) }

// Get describes a pipeline.
func (p Pipelines) Get(_ context.Context, c *Call, name string) (PipelineInfo, error) {
	d, err := findPipeline(c, name)
	if err != nil {
		return PipelineInfo{}, err
	}
	c.saw(c.Fabric.Seen())
	return p.describe(c, d), nil
}

// describe reports the state of a pipeline, as far as this location knows it.
func (p Pipelines) describe(c *Call, d *pipelinerunner.Definition) PipelineInfo {
	entry, _ := p.service.pipelineRunners.Load(c.Fabric)
	runner, _ := entry.(*pipelinerunner.Runner)
	out := PipelineInfo{Name: d.Name, Text: d.Text, User: d.User, Deployed: d.DeployedAt, Active: !d.Stopped, Faults: d.Name + pipelinerunner.FaultsSuffix,
		Locations: d.LocationNames(), Regional: d.Scope.Regional(),
		BlockedReason: cmp.Or(runner.BlockedReason(c.Fabric, d), p.service.Exports.blocked(c.Fabric, export.Owner{Kind: export.Pipeline, Name: d.Name}))}
	out.FaultMessages = faultMessages(c, out.Faults)
	plan, err := runner.Plan(d)
	if err != nil {
		out.BlockedReason = "this version does not know the program: " + err.Error()
		return out
	}
	out.Reads, out.Writes, out.Placement = pipelinerunner.InputNames(plan), pipelinerunner.OutputNames(plan), string(plan.Program.Placement)
	progress, err := p.progress(c, d, plan, &out)
	if out.Counts, out.State, out.Backlog = progress.Counts, progress.Status, out.Backlog+progress.Backlog; err != nil && out.BlockedReason == "" {
		out.BlockedReason = AsError(err).Message
	}
	out.Connections = d.Connections(&p.service.functions.logOf(c.area()).PipelineTraffic, plan, &progress, out.Backlog)
	compute.HideCounts(out.Connections, func(name string) bool { return c.Rights.Collection(name).SeesAll() })
	return out
}

// progress reads the stored states of a pipeline, and adds the partitions and the backlog of its subscription to out.
func (p Pipelines) progress(c *Call, d *pipelinerunner.Definition, plan *flow.Plan, out *PipelineInfo) (empty pipelinerunner.Progress, err error) {
	subscribed := d.SubscribedStream(plan)
	if subscribed == "" {
		if !d.RunsAt(p.service.planet.Local().Name) {
			return empty, nil
		}
		return d.LocalProgress(c.Fabric, plan)
	}
	subscription, err := pipelineSubscription(c, d.Scope.Subscription(d.Name), subscribed)
	if err != nil || subscription == nil {
		return empty, stream.Translate(err)
	}
	v, coll, err := subscription.Log.Open()
	if err != nil {
		return empty, stream.Translate(err)
	}
	defer shut(v)
	info, err := StreamsOf(p.service).describeGlobal(c, v, coll, subscription)
	if err != nil {
		return empty, err
	}
	if out.Partitions = info.Partitions; pipelinerunner.Reads(plan, subscribed) {
		out.Backlog = info.Backlog
	}
	progress, err := d.Progress(v, plan, subscription)
	for i, info := range out.Partitions {
		part := progress.Partitions[info.partition]
		out.Partitions[i].State, out.Partitions[i].Backlog = part.Status, info.Backlog+part.Backlog
	}
	return progress, err
}

// pipelineSubscription returns a pipeline's subscription to a stream, or nil.
func pipelineSubscription(c *Call, name, subscribed string) (*partition.Subscription, error) {
	return partition.Lookup(stream.NewLog(c.Fabric, subscribed, ""), name)
}

// Ask queries a table of a pipeline (pipeline.Program.Ask) with the rights of the caller. Each row is an array of the columns.
func (p Pipelines) Ask(ctx context.Context, c *Call, name, text string) (Batch, error) {
	d, err := findPipeline(c, name)
	if err != nil {
		return Batch{}, err
	}
	program, err := pipeline.Read(d.Text)
	if err != nil {
		return Batch{}, Fail(PipelineInvalid, "%v", err)
	}
	query, table, err := program.Ask(text)
	if err != nil {
		return Batch{}, Fail(QueryParse, "%v", err)
	}
	return p.service.Query(ctx, c, &QueryRequest{Text: query, Bind: value.Object(value.Member{Name: "@table", Value: value.String(table.Target)}), BatchSize: maxAskRows})
}

// Drop removes a pipeline. Its output and its stream of faults stay.
func (p Pipelines) Drop(ctx context.Context, c *Call, name string) error {
	if err := administers(c); err != nil {
		return err
	}
	d, err := findPipeline(c, name)
	if err == nil {
		err = pipelinerunner.CheckDrop(c.Fabric, d)
	}
	if err != nil {
		return err
	}
	receipt, err := c.Fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Remove, pipelinerunner.Collection, name, value.Null())}})
	if err != nil && fabric.CodeOf(err) != fabric.NotFound {
		return AsError(err)
	}
	c.committed(&receipt)
	plan, err := pipelinerunner.Compile(d.Text)
	if err != nil {
		return nil // a later version wrote it; its subscription is dropped with its stream
	}
	return cmp.Or(p.unsubscribe(ctx, c, name, d.SubscribedStream(plan)), pipelinerunner.ReleaseLinks(ctx, p.service.RunnerEnv(c.Tenant, c.FabricName, c.Fabric, nil).DB, d, nil))
}

// unsubscribe removes a pipeline's subscription to a stream, if it has one.
func (p Pipelines) unsubscribe(ctx context.Context, c *Call, name, subscribed string) error {
	if subscribed == "" {
		return nil
	}
	subscription, err := pipelineSubscription(c, pipelinerunner.SubscriptionPrefix+name, subscribed)
	if errors.Is(err, delivery.ErrGone) || err == nil && subscription == nil {
		return nil
	}
	if err != nil {
		return stream.Translate(err)
	}
	return StreamsOf(p.service).removeGlobal(ctx, c, subscription)
}
