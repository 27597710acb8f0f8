package apply

import (
	"context"
	"strings"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/api/roles"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/compute/program"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// target is the fabric to which an application is deployed. The application's definition declares collections, functions, roles and so on. A
// deployment reads what exists, plans a step for each difference, and performs the steps: first as a dry run on an in-memory copy without
// data, then on the real fabric. A target is either of the two.
type target struct {
	service  *api.Service
	call     *api.Call
	isDryRun bool
	mixed    bool           // a location may run 0.4.0; fixed for a request, so that all steps of a switch agree
	copying  *fabric.Fabric // the real fabric, while its objects are being copied for the dry run
	// runOperation runs an API call under an operation id, so that role denials, limits and the audit log apply to it.
	runOperation func(id, resource string, do func() error) error

	simulated map[[2]string]api.SubscriptionSpec // in a dry run, the subscriptions of placed streams, by stream and name
	scans     schemaScans
}

func (t *target) migrations() functions.Migrations {
	return functions.Migrations{Service: t.service, Call: t.call}
}
func (t *target) endUsers() api.EndUsers     { return api.EndUsers{Service: t.service, Call: t.call} }
func (t *target) streams() api.Streams       { return api.StreamsOf(t.service) }
func (t *target) functions() functions.Verbs { return functions.Of(t.service) }

func (t *target) runnerEnv() compute.Env {
	return functions.CallEnv(t.service, t.call)
}

// admit refuses an operation that a role of the caller denies, or for which the tenant has no storage left.
func (t *target) admit(id string) error {
	if !t.call.Rights.AllowsOperation(id) {
		return api.Fail(api.Forbidden, "a role of the caller denies the operation %s", id)
	}
	if operation.Find(id).MayGrowStorage() {
		return t.runnerEnv().CheckGrowth()
	}
	return nil
}

// perform makes one planned change. A dry run skips the body of a liveOnly step, which the plan has checked in another way.
func (t *target) perform(ctx context.Context, s *step) error {
	if s.operation == "" {
		return s.run(ctx, t)
	}
	return t.runOperation(s.operation, t.resourceOf(s), func() error {
		if t.isDryRun && s.liveOnly {
			return nil
		}
		return s.run(ctx, t)
	})
}

func (t *target) resourceOf(s *step) string {
	resource, _, _ := strings.Cut(s.Name, "/")
	if operation.Find(s.operation).Scope == operation.OfFabric {
		resource = t.call.FabricName
	}
	return resource
}

// mayHoldData reports whether a collection or stream may have contents. A geo-partitioned one (Placement) always may, because its rows are
// stored in separate fabrics that are not counted here. If a collection and a stream share the name, either counts.
func (t *target) mayHoldData(name string) bool {
	v := t.call.Fabric.View()
	defer func() { _ = v.Close() }()
	holds := func(coll *fabric.Collection, exists bool) bool {
		if !exists {
			return false
		}
		n, err := v.Estimate(coll)
		return n > 0 || err != nil || coll.Placement != nil
	}
	return holds(v.Collection(name)) || holds(v.FindStream(name))
}

func (t *target) collections() []fabric.Collection {
	v := t.call.Fabric.View()
	defer func() { _ = v.Close() }()
	return v.Collections()
}

// read describes the fabric's current objects as a definition would declare them, with defaults omitted.
func (t *target) read(ctx context.Context) (*contents, error) {
	c := &contents{autoCreated: map[string]bool{stream.TopicsStream: true}, pipelineTargets: map[string]bool{}}
	for _, part := range []func(context.Context, *contents) error{t.readRegions, t.readCollections, t.readAnalyzers, t.readViews, t.readQueries, t.readFunctions, t.readPipelines, t.readRoles, t.readEndUsers} {
		if err := part(ctx, c); err != nil {
			return nil, api.AsError(err)
		}
	}
	return c, nil
}

func (t *target) readCollections(ctx context.Context, c *contents) (err error) {
	c.Collections, c.Streams, c.Graphs = map[string]definition.Collection{}, map[string]definition.Stream{}, map[string]definition.Graph{}
	for _, coll := range t.collections() {
		switch {
		case coll.Derived || strings.HasPrefix(coll.Name, "_"): // materialized queries and system collections
			continue
		case coll.Stream != nil:
			c.Streams[declaredName(t.call.Fabric, &coll)], err = t.readStream(ctx, &coll)
		default:
			c.Collections[coll.Name], err = collectionOf(&coll)
		}
		if err != nil {
			return err
		}
		// The server creates the streams of change events, and those derived from other data, such as dead letters. The streams for function
		// logs and metrics are the exception: the user creates them.
		if optIn := coll.Name == stream.LogStream || coll.Name == stream.MetricStream; isEventStream(coll.Name) || !optIn && len(stream.Sources(&coll)) > 0 {
			c.autoCreated[coll.Name] = true
		}
	}
	graphs, err := t.service.Graphs(ctx, t.call)
	for _, g := range graphs {
		c.Graphs[g.Name] = graphOf(g)
	}
	return err
}

func (t *target) readStream(ctx context.Context, coll *fabric.Collection) (definition.Stream, error) {
	out := definition.Stream{Local: coll.Local && !isEventStream(coll.Name), Retention: retentionText(coll.Stream.Retention), Compact: coll.Stream.Compact != 0,
		Subscriptions: map[string]definition.Subscription{}}
	if !isEventStream(coll.Name) {
		out.Placement = placementOf(coll.Placement)
	}
	list, err := t.subscriptions(ctx, coll.Name)
	for _, s := range list {
		// Leave out the subscriptions of functions, pipelines and MQTT sessions, and those that a topic filter or a role restricts.
		if !s.Worker && s.Filter == "" && s.RestrictedTo == "" && !api.IsSessionSubscription(s.Name) {
			out.Subscriptions[s.Name] = normalizeSubscription(api.LastingName(t.call.Fabric, coll.Name), s.Name, definition.Subscription{Type: s.Type, Scope: s.Scope,
				AckTimeout: s.AckTimeout, RetryDelay: s.RetryDelay, Attempts: s.Attempts, DeadLetter: s.DeadLetter, Private: &s.Private})
		}
	}
	return out, err
}

func (t *target) readQueries(ctx context.Context, c *contents) error {
	c.Queries, c.Materialized = map[string]definition.Query{}, map[string]definition.Materialized{}
	for name, d := range matview.Definitions(t.call.Fabric) {
		c.Materialized[name] = definition.Materialized{Query: d.Query, AcrossRegions: d.AcrossRegions, Indexes: indexesOf(d.Indexes)}
	}
	list, err := t.service.SavedQueries(ctx, t.call)
	for _, w := range list {
		c.Queries[w.Name] = definition.Query{Query: w.Text, Parameters: membersOf(w.Parameter)}
	}
	return err
}

func (t *target) readFunctions(ctx context.Context, c *contents) error {
	list, err := t.functions().List(ctx, t.call)
	if err != nil {
		return err
	}
	c.Functions, c.modules = map[string]definition.Function{}, sharedModules{}
	for _, fn := range list {
		code, err := fn.Code(ctx, t.call.Fabric)
		text := code.Text()
		if err == nil && fn.Language == function.WebAssembly {
			text, err = program.EncodedModule(code.Source)
		}
		if err == nil {
			err = c.modules.read(ctx, t, fn.Modules)
		}
		if err != nil {
			return err
		}
		c.Functions[fn.Name] = functionOf(&fn, text, code.SourceMap)
		c.autoCreated[fn.Name+trigger.ScheduleSuffix] = hasKey(c.Streams, fn.Name+trigger.ScheduleSuffix)
	}
	secrets, err := t.functions().Secrets(t.call)
	for _, s := range secrets {
		c.Secrets = append(c.Secrets, s.Name)
	}
	return err
}

func (t *target) readPipelines(_ context.Context, c *contents) error {
	list, err := pipelinerunner.List(t.call.Fabric)
	c.Pipelines = map[string]definition.Pipeline{}
	for _, d := range list {
		c.Pipelines[d.Name] = definition.Pipeline{Program: d.Text, Active: nilIfTrue(!d.Stopped), Locations: d.LocationNames()}
		for _, name := range pipelineTargets(d.Name, d.Text) {
			if d.Scope.Regional() && pipelinerunner.IsOwnStream(d.Name, name) { // for dead letters, logs or outgoing requests
				c.autoCreated[name] = true
			}
			c.pipelineTargets[strings.TrimSuffix(name, rows.EventsOf(""))] = true
		}
	}
	return err
}

func (t *target) readRoles(ctx context.Context, c *contents) error {
	list, err := roles.Of(t.service).Roles(ctx, t.call)
	if err != nil {
		return err
	}
	c.Roles = map[string]definition.Role{}
	for _, r := range list {
		if access.IsBuiltInRole(r.Name) {
			continue
		}
		role, err := convert[definition.Role](r.Rules)
		if err != nil {
			return err
		}
		if role.Collections == nil {
			role.Collections = map[string]value.Value{}
		}
		for _, name := range r.Readable { // a definition has to spell out what the role implies
			role.Collections[name] = value.Array(value.String("read"))
		}
		c.Roles[r.Name] = role
	}
	return nil
}

func (t *target) readEndUsers(ctx context.Context, c *contents) error {
	issuers, err := t.endUsers().Issuers()
	if err == nil {
		c.Issuers, err = convert[map[string]definition.Issuer](issuers)
	}
	if err != nil {
		return err
	}
	limits, err := t.service.SubjectLimits.Get(ctx, t.call)
	if err != nil {
		return err
	}
	current, err := t.service.Sites.Current(ctx, t.call)
	if err != nil {
		return err
	}
	c.SubjectLimits, c.Digests, c.Site = definition.Limits(limits), digestsOf(current.Files), definition.Site(current.Options())
	return nil
}
