package apply

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/fabric"
)

// A developer declares an application, and an apply changes the fabric to match, as in Terraform. This file plans that for functions,
// secrets, saved queries, materialized views and pipelines (streaming SQL jobs). Each difference between what exists (p.have) and what
// is declared (p.want) becomes a step. setRun gives a step its phase, which orders the steps, the API operation that authorises it,
// and its work. A step that loses data gives the reason in Destructive. A dry run first tries the steps on a copy of the fabric
// without its data.

const runAsCaller = "caller"

// functionOf converts a deployed function to normal form, which omits defaults so that it can be compared with its declaration.
func functionOf(fn *functions.Deployment, code, sourceMap string) definition.Function {
	const defaultAttempts = 5
	out := definition.Function{Code: code, SourceMap: sourceMap, Modules: fn.Modules, Language: fn.Language, Stream: fn.Stream, Schedule: fn.Schedule, Attempts: omitDefault(fn.Attempts, defaultAttempts),
		ScheduleIn: fn.ScheduleIn, Roles: fn.Roles, Tickets: fn.Tickets, Hosts: fn.Hosts, Secrets: fn.Secrets, Public: fn.Public, Limits: definition.Limits(fn.Limits), Action: fn.Action, Strict: nilIfFalse(fn.Strict)}
	if fn.Schedule != "" {
		out.Stream = ""
	}
	if fn.RunAsCaller {
		out.RunAs = runAsCaller
	}
	return out
}

func deployRequest(name string, f definition.Function, modules sharedModules) functions.DeployRequest {
	return functions.DeployRequest{Name: name, Source: f.Code, SourceMap: f.SourceMap, Modules: modules.of(f), Language: f.Language, Stream: f.Stream, Schedule: f.Schedule, Attempts: f.Attempts,
		Roles: f.Roles, RunAsCaller: f.RunAs == runAsCaller, Tickets: f.Tickets, Hosts: f.Hosts, Secrets: f.Secrets, Public: f.Public,
		Limits: function.Limits(f.Limits), ScheduleIn: f.ScheduleIn, Action: f.Action, Strict: isTrue(f.Strict)}
}

// planFunctions plans the server-side functions. Removing one, or changing the stream that triggers it, discards its unhandled
// messages.
func (p *plan) planFunctions(ctx context.Context) {
	droppedBacklog := func(name string) string {
		if have := p.have.Functions[name]; have.Stream != "" && have.Stream != p.want.Functions[name].Stream {
			// A placed stream is split into geo-partitions (regions), and only they know the backlog.
			if p.have.isPlaced(have.Stream) {
				return "messages that wait in the regions of " + have.Stream + " are never handled"
			}
			if b := p.target.functions().Backlog(ctx, p.target.call, name); b.Messages > 0 {
				return fmt.Sprintf("%d messages of %s are never handled", b.Messages, b.Stream)
			}
		}
		return ""
	}
	for _, s := range planUpserts(p, kindFunction, "functions", p.have.Functions, p.want.Functions) {
		want := p.want.Functions[s.Name]
		for _, warning := range deployRequest(s.Name, want, p.want.modules).Warnings() {
			s.warnf("%s", warning)
		}
		s.Destructive = droppedBacklog(s.Name)
		s.setRun(phaseFunctions, "deployFunction", func(ctx context.Context, t *target) error {
			for _, warning := range t.functions().ScopeWarnings(t.call, deployRequest(s.Name, want, p.want.modules)) { // the collections exist only now
				s.warnf("%s", warning)
			}
			return errorOf(t.functions().Deploy(ctx, t.call, deployRequest(s.Name, want, p.want.modules)))
		})
		// The function consumes a dead-letter stream.
		if strings.HasSuffix(want.Stream, trigger.FaultsSuffix) && !hasKey(p.have.Streams, want.Stream) {
			s.phase = phaseFaultHandlers
		}
	}
	for _, s := range planRemovals(p, kindFunction, "functions", p.have.Functions, p.want.Functions) {
		s.Destructive = droppedBacklog(s.Name)
		// A function that may call external hosts has a queue of outgoing HTTP requests.
		if hasQueues := len(p.have.Functions[s.Name].Hosts) > 0 || hasKey(p.have.Streams, s.Name+trigger.TimersSuffix); hasQueues && s.Destructive == "" {
			s.Destructive = "its pending timers and queued requests are lost"
		}
		s.setRun(phaseRemoveFunctions, "dropFunction", func(ctx context.Context, t *target) error { return t.functions().Drop(ctx, t.call, s.Name) })
	}
}

// warnAboutCollisions warns of the steps that can collide with a change at a location of 0.4.0.
func (p *plan) warnAboutCollisions() {
	for _, warning := range p.target.call.MixedVersionWarnings() {
		for _, s := range p.steps {
			if s.Kind == kindFunction || s.Kind == kindPipeline || s.Kind == kindIssuer {
				s.warnf("%s", warning)
			}
		}
	}
}

func (p *plan) planSecrets() {
	have, want := setOf(p.have.Secrets), setOf(p.want.Secrets)
	for _, s := range planUpserts(p, kindSecret, "secrets", have, want) {
		if !hasKey(p.secrets, s.Name) {
			p.problems.addf(s.path, "the fabric has no value for the secret %s: set it with `selvedge fn secret set %[1]s`", s.Name)
		}
		s.setRun(phaseStructure, "setSecret", func(ctx context.Context, t *target) error {
			return t.functions().SetSecret(ctx, t.call, s.Name, p.secrets[s.Name])
		})
	}
	for _, s := range planRemovals(p, kindSecret, "secrets", have, want) {
		s.Destructive = "its value is lost"
		s.setRun(phaseRemoveData, "dropSecret", func(ctx context.Context, t *target) error { return t.functions().DropSecret(ctx, t.call, s.Name) })
	}
}

// keptSecrets compares values only for a caller who could deploy a function that reads them.
func (p *plan) keptSecrets(ctx context.Context) (names []string) {
	for _, name := range sortedKeys(p.secrets) {
		c := p.target.call
		if stored, err := function.ReadSecret(ctx, c.Fabric, name); err == nil && c.Rights.AllowsOperation("deployFunction") && stored != p.secrets[name] {
			names = append(names, name)
		}
	}
	return names
}

// planQueries plans the saved queries, which the API's operations call "workers".
func (p *plan) planQueries() {
	for _, s := range planUpserts(p, kindQuery, "queries", p.have.Queries, p.want.Queries) {
		want := p.want.Queries[s.Name]
		r := api.SaveRequest{Name: s.Name, Text: want.Query, Parameter: objectOf(want.Parameters)}
		if s.Action == definition.Create {
			s.setRun(phaseQueries, "saveWorker", func(ctx context.Context, t *target) error { return errorOf(t.service.SaveQuery(ctx, t.call, &r)) })
			continue
		}
		s.setRun(phaseQueries, "updateWorker", func(ctx context.Context, t *target) error {
			return errorOf(t.service.ChangeQuery(ctx, t.call, r.Name, "", &r.Text, &r.Parameter))
		})
	}
	for _, s := range planRemovals(p, kindQuery, "queries", p.have.Queries, p.want.Queries) {
		s.setRun(phaseRemoveDerived, "removeWorker", func(ctx context.Context, t *target) error { return t.service.RemoveQuery(ctx, t.call, s.Name) })
	}
}

func (p *plan) planMaterialized() {
	for _, name := range sortedKeys(p.want.Materialized) {
		p.checkKind(kindMaterialized, "materialized", name)
		o, path, want := object(kindMaterialized, name), []string{"materialized", name}, p.want.Materialized[name]
		have, exists := p.have.Materialized[name]
		if !exists {
			p.add(definition.Create, o, path, nil).setRun(phaseMaterialized, "createCollection", func(ctx context.Context, t *target) error {
				return errorOf(t.service.CreateCollection(ctx, t.call, api.CollectionRequest{Name: name, Materialized: want.Query, AcrossRegions: want.AcrossRegions}))
			})
		} else if have.Query != want.Query || have.AcrossRegions != want.AcrossRegions {
			change := "query changes"
			if have.Query == want.Query {
				change = "acrossRegions changes"
			}
			p.add(definition.Update, o, path, []string{change}).setRun(phaseMaterialized, "setCollectionProperties", func(ctx context.Context, t *target) error {
				return errorOf(t.service.SetProperties(ctx, t.call, name, api.PropertiesChange{Materialized: &want.Query, AcrossRegions: &want.AcrossRegions}))
			})
		}
		p.planIndexes("materialized", name, have.Indexes, want.Indexes, phaseMaterializedIndexes)
	}
	for _, s := range planRemovals(p, kindMaterialized, "materialized", p.have.Materialized, p.want.Materialized) {
		if hasKey(p.have.Collections, s.Name) { // DropCollection would drop the documents
			p.problems.addf(s.path, "a collection of the same name was created concurrently: apply again when the query has been renamed")
		}
		s.setRun(phaseRemoveDerived, "dropCollection", func(ctx context.Context, t *target) error {
			return errorOf(t.service.DropCollection(ctx, t.call, s.Name))
		})
	}
}

// pipelineTargets names the streams and collections that a pipeline's program reads or writes, or none if it does not compile.
func pipelineTargets(name, text string) (out []string) {
	compiled, err := pipelinerunner.Compile(text)
	if err != nil {
		return nil
	}
	for _, s := range pipelinerunner.Targets(name, compiled.Program) {
		out = append(out, s.Target)
	}
	return out
}

// completedPipelines returns the declared pipelines with the annotations that a deployment adds, so that they compare with the stored ones.
func (p *plan) completedPipelines() map[string]definition.Pipeline {
	completed := map[string]definition.Pipeline{}
	for name, want := range p.want.Pipelines {
		if have, exists := p.have.Pipelines[name]; exists && have.Program != want.Program {
			want.Program = pipelines.Of(p.target.service).CompletedText(p.target.call, name, want.Program)
		}
		if have := p.have.Pipelines[name]; have.Program != want.Program && pipelines.WithFirstDefaults(have.Program) == want.Program {
			want.Program = have.Program // Pull has spelt out what the stored program leaves open
		}
		completed[name] = want
	}
	return completed
}

func (p *plan) planPipelines() {
	checkDrop := func(name string) error {
		d, err := pipelinerunner.Find(p.target.call.Fabric, name)
		if err != nil || d == nil {
			return err
		}
		return pipelinerunner.CheckDrop(p.target.call.Fabric, d)
	}
	completed := p.completedPipelines()
	for _, s := range planUpserts(p, kindPipeline, "pipelines", p.have.Pipelines, completed) {
		want := p.want.Pipelines[s.Name]
		if compiled, err := pipelinerunner.Compile(want.Program); err == nil { // the deployment reports an error
			for _, warning := range slices.Concat(compiled.Program.Mistakes, compiled.Program.LanguageWarnings(), compiled.IdleWarnings()) {
				s.warnf("%s", warning)
			}
		}
		if s.Action == definition.Update {
			s.Destructive = lostState(p.target.call.Fabric, s.Name, completed[s.Name].Program)
		}
		s.check = func(context.Context) error {
			err := pipelines.Of(p.target.service).CheckLocations(p.target.call, want.Program, want.Locations)
			if err == nil && s.Destructive == allStateLost {
				return checkDrop(s.Name)
			}
			return err
		}
		s.setRun(phasePipelines, "deployPipeline", func(ctx context.Context, t *target) error {
			// While the dry run copies existing pipelines, Stored skips the checks that apply only to new programs.
			r := pipelines.DeployRequest{Name: s.Name, Text: want.Program, Active: trueIfNil(want.Active), Restart: new(s.Destructive != ""), Stored: t.copying != nil, HasDefaults: true}
			if !t.isDryRun { // the dry run's copy has only one location
				r.Locations = orEmpty(want.Locations)
			}
			if r.Stored {
				r.Original, _ = pipelinerunner.Find(t.copying, s.Name) // without it, the copy chooses its scope anew
			}
			info, err := pipelines.Of(t.service).Deploy(ctx, t.call, r)
			for _, warning := range info.ScopeWarnings {
				s.warnf("%s", warning)
			}
			return err
		})
	}
	for _, s := range planRemovals(p, kindPipeline, "pipelines", p.have.Pipelines, p.want.Pipelines) {
		s.Destructive, s.check = allStateLost, func(context.Context) error { return checkDrop(s.Name) }
		s.setRun(phaseRemovePipelines, "dropPipeline", func(ctx context.Context, t *target) error {
			return pipelines.Of(t.service).Drop(ctx, t.call, s.Name)
		})
	}
}

const allStateLost = "its backlog, windows and totals are lost"

// lostState says what a pipeline loses with a new program. It ignores errors, because the deployment reports them later.
func lostState(f *fabric.Fabric, name, text string) string {
	previous, err := pipelinerunner.Find(f, name)
	if err != nil || previous == nil {
		return ""
	}
	old, oldErr := pipelinerunner.Compile(previous.Text)
	next, err := pipelinerunner.Compile(text)
	if oldErr != nil || err != nil {
		return ""
	}
	d := pipelinerunner.Definition{Name: name, Text: text}
	if abandoned, _ := d.InheritFrom(previous, next, ""); abandoned != "" { // the new program gives up the old one's input subscription
		return allStateLost
	}
	if lost := old.LostStates(next); len(lost) > 0 {
		return "the windows and totals of " + strings.Join(lost, ", ") + " are lost"
	}
	return ""
}
