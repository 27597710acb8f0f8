package apply

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/editions"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/program"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/sandbox"
	"github.com/selvedge-db/selvedge/compute/typescript"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/query"
)

// dryRun rehearses an apply. As with `terraform apply`, the user declares the objects that a fabric should have: collections, functions,
// roles and so on. A plan lists the steps from the current objects (plan.have) to the declared ones (plan.want). The dry run sends those
// steps through the ordinary API to an in-memory copy that has the objects but no data, so that an invalid definition is refused before the
// real fabric changes.
type dryRun struct {
	plan *plan
	copy *target
	// uncopied has the objects that the API would now refuse to create, such as a function whose secret was removed, or a
	// collection that was merged from conflicting declarations.
	uncopied map[definition.Object]bool
}

// checkByDryRun runs the steps on a copy of the fabric without its data, and adds what fails to the problems.
func (p *plan) checkByDryRun(ctx context.Context) error {
	live := p.target
	runnerEnv := live.runnerEnv()
	runner := &dryRunRunner{}
	tenantLimits, queryLimits := live.service.LimitsOf(live.call.Tenant)
	machine := env.Env{Clock: runnerEnv.Clock, Rand: runnerEnv.Rand}
	copied, err := openScratch(ctx, live.call.Tenant, live.call.FabricName, live.service.Local(), api.Config{Env: machine, Functions: runner, Limits: live.service.Limits(),
		Queries:      query.New(query.Config{Clock: machine.Clock, Random: machine.Rand, Limits: queryLimits}),
		TenantLimits: func(string) *api.TenantLimits { return &tenantLimits }})
	if err != nil {
		return err
	}
	defer copied.close()
	t := &target{service: copied.service, call: copied.rootCall(), isDryRun: true, runOperation: func(_, _ string, do func() error) error { return do() }}
	r := &dryRun{plan: p, copy: t, uncopied: map[definition.Object]bool{}}
	if p.have.usesRegions() || p.want.usesRegions() {
		copied.others, copied.fabrics = without(live.locations(ctx), []string{copied.self.Name}), live.service.Planet().ListFabrics(live.call.Tenant)
	}
	// An object may name a region, a group of locations to which its rows are confined. That region may since have been dropped or
	// restricted, so the objects are copied under permissive stand-ins, and the real settings are installed afterwards.
	copied.regions.installPermissive(p.have)
	r.copyObjects(ctx)
	if err := editions.Raise(ctx, t.call, live.call.Fabric.Edition()); err != nil { // only now, because it can refuse what exists
		return err
	}
	regions, err := live.regions().List()
	if err != nil {
		return err
	}
	copied.regions.reset(regions)

	// From here on, code really runs and the caller's permissions apply. Identity.Home exempts the operator from the tenant's limits.
	runner.real, t.call.Identity.Home = runnerEnv.Sandbox, live.call.Identity.Admin()
	t.runOperation = func(id, _ string, do func() error) error {
		if err := live.admit(id); err != nil {
			return err
		}
		return do()
	}
	if err := r.trySteps(ctx); err != nil || len(p.problems) > 0 {
		return err
	}
	if err := r.checkOutcome(ctx); err != nil {
		return err
	}
	return r.checkSeed(ctx)
}

// copyObjects gives the empty copy the objects of the real fabric.
func (r *dryRun) copyObjects(ctx context.Context) {
	p, t := r.plan, r.copy
	t.copying = p.target.call.Fabric
	defer func() { t.copying = nil }()
	createBare := func(name string) {
		if coll, ok := p.target.call.Fabric.Collection(name); ok { // without it, the steps that need it report a problem
			_, _ = t.service.CreateCollection(ctx, t.call, api.CollectionRequest{Name: name, Type: uint8(coll.Type), Local: coll.Local, System: coll.System, Events: coll.Events, Placement: coll.Placement})
		}
	}
	for _, coll := range p.target.collections() {
		if strings.HasPrefix(coll.Name, "_") && !reserved.Hidden(coll.Name) {
			createBare(coll.Name)
		}
	}
	build := newPlan(t, &contents{Definition: definition.Definition{Regions: p.have.Regions, Functions: r.copyPlainFunctions(ctx)}}, p.have, nil)
	build.secrets = map[string]string{}
	for _, name := range p.have.Secrets {
		build.secrets[name] = strings.Repeat("*", function.MinSecretBytes)
	}
	build.planObjects(ctx)
	for _, s := range build.steps {
		if ctx.Err() == nil && t.perform(ctx, s) != nil {
			if r.uncopied[s.Object] = true; s.Kind == kindCollection {
				createBare(s.Name)
			}
		}
	}
}

// trySteps runs the plan's steps on the copy. It stops after the first phase with a problem, because later phases build on it.
func (r *dryRun) trySteps(ctx context.Context) error {
	p, t := r.plan, r.copy
	for i, s := range p.steps {
		if len(p.problems) > 0 && s.phase != p.steps[i-1].phase {
			break
		}
		err := t.perform(ctx, s)
		if err != nil && r.uncopied[s.Object] && api.AsError(err).Status == http.StatusNotFound && (s.Action == definition.Remove || s.Kind != kindFunction) {
			err = nil
		}
		if err == nil && s.check != nil {
			err = s.check(ctx)
		}
		if err == nil {
			p.warnAboutStoredRows(ctx, s)
			continue
		}
		e := api.AsError(cmp.Or(ctx.Err(), err))
		if ctx.Err() != nil || e.Code == api.Forbidden || e.Status >= http.StatusInternalServerError && e.Code != api.NotAvailable {
			return e // the definition is not at fault
		}
		p.problems.add(e, s.path...)
	}
	return nil
}

// checkOutcome refuses a plan that leaves the copy different from the definition, or that adds a dangling reference.
func (r *dryRun) checkOutcome(ctx context.Context) error {
	p, t := r.plan, r.copy
	after, err := t.read(ctx)
	if err != nil {
		return err
	}
	after.spellStreamsAs(p.want.Streams, &record{})
	// Plan again from the result. A step that is still needed shows a difference from the definition.
	residual := newPlan(t, after, p.want, nil)
	residual.remoteLeftovers = p.remoteLeftovers    // undeclared local collections and streams that other locations still have
	maps.Copy(after.autoCreated, p.remoteLeftovers) // roles may name them
	residual.planObjects(ctx)
	for _, s := range residual.steps {
		// Some differences are expected: liveOnly steps run only on the real fabric, and the copy's pipelines lack their locations.
		if !s.liveOnly && s.Kind != kindPipeline && !r.uncopied[s.Object] {
			p.problems.addf(s.path, "the fabric would not keep this as it is declared: %s", cmp.Or(strings.Join(s.Details, "; "), s.String()))
		}
	}
	r.checkPipelines(ctx, after.Pipelines)
	after.Issuers = objectsAfter(p, kindIssuer, p.have.Issuers, p.want.Issuers)
	after.Functions = objectsAfter(p, kindFunction, p.have.Functions, p.want.Functions) // includes those that could not be copied
	dangling := danglingReferences(ctx, t, after)
	if len(dangling) == 0 {
		return ctx.Err()
	}
	before := map[string]bool{}
	for _, problem := range danglingReferences(ctx, p.target, p.have) {
		before[problem.String()] = true
	}
	p.problems = append(p.problems, slices.DeleteFunc(dangling, func(problem definition.Problem) bool { return before[problem.String()] })...)
	return ctx.Err()
}

// dryRunRunner accepts all code until real is set, so that copying a fabric loads none of its functions.
type dryRunRunner struct{ real program.Runner }

// Run implements program.Runner.
func (r *dryRunRunner) Run(ctx context.Context, f *sandbox.Function, event []byte, host quickjs.Host) (quickjs.Result, error) {
	if r.real == nil {
		return quickjs.Result{}, nil
	}
	return r.real.Run(ctx, f, event, host)
}

// Compile implements program.Runner.
func (r *dryRunRunner) Compile(ctx context.Context, owner, name, source string) (typescript.Compiled, error) {
	if r.real == nil {
		return typescript.Compiled{Code: source}, nil
	}
	return r.real.Compile(ctx, owner, name, source)
}
