package api

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/streaming"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Pipelines has the verbs of pipelines: programs of a streaming SQL that read a stream, and write streams and collections.
type Pipelines struct{ service *Service }

// PipelinesOf gives the verbs of pipelines of a location.
func PipelinesOf(s *Service) Pipelines { return Pipelines{s} }

// PipelinesCollection has the pipelines of a fabric:
//
//	NAME  {"text": PROGRAM, "user": USER, "deployed": MS, "stopped": true, "stream": MAIN, "id": ID, "starts": STARTS, "locations": "NAME,NAME",
//	      "earlier": [PROGRAM, ...], "sends": "HOST,query/NAME", "states": "named", "unnamed": PRINT}
//
// stopped is there only while it is, locations while they limit it, earlier once it had another program, and sends while sinks that it had may have rows to
// send. MAIN is the stream of the subscription, ID another one each time that the pipeline is made, and STARTS where it began in its other streams
// (appendTails in base64). Pipelines that read one stream have none of the three.
// Earlier versions omit states and store state without query names; PRINT is the fingerprint of the last program that such a version deployed.
// Everything else about a pipeline is its global subscription, whose slices keep what it has come to (fabric.SlicesCollection).
const PipelinesCollection = "_pipelines"

// Limits of pipelines.
const (
	mostPipelines    = 100 // of a fabric
	longestPipeline  = 48  // bytes of a name
	pipelinePrefix   = "pipeline-"
	pipelineFaults   = "-faults" // behind the name, for the stream of what it cannot handle
	pipelineLog      = "-log"    // likewise, for sinks of the type log
	pipelineRequests = "-http"   // likewise, for the requests that are to be sent, and the queries that are to be run
)

// PipelineInfo describes a pipeline.
type PipelineInfo struct {
	Name, Text, User string
	Deployed         int64 // Unix milliseconds
	Active           bool  // it works; otherwise messages wait for it
	Reads            string
	Writes           []string
	Placement        string
	Faults           string // the stream of what it cannot handle
	FaultMessages    int64  // that this stream holds, including refused requests and failed queries of sinks
	Counts           flow.Counts
	Backlog          int64 // messages that it has not handled
	Slices           []SliceInfo
	Waits            string   // why it does not go on at this location; empty while it does
	Locations        []string // that it is limited to; empty for all
	Warnings         []string // what a change of the pipeline means that its author may not expect
	Created          []string // streams and collections that the deployment has made
}

// pipelineRuns is what a location keeps of pipelines.
type pipelineRuns struct {
	log     *slog.Logger
	changed chan struct{} // holds one element when a pipeline was deployed or dropped here

	mu    sync.Mutex
	waits map[string]string // why pipelines do not go on, by area and name
}

func newPipelineRuns(log *slog.Logger) *pipelineRuns {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &pipelineRuns{log: log, changed: make(chan struct{}, 1), waits: map[string]string{}}
}

// tell makes Work look at the pipelines at once.
func (r *pipelineRuns) tell() {
	select {
	case r.changed <- struct{}{}:
	default:
	}
}

// stands notes why a pipeline does not go on, "" when it does.
func (r *pipelineRuns) stands(key, why string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.waits[key] = why; why == "" {
		delete(r.waits, key)
	}
}

func (r *pipelineRuns) why(key string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.waits[key]
}

// deployed is a pipeline as it is stored.
type deployed struct {
	name, text, user string
	at               int64
	stopped          bool
	main, id, starts string
	locations        string // names with commas between them; empty for all
	earlier          string // a JSON array of programs, see succeed
	sends            string // hosts and queries with commas between them, see sendFor
	states           string // namedStates, or empty
	unnamed          string // printOf the last program whose states were not named; empty for none
}

// needs tells whether a program needs more than the subscription of its only stream.
func needs(plan *flow.Plan) bool {
	return len(plan.Inputs) != 1 || plan.Program.Placement == pipeline.Everywhere || len(sendsOf(plan)) > 0
}

// subscribed gives the stream whose subscription the pipeline has; empty with the placement everywhere.
func (d *deployed) subscribed(plan *flow.Plan) string {
	switch {
	case plan.Program.Placement == pipeline.Everywhere:
		return ""
	case d.main != "":
		return d.main
	case len(plan.Inputs) == 0:
		return d.name + pipelineFaults // every pipeline has this stream; its subscription holds the state of triggers
	}
	return plan.Inputs[0].Target
}

// optional gives the texts that the document has unless they are empty, by their names.
func (d *deployed) optional() map[string]*string {
	return map[string]*string{"stream": &d.main, "id": &d.id, "starts": &d.starts, "locations": &d.locations, "sends": &d.sends, "states": &d.states, "unnamed": &d.unnamed}
}

func (d *deployed) document() value.Value {
	out := value.Object(value.Member{Name: "text", Value: value.String(d.text)}, value.Member{Name: "user", Value: value.String(d.user)},
		value.Member{Name: "deployed", Value: value.Int(d.at)})
	if d.stopped {
		out = out.With("stopped", value.Bool(true))
	}
	for name, text := range d.optional() {
		if *text != "" {
			out = out.With(name, value.String(*text))
		}
	}
	if earlier := d.programs(); len(earlier) > 0 {
		out = out.With("earlier", value.Lazy([]byte(d.earlier)))
	}
	return out
}

// pipelinesIn lists the pipelines of a fabric by name.
func pipelinesIn(f *fabric.Fabric) (out []deployed, err error) {
	if _, some := f.Collection(PipelinesCollection); !some {
		return nil, nil
	}
	v := f.View()
	defer shut(v)
	err = v.Each(PipelinesCollection, "", false, func(d fabric.Document) bool {
		doc := value.Lazy(d.Text)
		text, _ := doc.Get("text")
		user, _ := doc.Get("user")
		at, _ := doc.Get("deployed")
		stopped, _ := doc.Get("stopped")
		one := deployed{stopped: stopped.Bool(), name: d.Key, text: text.Clone().Str(), user: user.Clone().Str()}
		one.at, _ = at.Int64()
		for name, to := range one.optional() {
			text, _ := doc.Get(name)
			*to = text.Clone().Str()
		}
		if earlier, some := doc.Get("earlier"); some {
			one.earlier = earlier.String()
		}
		out = append(out, one)
		return true
	})
	return out, err
}

func findPipeline(f *fabric.Fabric, name string) (*deployed, int, error) {
	all, err := pipelinesIn(f)
	if i := slices.IndexFunc(all, func(d deployed) bool { return d.name == name }); i >= 0 && err == nil {
		return &all[i], len(all), nil
	}
	return nil, len(all), err
}

// planOf compiles a program.
func planOf(text string) (*flow.Plan, error) {
	program, err := pipeline.Read(text)
	if err != nil {
		return nil, err
	}
	return flow.Compile(program)
}

// ProgramName checks a program, and gives the name that it has by @App:name.
func ProgramName(text string) (string, error) {
	plan, err := planOf(text)
	switch {
	case err != nil:
		return "", Fail(PipelineInvalid, "%v", err)
	case plan.Program.Name == "":
		return "", Fail(PipelineInvalid, "it has no name; write @App:name('...') above it")
	}
	return plan.Program.Name, nil
}

// PipelineRequest is a pipeline as it is deployed.
type PipelineRequest struct {
	Name, Text string
	Active     bool     // otherwise messages wait for it
	Locations  []string // to which it is limited; empty for all, and nil for those that it has
	Restart    *bool    // whether windows and totals may begin again that the program changes; nil for a caller who does not know of it
}

// Deploy makes a pipeline, or gives one another program. The caller needs the right admin of the fabric, so the pipeline may read and write all streams and
// collections in it.
func (p Pipelines) Deploy(ctx context.Context, c *Call, r PipelineRequest) (PipelineInfo, error) {
	plan, err := p.admitted(c, &r)
	if err == nil && r.Active {
		err = checkSinkQueries(ctx, p.service, c, plan)
	}
	if err != nil {
		return PipelineInfo{}, err
	}
	before, count, err := findPipeline(c.Fabric, r.Name)
	if err != nil {
		return PipelineInfo{}, AsError(err)
	}
	if before == nil && count >= mostPipelines {
		return PipelineInfo{}, Fail(ResourceLimit, "a fabric has at most %d pipelines: drop one first", mostPipelines)
	}
	d := deployed{name: r.Name, text: r.Text, user: c.Identity.User, at: p.service.Now(), stopped: !r.Active, states: namedStates}
	if d.locations, err = p.listOf(c, r.Locations); err != nil {
		return PipelineInfo{}, err
	}
	if before != nil && r.Locations == nil {
		d.locations = before.locations
	}
	left, err := p.follows(&d, before, plan)
	if err != nil {
		return PipelineInfo{}, err
	}
	warnings, err := p.restarts(c, &r, before, plan, left)
	if err != nil {
		return PipelineInfo{}, err
	}
	if before != nil && left == "" {
		d.succeed(before)
	}
	if before != nil && d.id == before.id {
		d.sendFor(before, plan)
	}
	created, doubts := absent(c.Fabric, r.Name, plan.Program), createdNames(c, plan.Program)
	if err := p.provide(ctx, c, &d, plan); err != nil {
		return PipelineInfo{}, err
	}
	if err := p.begin(ctx, c, &d, before, plan); err != nil {
		return PipelineInfo{}, err
	}
	receipt, err := c.Fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, PipelinesCollection, r.Name, d.document())}})
	if err != nil {
		return PipelineInfo{}, AsError(err)
	}
	c.committed(&receipt)
	if err := p.unsubscribe(ctx, c, r.Name, left); err != nil {
		return PipelineInfo{}, err
	}
	p.service.pipelines.tell()
	info, err := p.Get(ctx, c, r.Name)
	info.Created, info.Warnings = created, slices.Concat(warnings, doubts, d.unheard(c.Fabric))
	return info, err
}

// admitted checks what does not depend on the pipelines that are there.
func (p Pipelines) admitted(c *Call, r *PipelineRequest) (*flow.Plan, error) {
	if !c.Rights.Fabric().Has(policy.Admin) {
		return nil, Fail(Forbidden, "the right to admin the fabric %s is missing", quote(c.FabricName))
	}
	if err := checkName("pipeline", r.Name, false); err != nil {
		return nil, err
	}
	if len(r.Name) > longestPipeline {
		return nil, Fail(BadName, "a pipeline has a name of at most %d bytes", longestPipeline)
	}
	plan, err := planOf(r.Text)
	if err != nil {
		return nil, Fail(PipelineInvalid, "%v", err)
	}
	if own := plan.Program.Name; own != "" && own != r.Name {
		return nil, Fail(BadParameter, "the program is called %s by @App:name: deploy it under that name", quote(own))
	}
	if slices.ContainsFunc(plan.Inputs, func(s *pipeline.Stream) bool { return s.Target == r.Name+pipelineFaults }) {
		return nil, Fail(BadParameter, "%s has what this pipeline cannot handle, which would go in circles: read it with another pipeline", quote(r.Name+pipelineFaults))
	}
	return plan, nil
}

// unsubscribe removes the subscription that a pipeline has of a stream, if it has one.
func (p Pipelines) unsubscribe(ctx context.Context, c *Call, name, stream string) error {
	if stream == "" {
		return nil
	}
	at := &storedStream{fabric: c.Fabric, core: c.Fabric.Core(), name: stream, subscription: pipelinePrefix + name}
	g, err := globalOf(at)
	if errors.Is(err, streaming.ErrGone) || err == nil && g == nil {
		return nil
	}
	if err != nil {
		return streamError(err)
	}
	return globalVerbs{StreamsOf(p.service)}.removeGlobal(ctx, c, g)
}

// placements are the types of subscriptions that give slices as placements want them.
var placements = map[pipeline.Placement]string{pipeline.ByOrigin: "shared", pipeline.ByKey: "key-shared", pipeline.Together: "failover"}

// provide makes what a pipeline needs and does not exist yet: streams, collections, and its subscription.
func (p Pipelines) provide(ctx context.Context, c *Call, d *deployed, plan *flow.Plan) error {
	if _, ok := c.Fabric.Collection(PipelinesCollection); !ok {
		spec := fabric.CollectionSpec{Name: PipelinesCollection, Type: fabric.DocumentCollection, Model: ModelDoc, System: true}
		if _, err := c.Fabric.CreateCollection(ctx, spec, nil); err != nil && fabric.CodeOf(err) != fabric.CollectionExists {
			return AsError(err)
		}
	}
	for _, s := range neededBy(d.name, plan.Program) {
		if err := p.provideOne(ctx, c, s); err != nil {
			return err
		}
	}
	if err := addPipelineSources(ctx, c.Fabric, d.name, plan.Program); err != nil {
		return AsError(err)
	}
	stream := d.subscribed(plan)
	if stream == "" {
		return p.provideStates(ctx, c)
	}
	_, err := StreamsOf(p.service).Subscribe(ctx, c, stream, pipelinePrefix+d.name, beginning(plan),
		SubscriptionSpec{Type: placements[plan.Program.Placement], Scope: ScopeGlobal, Pipeline: d.name})
	return err
}

// provideOne makes a stream or collection that does not exist.
func (p Pipelines) provideOne(ctx context.Context, c *Call, s *pipeline.Stream) error {
	if s.Of != "" {
		return p.publish(ctx, c, s.Of)
	}
	in, there := c.Fabric.Collection(s.Target)
	var err error
	switch {
	case hidden(s.Target):
		err = Fail(BadParameter, "%s is of the system", quote(s.Target))
	case there && (in.Stream == nil) != s.Table:
		err = Fail(BadParameter, "%s is a %s, and the program uses it as a %s", quote(s.Target), kindOfTarget(!s.Table), kindOfTarget(s.Table))
	case there && in.Derived:
		err = Fail(BadParameter, "%s is a materialized query, whose rows follow from it alone", quote(s.Target))
	case there:
	case s.Table:
		_, err = p.service.CreateCollection(ctx, c, CollectionRequest{Name: s.Target, Local: s.Local})
	default:
		_, err = StreamsOf(p.service).Create(ctx, c, StreamInfo{Name: s.Target, Local: s.Local})
	}
	if err != nil && AsError(err).Code != CollectionExists {
		return err
	}
	return nil
}

func beginning(plan *flow.Plan) string {
	if plan.Program.Earliest {
		return FromEarliest
	}
	return FromLatest
}

// publish makes a collection publish its changes.
func (p Pipelines) publish(ctx context.Context, c *Call, collection string) error {
	yes := true
	in, there := c.Fabric.Collection(collection)
	switch {
	case hidden(collection):
		return Fail(BadParameter, "%s is of the system", quote(collection))
	case !there:
		_, err := p.service.CreateCollection(ctx, c, CollectionRequest{Name: collection, Events: true})
		return err
	case in.Events:
		return nil
	}
	_, err := p.service.SetProperties(ctx, c, collection, PropertiesChange{Events: &yes})
	return err
}

func kindOfTarget(table bool) string {
	if table {
		return "table"
	}
	return "stream"
}

// List lists the pipelines of the fabric by name that the caller may read.
func (p Pipelines) List(ctx context.Context, c *Call) ([]PipelineInfo, error) {
	all, err := pipelinesIn(c.Fabric)
	if err != nil {
		return nil, AsError(err)
	}
	var out []PipelineInfo
	for i := range all {
		if readsWorker(c, all[i].name) {
			out = append(out, p.describe(ctx, c, &all[i]))
		}
	}
	c.saw(c.Fabric.Seen())
	return out, nil
}

// Get describes a pipeline.
func (p Pipelines) Get(ctx context.Context, c *Call, name string) (PipelineInfo, error) {
	d, _, err := findPipeline(c.Fabric, name)
	if err != nil {
		return PipelineInfo{}, AsError(err)
	}
	if d == nil {
		return PipelineInfo{}, Fail(PipelineNotFound, "%s", quote(name))
	}
	c.saw(c.Fabric.Seen())
	return p.describe(ctx, c, d), nil
}

// describe says how a pipeline stands, as far as this location knows.
func (p Pipelines) describe(_ context.Context, c *Call, d *deployed) PipelineInfo {
	out := PipelineInfo{Name: d.name, Text: d.text, User: d.user, Deployed: d.at, Active: !d.stopped, Faults: d.name + pipelineFaults, Locations: d.listed()}
	out.FaultMessages = faultMessages(c, out.Faults)
	_, members := fabric.Standing(c.Fabric)
	out.Waits = cmp.Or(p.service.pipelines.why(c.area()+"/"+d.name), d.nowhere(members))
	plan, err := planOf(d.text)
	if err != nil {
		out.Waits = "this version does not know the program: " + err.Error()
		return out
	}
	out.Reads, out.Placement = readsOf(plan), string(plan.Program.Placement)
	out.Writes = targetsOf(plan)
	if err := p.progress(c, d, plan, &out); err != nil && out.Waits == "" {
		out.Waits = AsError(err).Message
	}
	return out
}

// Drop removes a pipeline. What it has written stays, and so does the stream of what it could not handle.
func (p Pipelines) Drop(ctx context.Context, c *Call, name string) error {
	if !c.Rights.Fabric().Has(policy.Admin) {
		return Fail(Forbidden, "the right to admin the fabric %s is missing", quote(c.FabricName))
	}
	d, _, err := findPipeline(c.Fabric, name)
	if err != nil {
		return AsError(err)
	}
	if d == nil {
		return Fail(PipelineNotFound, "%s", quote(name))
	}
	receipt, err := c.Fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Remove, PipelinesCollection, name, value.Null())}})
	if err != nil && fabric.CodeOf(err) != fabric.NotFound {
		return AsError(err)
	}
	c.committed(&receipt)
	p.service.pipelines.tell()
	plan, err := planOf(d.text)
	if err != nil {
		return nil // a later version wrote it, and its subscription goes with its stream
	}
	if plan.Program.Placement == pipeline.Everywhere {
		return p.forgetState(ctx, c, d)
	}
	return p.unsubscribe(ctx, c, name, d.subscribed(plan))
}
