// Package pipelines implements the operations that deploy, describe, move and drop pipelines. Package pipelinerunner runs them.
package pipelines

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/export"
	"github.com/selvedge-db/selvedge/compute/faults"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// Verbs implements the API operations on pipelines. A pipeline is a streaming SQL program: it might read a stream of orders and write
// the totals of each minute to a collection. Usually the locations share that work through a subscription to an input stream, which
// is like a Kafka consumer group: each partition has one owner and a checkpoint.
//
// If the input is geo-partitioned, each region (say "eu") stores its share in a child fabric. The pipeline is then defined once, in
// the parent fabric, and runs in the regions that its Scope includes. A call addresses either the parent or one region.
type Verbs struct{ service *api.Service }

// Of returns the pipeline operations of a service.
func Of(s *api.Service) Verbs { return Verbs{s} }

// maxTableQueryRows is the size of the batch that QueryTable returns.
const maxTableQueryRows = 10_000

// State describes the state of a pipeline, or of one of its partitions.
type State = pipelinerunner.Status

// Info describes a pipeline.
type Info struct {
	Name, Text, User string
	Deployed         int64  // Unix milliseconds
	Active           bool   // it runs; otherwise messages wait for it
	Reads            string // its input streams, separated by commas
	Writes           []string
	Placement        string // a pipeline.Placement: how its work is divided among locations
	Regional         bool   // it runs in the regions of its input
	Faults           string // its dead-letter stream, for messages that it cannot process
	FaultMessages    int64  // the messages in that stream, including refused requests and failed queries of sinks
	Counts           flow.Counts
	State            pipelinerunner.Status
	Backlog          int64 // messages that it has not processed
	Missed           int64 // messages that retention deleted at this location before it had processed them
	Partitions       []api.PartitionInfo
	Connections      []api.Connection
	BlockedReason    string   // why it makes no progress at this location; empty while it does
	Locations        []string // the locations that may run it; empty for all
	Warnings         []string // effects of a change that its author may not expect; in a status, what the pipeline drops or ignores
	ScopeWarnings    []string // those of Warnings that concern shards, regions and other locations
	Created          []string // streams and collections that the deployment has created
}

// Run runs the pipelines of a fabric at this location until the context ends.
func (p Verbs) Run(ctx context.Context, env compute.Env) {
	// The runner has no client request to act for, so it makes API calls of its own.
	internal := p.service.ForRunners(env.Tenant, env.Name, env.Fabric)
	runner := pipelinerunner.New(pipelinerunner.Config{Env: env, RoundTrip: roundTrip, OpenShards: internal.OpenUnion,
		Subscribe: func(ctx context.Context, d *pipelinerunner.Definition, plan *flow.Plan, from string) error {
			_, err := api.StreamsOf(p.service).Subscribe(ctx, internal.Call(""), d.SubscribedStream(plan), d.Scope.Subscription(d.Name),
				from, subscriptionSpec(d, plan))
			return err
		},
		CallShard: func(ctx context.Context, shard string, request []byte) ([]byte, error) {
			return p.service.Exports.Gather(ctx, &env, shard, request)
		},
		Regions: func() ([]region.Region, error) {
			parent, _ := region.SplitFabric(env.Name)
			return p.service.Exports.Regions(env.Tenant, parent)
		},
		EnsureTarget: func(ctx context.Context, target *pipeline.Stream) error {
			return p.ensureTarget(ctx, internal.Call(""), target)
		}})
	p.service.Compute.Pipelines.Store(env.Fabric, runner)
	defer p.service.Compute.Pipelines.CompareAndDelete(env.Fabric, runner)
	runner.Run(ctx)
}

// roundTrip estimates the delay between two locations from their coordinates.
func roundTrip(a, b *member.Member) time.Duration {
	return mesh.RoundTrip(mesh.Place{ID: a.Name, Latitude: a.Latitude, Longitude: a.Longitude}, mesh.Place{ID: b.Name, Latitude: b.Latitude, Longitude: b.Longitude})
}

// findPipeline returns the definition of a pipeline, or PipelineNotFound.
func findPipeline(c *api.Call, name string) (*pipelinerunner.Definition, error) {
	d, err := pipelinerunner.Find(c.Fabric, name)
	if err != nil {
		return nil, api.AsError(err)
	}
	if d == nil {
		return nil, api.Fail(api.PipelineNotFound, "%s", errcode.Quote(name))
	}
	if regionName := c.Fabric.Scope.Region; regionName != "" && !d.Scope.Includes(c.Fabric) {
		return nil, api.Fail(api.WrongScope, "the pipeline %s does not run in region %s", errcode.Quote(name), regionName)
	}
	return d, nil
}

// List returns the pipelines of the fabric that the caller may read, sorted by name.
func (p Verbs) List(ctx context.Context, c *api.Call) ([]Info, error) {
	all, err := pipelinerunner.ListInherited(c.Fabric)
	if err != nil {
		return nil, api.AsError(err)
	}
	var out []Info
	for i := range all {
		if c.MayReadWorker(all[i].Name) && (c.Fabric.Scope.Region == "" || all[i].Scope.Includes(c.Fabric)) {
			out = append(out, p.describe(c, &all[i]))
		}
	}
	// Add this replica's version vector to the caller's session token, for monotonic reads.
	c.Observe(c.Fabric.Seen())
	return out, p.addRegions(ctx, c, out)
}

// Get describes a pipeline.
func (p Verbs) Get(ctx context.Context, c *api.Call, name string) (Info, error) {
	d, err := findPipeline(c, name)
	if err != nil {
		return Info{}, err
	}
	c.Observe(c.Fabric.Seen())
	list := []Info{p.describe(c, d)}
	err = p.addRegions(ctx, c, list)
	return list[0], err
}

// describe reports the state of a pipeline, as far as this location knows it.
func (p Verbs) describe(c *api.Call, d *pipelinerunner.Definition) Info {
	entry, _ := p.service.Compute.Pipelines.Load(c.Fabric)
	runner, _ := entry.(*pipelinerunner.Runner)
	out := Info{Name: d.Name, Text: d.Text, User: d.User, Deployed: d.DeployedAt, Active: !d.Stopped, Faults: d.Name + pipelinerunner.FaultsSuffix,
		Locations: d.LocationNames(), Regional: d.Scope.Regional(),
		BlockedReason: cmp.Or(runner.BlockedReason(c.Fabric, d), p.service.Exports.BlockedReason(c.Fabric, export.Owner{Kind: export.Pipeline, Name: d.Name}))}
	if d.Scope.Gathers() && c.Fabric.Scope.Region == "" {
		if regions, err := p.service.Exports.Regions(c.Tenant, c.FabricName); err == nil {
			out.BlockedReason = cmp.Or(d.Scope.MissingGatherer(regions), out.BlockedReason)
		}
	}
	out.FaultMessages = api.CountFaults(c, out.Faults)
	plan, err := runner.Plan(d)
	if err != nil {
		out.BlockedReason = "this version cannot compile the program: " + err.Error()
		return out
	}
	out.Reads, out.Writes, out.Placement = pipelinerunner.InputNames(plan), pipelinerunner.OutputNames(plan), string(plan.Program.Placement)
	progress, err := p.progress(c, d, plan, &out)
	out.Counts, out.State = progress.Counts, progress.Status
	out.Backlog += progress.Backlog
	out.Warnings = slices.Concat(d.CollisionWarnings(), d.OldEventWarnings(&out.State), plan.StatusWarnings(out.Counts),
		pipelinerunner.TargetMismatches(c.Fabric, d, plan.Program), d.Scope.ShardWarnings(c.Fabric, plan))
	if err == nil {
		out.Missed, err = d.Missed(c.Fabric, plan)
	}
	if err != nil && out.BlockedReason == "" {
		out.BlockedReason = api.AsError(err).Message
	}
	if out.BlockedReason == "" && out.Active && d.Scope.RunsIn(c.Fabric) && d.WaitsForAllLocations(c.Fabric, plan) {
		out.BlockedReason = p.unreachablePublishers(c)
	}
	out.Connections = d.Connections(&p.service.Compute.Log(c.Tenant, c.FabricName).PipelineTraffic, plan, &progress, out.Backlog)
	mayReadAll := func(name string) bool { return c.Rights.Collection(name).SeesAll() }
	compute.HideCounts(out.Connections, mayReadAll)
	return out
}

// unreachablePublishers names the locations that keep the watermark from advancing, or returns "".
func (p Verbs) unreachablePublishers(c *api.Call) string {
	mesh, err := p.service.Planet().MeshState(c.Tenant, c.FabricName)
	var names []string
	for i := range mesh.Locations {
		if l := &mesh.Locations[i]; l.State == "down" || l.State == "evicting" {
			names = append(names, l.Name)
		}
	}
	if err != nil || len(names) == 0 {
		return ""
	}
	return "it takes events in the order of their times, and cannot reach " + strings.Join(names, ", ") +
		", which may have earlier ones: newer events are held until that location is reachable or evicted. With @App:placement('origin') each location runs on alone"
}

// progress reads the stored states of a pipeline, and adds the partitions and the backlog of its subscription to out.
func (p Verbs) progress(c *api.Call, d *pipelinerunner.Definition, plan *flow.Plan, out *Info) (empty pipelinerunner.Progress, err error) {
	subscribed := d.SubscribedStream(plan)
	if subscribed == "" { // each location runs the pipeline independently
		thisLocation := p.service.Planet().Local().Name
		if !d.RunsAt(thisLocation) {
			return empty, nil
		}
		return d.LocalProgress(c.Fabric, plan)
	}
	subscription, err := pipelineSubscription(c, d.Scope.Subscription(d.Name), d.StreamName(c.Fabric, subscribed))
	if err != nil || subscription == nil {
		return empty, stream.Translate(err)
	}
	v, coll, err := subscription.Log.Open()
	if err != nil {
		return empty, stream.Translate(err)
	}
	defer func() { _ = v.Close() }()
	info, err := api.StreamsOf(p.service).DescribeGlobal(c, v, coll, subscription)
	if err != nil {
		return empty, err
	}
	// A pipeline without inputs subscribes to its dead-letter stream only to store its state. Those messages are no backlog.
	if pipelinerunner.Reads(plan, subscribed) {
		out.Backlog = info.Backlog
	}
	if !d.Scope.RunsIn(c.Fabric) && d.Scope.Gathers() { // another shard has the partition and the state
		return empty, nil
	}
	out.Partitions = info.Partitions
	progress, err := d.Progress(v, plan, subscription)
	for i, info := range out.Partitions {
		part := progress.Partitions[info.ID]
		out.Partitions[i].State, out.Partitions[i].Backlog = part.Status, info.Backlog+part.Backlog
	}
	return progress, err
}

// pipelineSubscription returns a pipeline's subscription to a stream, or nil.
func pipelineSubscription(c *api.Call, name, subscribed string) (*partition.Subscription, error) {
	return partition.Lookup(stream.NewLog(c.Fabric, subscribed, ""), name)
}

// QueryTable runs an ad hoc query (see pipeline.Program.TranslateAdHoc) on a table of a pipeline, with the caller's
// permissions. Each row is an array of the columns.
func (p Verbs) QueryTable(ctx context.Context, c *api.Call, name, text string) (api.Batch, error) {
	d, err := findPipeline(c, name)
	if err != nil {
		return api.Batch{}, err
	}
	program, err := pipeline.Read(d.Text)
	if err != nil {
		return api.Batch{}, api.Fail(api.PipelineInvalid, "%v", err)
	}
	query, table, err := program.TranslateAdHoc(text)
	if err != nil {
		return api.Batch{}, api.Fail(api.QueryParse, "%v", err)
	}
	return p.service.Query(ctx, c, &api.QueryRequest{Text: query, Bind: value.Object(value.Member{Name: "@table", Value: value.String(table.Target)}), BatchSize: maxTableQueryRows})
}

// Drop removes a pipeline. Its output and its dead-letter stream are kept.
func (p Verbs) Drop(ctx context.Context, c *api.Call, name string) error {
	if err := c.RequireAdmin(); err != nil {
		return err
	}
	unlock, err := p.service.Compute.DeployLocks.Lock(ctx, c.Work(), c.Fabric, "pipeline", name)
	if err != nil {
		return api.AsError(err)
	}
	defer unlock()
	d, err := findPipeline(c, name)
	if err != nil && api.AsError(err).Code == api.PipelineNotFound {
		if found, err := p.removeLeftovers(ctx, c, name, pipelinerunner.RemovalGrace); found || err != nil {
			return err
		}
	}
	if err == nil {
		// A window may emit provisional results before it closes. The drop fails while those may still need to be retracted.
		err = pipelinerunner.CheckDrop(c.Fabric, d)
	}
	if err != nil {
		return err
	}
	subscription, err := ownSubscription(c, d)
	if err != nil {
		return err
	}
	seen, err := d.Remove(ctx, c.Fabric)
	if err != nil {
		return api.AsError(err)
	}
	c.Observe(seen)
	// ReleaseLinks removes the subscriptions of the pipeline's Kafka connectors.
	if err := cmp.Or(p.unsubscribe(ctx, c, subscription), pipelinerunner.ReleaseLinks(ctx, functions.CallEnv(p.service, c).DB, d, nil)); err != nil {
		return err
	}
	_, err = p.removeLeftovers(ctx, c, name, pipelinerunner.RemovalGrace)
	return err
}

// removeLeftovers removes the leftover subscriptions of a pipeline (see pipelinerunner.Leftover) from some streams, by default from all.
func (p Verbs) removeLeftovers(ctx context.Context, c *api.Call, name string, grace time.Duration, streams ...string) (found bool, err error) {
	v := c.Fabric.View()
	collections := v.Collections()
	_ = v.Close()
	for _, coll := range collections {
		isThis := func(name string) bool { return c.Fabric.Schema().SameStream(name, coll.Name) }
		if coll.Stream == nil || len(streams) > 0 && !slices.ContainsFunc(streams, isThis) {
			continue
		}
		subscription, err := pipelinerunner.Leftover(c.Fabric, name, coll.Name, grace)
		if err != nil {
			return found, stream.Translate(err)
		}
		if subscription == nil {
			continue
		}
		if err := api.StreamsOf(p.service).RemoveGlobal(ctx, c, subscription); err != nil {
			if left, lookupErr := pipelinerunner.Leftover(c.Fabric, name, coll.Name, grace); left != nil || lookupErr != nil { // otherwise a runner was first
				return found, err
			}
		}
		found = true
	}
	return found, nil
}

// ownSubscription returns the subscription of a definition's input, or nil. That of a successor has the same name.
func ownSubscription(c *api.Call, d *pipelinerunner.Definition) (*partition.Subscription, error) {
	plan, err := pipelinerunner.Compile(d.Text)
	if err != nil {
		return nil, nil // a later version of Selvedge wrote the program
	}
	subscription, err := inputSubscription(c, d.Name, d.SubscribedName(c.Fabric, plan))
	if err != nil {
		return nil, err
	}
	// A successor subscribes after its location has removed d. After any other change, the subscription goes as a leftover.
	if current, err := pipelinerunner.Find(c.Fabric, d.Name); err != nil || current == nil || *current != *d {
		return nil, errcode.OrNil(err)
	}
	return subscription, nil
}

// inputSubscription returns the subscription of a pipeline outside regions to a stream, or nil. The stream may be "", or dropped.
func inputSubscription(c *api.Call, name, subscribed string) (*partition.Subscription, error) {
	if subscribed == "" {
		return nil, nil
	}
	subscription, err := pipelineSubscription(c, pipelinerunner.SubscriptionPrefix+name, subscribed)
	if errors.Is(err, delivery.ErrGone) {
		return nil, nil
	}
	return subscription, stream.Translate(err)
}

// unsubscribe removes a subscription, which may be nil.
func (p Verbs) unsubscribe(ctx context.Context, c *api.Call, subscription *partition.Subscription) error {
	if subscription == nil {
		return nil
	}
	return api.StreamsOf(p.service).RemoveGlobal(ctx, c, subscription)
}

// Worker returns the operations on a pipeline's dead letters (faults) and outgoing HTTP requests.
func Worker(s *api.Service, c *api.Call, name string) api.Worker {
	env := functions.CallEnv(s, c)
	return api.NewWorker(s, workerCall, name, env, c, func(context.Context) (faults.Owner, []api.RequestDelivery, error) {
		d, err := findPipeline(c, name)
		if err != nil {
			return faults.Owner{}, nil, err
		}
		return d.FaultOwner(), d.Deliveries(env), nil
	})
}
