package pipelines

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// A pipeline is a stream processing job in SQL: for example, it reads a stream of orders and writes totals per minute to a collection.
// This file deploys one by storing its definition as a replicated document, from which package pipelinerunner runs it.
//
// Most pipelines have a subscription, like a Kafka consumer group, on one stream. It divides the work among the locations, and its
// checkpoints hold the job's state and its positions in all inputs. To remove the subscription is therefore to lose both.

// Limits of pipelines.
const (
	maxPipelines         = 100 // in a fabric
	maxPipelineNameBytes = 48
)

// subscriptionTypeFor gives the type of subscription that partitions messages as a program asks: by publishing location, by key, or not at
// all.
var subscriptionTypeFor = map[pipeline.Placement]string{pipeline.ByOrigin: "shared", pipeline.ByKey: "key-shared", pipeline.SingleLocation: "failover"}

// DeployRequest is a pipeline to deploy.
type DeployRequest struct {
	Name, Text string
	Active     bool     // it runs; otherwise messages wait for it
	Locations  []string // the locations that may run it: empty for all, nil to keep the current ones
	Restart    *bool    // whether changed queries may lose their windows and aggregates; nil leaves that to the edition
	Stored     bool     // Text is copied from a stored pipeline, so the checks of new programs do not apply

	Original *pipelinerunner.Definition // of a Stored text, whose scope the copy gets; may be nil

	HasDefaults bool // Text has the defaults of its edition, which need not be that of the fabric
	Worker      bool // it is sent in the form of the reference system, whose rules a new program with @App:qlVersion('2') then has
	KeepStopped bool // a stopped pipeline stays stopped, even if Active is set
}

// ProgramName returns the @App:name of a program.
func ProgramName(text string) (string, error) {
	if name := pipeline.ReadOutline(text).Name; name != "" {
		return name, nil
	}
	if _, err := pipelinerunner.Compile(text); err != nil {
		return "", api.Fail(api.PipelineInvalid, "%v", err)
	}
	return "", api.Fail(api.PipelineInvalid, "it has no name; write @App:name('...') above it")
}

// Deploy creates a pipeline or replaces its program. It checks the program, creates the missing streams, collections and subscription, and
// then commits the definition. The caller has to administer the fabric, because the pipeline may read and write all streams and
// collections in it.
func (p Verbs) Deploy(ctx context.Context, c *api.Call, r DeployRequest) (info Info, err error) {
	env := functions.CallEnv(p.service, c)
	if err := p.completeText(c, &r); err != nil {
		return Info{}, err
	}
	plan, err := p.checkDeployment(ctx, c, &r)
	if err != nil {
		return Info{}, err
	}
	unlock, askedForTurn, err := p.lockDeployment(ctx, c, r.Name, plan)
	if err != nil {
		return Info{}, err
	}
	defer changeset.Release(ctx, unlock)
	repeats, err := p.awaitLastPositions(ctx, c, r.Name)
	if err != nil {
		return Info{}, err
	}
	next, err := p.prepare(ctx, c, &r, plan)
	if err != nil {
		return Info{}, err
	}
	if !askedForTurn && pipelinerunner.NeedsTurn(c.Fabric, next.previous, plan) {
		return Info{}, api.Fail(api.WriteConflict, "another location has just changed or dropped the pipeline %s: repeat the request", errcode.Quote(r.Name))
	}
	d, previous, startsPatch, abandonedStream, warnings := next.Definition, next.previous, next.startsPatch, next.abandonedStream, next.warnings
	if len(warnings) > 0 {
		p.service.Compute.Logger.Warn("the new program drops windows and totals of the previous deployment", "pipeline", r.Name, "fabric", c.FabricName, "warning", warnings[0])
	}
	// NotFound means that the pipeline was dropped concurrently, so it has no positions to move.
	if _, err := storeMovedStarts(ctx, c, d.Key(), "", startsPatch); err != nil && fabric.CodeOf(err) != fabric.NotFound {
		return Info{}, api.AsError(err)
	}
	warnings = append(warnings, skipWarnings(c, previous, startsPatch)...)
	created, advice := missingTargets(c.Fabric, &d, plan.Program), programWarnings(c, plan)
	defer changeset.Release(ctx, func() { pipelinerunner.ReleaseUnusedLinks(ctx, env, &d) }) // on failure, removes the subscriptions that provision made for Kafka
	if err := p.provision(ctx, c, &d, previous, plan); err != nil {
		return Info{}, err
	} else if err := setStartPositions(ctx, c, &d, previous, plan); err != nil {
		return Info{}, err
	}
	if d.RecordTracing(ctx, c.Fabric, previous); previous == nil {
		if err := checkStillNew(c, &d, plan); err != nil {
			return Info{}, err
		}
	}
	receipt, err := commitDefinition(ctx, c.Fabric, append(next.entry, fabric.NewWrite(fabric.Upsert, pipelinerunner.Collection, d.Key(), d.DeployedDocument()))...)
	if err != nil {
		return Info{}, api.AsError(err)
	}
	c.Observe(receipt.Vector) // gives the caller's session read-your-writes for this commit
	err = changeset.Then(ctx, func(ctx context.Context) (err error) {
		d.DeclareOutbox(ctx, env) // subscribes to the queue of rows that wait for sinks
		if err = cmp.Or(p.abandon(ctx, c, r.Name, abandonedStream), pipelinerunner.ReleaseLinks(ctx, env.DB, previous, &d)); err == nil {
			info, err = p.Get(ctx, c, r.Name)
		}
		return err
	})
	info.ScopeWarnings = slices.Concat(d.Scope.ShardWarnings(c.Fabric, plan), d.Scope.RegionWarnings(c.Fabric, plan), repeats, c.MixedVersionWarnings())
	info.Created, info.Warnings = created, slices.Concat(warnings, advice, localInputWarnings(c.Fabric, &d), info.ScopeWarnings)
	return info, err
}

// deployment is a checked definition that is not stored yet.
type deployment struct {
	pipelinerunner.Definition
	previous        *pipelinerunner.Definition // nil for a new pipeline
	startsPatch     value.Value                // see replacedPipeline
	abandonedStream string                     // see inheritState
	warnings        []string                   // of lost state
	entry           []fabric.Write             // of the catalogue, for a new pipeline
}

// prepare checks a request against the stored pipelines, and builds its definition. It changes nothing.
func (p Verbs) prepare(ctx context.Context, c *api.Call, r *DeployRequest, plan *flow.Plan) (*deployment, error) {
	previous, startsPatch, err := p.replacedPipeline(c, r.Name)
	if err != nil {
		return nil, err
	}
	if err := checkIfNew(ctx, c, r, previous, plan); err != nil {
		return nil, err
	}
	d := pipelinerunner.Definition{Name: r.Name, Text: r.Text, User: c.Identity.User, DeployedAt: p.service.Now(), Stopped: !r.Active}
	if d.Locations, err = p.locationList(c, r.Locations); err != nil {
		return nil, err
	}
	if previous != nil {
		// Forget the sinks of earlier programs if they have received all their rows.
		pipelinerunner.Retirement{Fabric: c.Fabric, Now: d.DeployedAt}.BeforeReplacing(previous, d.Text)
		d.Stopped = d.Stopped || r.KeepStopped && previous.Stopped
		if r.Locations == nil {
			d.Locations = previous.Locations
		}
	}
	// A pipeline with a geo-partitioned input runs separately in each geo-partition (region). Scope records that.
	d.Scope, err = p.chooseScope(c, &d, cmp.Or(previous, r.Original), plan)
	if err := cmp.Or(err, d.CheckLocations()); err != nil {
		return nil, err
	}
	entry, err := d.Incarnate(c.Fabric, previous)
	if err != nil {
		return nil, api.AsError(err)
	}
	abandonedStream, err := inheritState(c.Fabric, &d, previous, plan, partition.NewID(p.service.Compute.Rand))
	if err != nil {
		return nil, err
	}
	d.RecordStreamKinds(c.Fabric, previous, plan)
	warnings, err := checkStateLoss(*cmp.Or(r.Restart, new(!c.Has(edition.PipelineRestart))), previous, plan, abandonedStream != "")
	if err != nil {
		return nil, err
	}
	return &deployment{d, previous, startsPatch, abandonedStream, warnings, entry}, nil
}

// abandon removes the subscription that a deployment has given up, unless the runner does that later.
func (p Verbs) abandon(ctx context.Context, c *api.Call, name, subscribed string) error {
	if pipelinerunner.KeepsAbandoned(c.Fabric) {
		return nil
	}
	subscription, err := inputSubscription(c, name, subscribed)
	if err != nil {
		return err
	}
	return p.unsubscribe(ctx, c, subscription)
}

// inheritState lets d continue from the previous definition, if any. If d has to give up the old subscription, and with it all state, it
// returns that subscription's stream. It refuses that while the state may still be needed to retract early results of open windows.
func inheritState(f *fabric.Fabric, d, previous *pipelinerunner.Definition, plan *flow.Plan, newID string) (abandonedStream string, err error) {
	abandonedStream, err = d.InheritFrom(previous, plan, newID)
	d.SetOutboxStart(f, previous)
	if err == nil && abandonedStream != "" {
		err = pipelinerunner.CheckDrop(f, previous)
	}
	return previous.StreamName(f, abandonedStream), err
}

// commitDefinition commits a change of a definition. Once the commit is queued, it waits for the outcome even if ctx ends.
func commitDefinition(ctx context.Context, f *fabric.Fabric, change ...fabric.Write) (fabric.Receipt, error) {
	return changeset.Write(ctx, f, fabric.Transaction{Writes: change, Certain: true})
}

// Stop pauses a pipeline until it is resumed or deployed again.
func (p Verbs) Stop(ctx context.Context, c *api.Call, name string) (Info, error) {
	if err := c.RequireAdmin(); err != nil {
		return Info{}, err
	}
	return p.setField(ctx, c, name, value.Member{Name: "stopped", Value: value.Bool(true)})
}

// setField writes only one field of a stored definition, so it cannot revert the program of a concurrent deployment.
func (p Verbs) setField(ctx context.Context, c *api.Call, name string, field value.Member) (Info, error) {
	d, err := findPipeline(c, name)
	if err != nil {
		return Info{}, err
	}
	change := fabric.NewWrite(fabric.Update, pipelinerunner.Collection, d.Key(), value.Object(field))
	receipt, err := commitDefinition(ctx, c.Fabric, change)
	if fabric.CodeOf(err) == fabric.NotFound {
		return Info{}, api.Fail(api.PipelineNotFound, "%s", errcode.Quote(name))
	}
	if err != nil {
		return Info{}, api.AsError(err)
	}
	c.Observe(receipt.Vector)
	return p.Get(ctx, c, name)
}

// checkDeployment runs checkPipeline. For an active program it also checks the secrets, saved queries and scripts.
func (p Verbs) checkDeployment(ctx context.Context, c *api.Call, r *DeployRequest) (*flow.Plan, error) {
	plan, err := checkPipeline(c, r)
	if err == nil && plan.Program.OnLate != "" {
		err = errcode.OrNil(c.Fabric.Require(ctx, feature.Editions))
	}
	if err == nil && r.Active {
		err = cmp.Or(p.checkSinkQueries(ctx, c, r.Text), pipelinerunner.CheckScripts(ctx, functions.CallEnv(p.service, c), plan.Program))
	}
	return plan, err
}

// checkPipeline compiles a program, and checks what does not depend on the stored pipelines.
func checkPipeline(c *api.Call, r *DeployRequest) (*flow.Plan, error) {
	if err := c.RequireAdmin(); err != nil {
		return nil, err
	}
	return checkProgram(r)
}

// checkProgram is checkPipeline for any caller.
func checkProgram(r *DeployRequest) (*flow.Plan, error) {
	if err := api.CheckName("pipeline", r.Name, false); err != nil {
		return nil, err
	}
	if len(r.Name) > maxPipelineNameBytes {
		return nil, api.Fail(api.BadName, "a pipeline has a name of at most %d bytes", maxPipelineNameBytes).
			WithHelp("Choose a shorter name.")
	}
	plan, err := pipelinerunner.Compile(r.Text)
	if err == nil && r.Active {
		err = pipelinerunner.CheckSinks(plan.Program)
	}
	if err != nil {
		return nil, api.Fail(api.PipelineInvalid, "%v", err)
	}
	if declared := plan.Program.Name; declared != "" && declared != r.Name {
		return nil, api.Fail(api.BadParameter, "the program is called %s by @App:name: deploy it under that name", errcode.Quote(declared))
	}
	if deadLetters := r.Name + pipelinerunner.FaultsSuffix; pipelinerunner.Reads(plan, deadLetters) {
		return nil, api.Fail(api.BadParameter, "%s holds the faults of this pipeline, so reading it would be a loop: read it with another pipeline",
			errcode.Quote(deadLetters))
	}
	return plan, nil
}

// replacedPipeline returns the definition that a deployment replaces. For a new pipeline it returns nil, and checks maxPipelines.
//
// A definition says where to start in the inputs while there is no checkpoint. If the subscription is gone, for example because its stream
// was dropped, the pipeline would go back to those positions and repeat its output. So they are moved to where a new pipeline would start.
// startsPatch is that change to the stored definition, or null if there is none.
func (p Verbs) replacedPipeline(c *api.Call, name string) (previous *pipelinerunner.Definition, startsPatch value.Value, err error) {
	all, err := pipelinerunner.List(c.Fabric)
	if err != nil {
		return nil, value.Null(), api.AsError(err)
	}
	if i := slices.IndexFunc(all, func(d pipelinerunner.Definition) bool { return d.Name == name }); i >= 0 {
		startsPatch, err = pipelinerunner.MoveLostStarts(c.Fabric, &all[i], p.service.Now())
		return &all[i], startsPatch, err
	}
	if len(all) >= maxPipelines {
		return nil, value.Null(), api.Fail(api.ResourceLimit, "a fabric has at most %d pipelines: drop one first", maxPipelines)
	}
	return nil, value.Null(), nil
}

// storeMovedStarts commits a patch of start positions if the definition has the revision rev, or if rev is empty. It
// returns the new revision, or rev if it has written nothing. It has to precede provision, because the stored pipeline runs as
// soon as it has its subscription again, even if the request then fails.
func storeMovedStarts(ctx context.Context, c *api.Call, key, rev string, patch value.Value) (string, error) {
	if patch.IsNull() {
		return rev, nil
	}
	change := fabric.NewWrite(fabric.Update, pipelinerunner.Collection, key, patch)
	change.IfRev = rev
	receipt, err := c.Fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{change}})
	if err != nil {
		return rev, err
	}
	return receipt.Results[0].Rev, nil
}

// skipWarnings warns if a stored pipeline, which may be nil, restarts beyond its waiting messages. It has to precede provision.
func skipWarnings(c *api.Call, stored *pipelinerunner.Definition, startsPatch value.Value) []string {
	if _, moved := startsPatch.Get("starts"); stored == nil || !moved && !pipelinerunner.SkipsBacklog(c.Fabric, stored) {
		return nil
	}
	return []string{"the pipeline lost its position when it or one of its inputs was dropped; it starts like a new pipeline, and skips the messages that were waiting, unless an input starts at the earliest message. " +
		"To have them handled, read them from the inputs within their retention, and publish them again"}
}

// checkStateLoss refuses a program that drops windows or aggregates if the caller
// has forbidden that, and returns a warning otherwise.
func checkStateLoss(mayRestart bool, previous *pipelinerunner.Definition, next *flow.Plan, dropsSubscription bool) ([]string, error) {
	if previous == nil {
		return nil, nil
	}
	old, err := pipelinerunner.Compile(previous.Text)
	if err != nil {
		return nil, nil // a later version of Selvedge wrote the program
	}
	if dropsSubscription { // removing the subscription drops all state
		next = nil
	}
	lost := old.LostStates(next)
	if len(lost) == 0 {
		return nil, nil
	}
	warning := fmt.Sprintf("the windows and totals of %s begin again, and what they hold is dropped: the new deployment cannot continue their state", strings.Join(lost, ", "))
	if !mayRestart {
		return nil, api.Fail(api.PipelineRestarts, "%s", warning)
	}
	return []string{warning}, nil
}

// missingTargets names the streams and collections that a deployment will create, except for implicit ones such as dead letters.
func missingTargets(f *fabric.Fabric, d *pipelinerunner.Definition, program *pipeline.Program) (missing []string) {
	name := d.Name
	ownStreams := []string{name + pipelinerunner.FaultsSuffix, name + pipelinerunner.LogSuffix, name + pipelinerunner.OutboxSuffix, stream.TopicsStream}
	for _, s := range d.Targets(f, program) {
		target := cmp.Or(s.ChangesOf, s.Target)
		if _, exists := existingTarget(f, s); !exists && !slices.Contains(missing, target) && !slices.Contains(ownStreams, target) {
			missing = append(missing, target)
		}
	}
	return missing
}

// checkIfNew runs the checks of new programs. One that is already stored is exempt, so that it can still be deployed as inactive.
func checkIfNew(ctx context.Context, c *api.Call, r *DeployRequest, previous *pipelinerunner.Definition, plan *flow.Plan) error {
	if r.Stored || previous != nil && previous.Text == r.Text {
		return nil
	}
	return pipelinerunner.CheckNewProgram(c.Fabric, previous, plan.Program)
}

// programWarnings warns of names that look misspelt, of joins that need an index, of missing saved queries, and of risky defaults.
func programWarnings(c *api.Call, plan *flow.Plan) []string {
	program := plan.Program
	v := c.Fabric.View()
	defer func() { _ = v.Close() }()
	return slices.Concat(program.Warnings(slices.DeleteFunc(slices.Clone(v.Listed()), reserved.Hidden)), pipelinerunner.Warnings(v, program), plan.IdleWarnings())
}

// setStartPositions records where a pipeline starts in its inputs, and waits until those positions are durable.
func setStartPositions(ctx context.Context, c *api.Call, d, previous *pipelinerunner.Definition, plan *flow.Plan) error {
	v := c.Fabric.View()
	defer func() { _ = v.Close() }()
	if err := d.SetStarts(v, previous, plan); err != nil {
		return stream.Translate(err)
	}
	return c.ObserveDurable(ctx, v)
}

// provision creates the streams, the collections and the subscription of a pipeline, unless they exist.
func (p Verbs) provision(ctx context.Context, c *api.Call, d, previous *pipelinerunner.Definition, plan *flow.Plan) error {
	if err := checkProvision(ctx, c, d, plan); err != nil {
		return err
	}
	// A new subscription must not inherit the position and state of a leftover.
	if _, err := p.removeLeftovers(ctx, c, d.Name, pipelinerunner.ReplacementGrace, d.SubscribedName(c.Fabric, plan)); err != nil {
		return err
	}
	if err := scope.EnsureDefinitions(ctx, c.Fabric, reserved.Pipelines); err != nil {
		return api.AsError(err)
	}
	for _, target := range tablesFirst(d.Targets(c.Fabric, plan.Program)) {
		if d.Scope.Regional() && pipelinerunner.IsOwnStream(d.Name, target.Target) {
			continue // each region creates its own dead-letter, log and outbox streams
		}
		if err := p.ensureTarget(ctx, c, target); err != nil {
			return err
		}
	}
	// The dead-letter, log and outbox streams can expose data that the pipeline reads. Record where it comes from, so that their readers
	// need permission to read those sources too.
	if err := d.AddSources(ctx, c.Fabric, plan.Program); err != nil || d.Scope.Regional() {
		return errcode.OrNil(err)
	}
	// Each Kafka source or sink (a link) gets a subscription of its own.
	if err := pipelinerunner.DeclareLinks(ctx, functions.CallEnv(p.service, c).DB, d, previous, func(target, name, from string) error {
		_, err := api.StreamsOf(p.service).Subscribe(ctx, c, target, name, from, api.SubscriptionSpec{Type: "failover", Scope: stream.ScopeGlobal, Pipeline: d.Name})
		return err
	}); err != nil {
		return err
	}
	subscribed := d.SubscribedStream(plan)
	if subscribed == "" { // each location runs the pipeline independently, without a subscription
		return errcode.OrNil(reserved.Ensure(ctx, c.Fabric, reserved.PipelineStates))
	}
	_, err := api.StreamsOf(p.service).Subscribe(ctx, c, d.StreamName(c.Fabric, subscribed), d.Scope.Subscription(d.Name),
		pipelinerunner.StartFrom(plan, subscribed), subscriptionSpec(d, plan))
	return err
}

// tablesFirst orders targets so that a stream finds the table of its name. The plain name then means it wherever a stream is expected.
func tablesFirst(targets []*pipeline.Stream) []*pipeline.Stream {
	var tables, streams []*pipeline.Stream
	for _, s := range targets {
		if s.Table || s.ChangesOf != "" {
			tables = append(tables, s)
		} else {
			streams = append(streams, s)
		}
	}
	return append(tables, streams...)
}

// checkProvision refuses a program for which provision would fail half-way.
func checkProvision(ctx context.Context, c *api.Call, d *pipelinerunner.Definition, plan *flow.Plan) error {
	if coll, exists := c.Fabric.FindStream(d.SubscribedName(c.Fabric, plan)); exists && coll.Stream != nil && coll.Local && !d.Scope.Regional() {
		return api.Fail(api.BadParameter, "%s is a local stream, and the program reads it as a global one: write CREATE STREAM LOCAL", errcode.Quote(coll.Name))
	}
	return checkTargets(ctx, c, d, plan.Program)
}

func subscriptionSpec(d *pipelinerunner.Definition, plan *flow.Plan) api.SubscriptionSpec {
	placement := plan.Program.Placement
	if d.Scope.Gathers() {
		placement = pipeline.SingleLocation
	}
	return api.SubscriptionSpec{Type: subscriptionTypeFor[placement], Scope: stream.ScopeGlobal, Pipeline: d.Name}
}

// existingTarget is pipelinerunner.FindTarget, except for what the target can be created beside.
func existingTarget(f *fabric.Fabric, s *pipeline.Stream) (*fabric.Collection, bool) {
	coll, exists := pipelinerunner.FindTarget(f, s)
	switch {
	case !exists:
		return nil, false
	case s.Table || s.ChangesOf != "":
		return coll, coll.Stream == nil
	case s.Local && len(s.Fields) > 0 && coll.Placement == nil:
		// A location that joins later creates its stream beside the collection.
		return coll, coll.Stream != nil
	}
	return coll, true
}

// checkTarget checks that a stream or collection of a program fits the existing one, if any.
func checkTarget(ctx context.Context, c *api.Call, s *pipeline.Stream) error {
	name := cmp.Or(s.ChangesOf, s.Target)
	if reserved.Hidden(name) {
		return api.Fail(api.BadParameter, "%s is a system collection", errcode.Quote(name))
	}
	switch coll, exists := existingTarget(c.Fabric, s); {
	case s.ChangesOf != "":
		if !exists {
			return cmp.Or(api.CheckName("collection", name, false), api.CheckBesideStream(ctx, c, name))
		}
	case !exists && s.Table:
		return cmp.Or(api.CheckName("table", name, false), api.CheckBesideStream(ctx, c, name))
	case !exists:
		return api.CheckStreamName(s.Target, s.Local)
	case coll.Stream == nil && !s.Table:
		return api.Fail(api.BadParameter, "%s is a table, and the program uses it as a stream", errcode.Quote(s.Target))
	case coll.Derived:
		return api.Fail(api.BadParameter, "%s is a materialized query, whose rows are computed and cannot be written", errcode.Quote(s.Target))
	}
	return nil
}

// ensureTarget creates a stream or collection of a program, or checks that the existing one fits.
func (p Verbs) ensureTarget(ctx context.Context, c *api.Call, s *pipeline.Stream) error {
	err := checkTarget(ctx, c, s)
	if err != nil {
		return err
	}
	switch _, exists := existingTarget(c.Fabric, s); {
	case s.ChangesOf != "":
		return p.ensureChangeFeed(ctx, c, s.ChangesOf)
	case exists:
	case s.Table:
		_, err = p.service.CreateCollection(ctx, c, api.CollectionRequest{Name: s.Target, Local: s.Local, Expires: s.Aggregated})
	case len(s.Fields) > 0: // the program declares it
		_, err = api.StreamsOf(p.service).CreateWithTTL(ctx, c, api.StreamInfo{Name: s.Target, Local: s.Local})
	default:
		_, err = api.StreamsOf(p.service).Create(ctx, c, api.StreamInfo{Name: s.Target, Local: s.Local})
	}
	if err != nil && api.AsError(err).Code != api.CollectionExists {
		return err
	}
	return nil
}

// ensureChangeFeed makes a collection publish its changes, and creates it if it does not exist.
func (p Verbs) ensureChangeFeed(ctx context.Context, c *api.Call, collection string) (err error) {
	if coll, exists := c.Fabric.Collection(collection); !exists || coll.Stream != nil {
		_, err = p.service.CreateCollection(ctx, c, api.CollectionRequest{Name: collection, Events: true})
	} else if !coll.Events {
		_, err = p.service.SetProperties(ctx, c, collection, api.PropertiesChange{Events: new(true)})
	}
	return err
}

// checkSinkQueries refuses a program that needs a missing secret, or whose sinks (outputs) use a saved query that
// Service.SinkQuery rejects. A query that does not exist yet is accepted, since only an administrator can save it later.
func (p Verbs) checkSinkQueries(ctx context.Context, c *api.Call, program string) error {
	d := pipelinerunner.Definition{Text: program}
	if err := functions.CheckSecrets(ctx, c, d.Secrets()); err != nil {
		return err
	}
	for _, name := range d.Grant().Queries { // the saved queries that its sinks run
		if _, err := p.service.SinkQuery(ctx, c, name); err != nil && api.AsError(err).Code != api.QueryWorkerNotFound {
			return err
		}
	}
	return nil
}

// chooseScope calls pipelinerunner.ChooseScope with the regions of the call's fabric.
func (p Verbs) chooseScope(c *api.Call, d, previous *pipelinerunner.Definition, plan *flow.Plan) (pipelinerunner.Scope, error) {
	regions, err := p.service.Exports.Regions(c.Tenant, c.FabricName)
	if err != nil && c.Fabric.Schema().HasPlaced() {
		return pipelinerunner.Scope{}, err
	}
	return pipelinerunner.ChooseScope(c.Fabric, regions, d, previous, plan)
}
