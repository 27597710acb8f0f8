// Package apply changes a fabric to match a definition: the declared collections, roles, functions and other objects of an application.
//
// It reads the fabric into a definition (read.go), brings the declared one into the same normal form (normalize.go), and plans
// the steps between the two (plan.go). Each step calls the same API method as a client's request. A dry run on an empty
// in-memory copy of the fabric (dryrun.go) comes first, so that the API's checks apply before anything changes.
//
// No plan is stored. Every request plans again from what the fabric holds, which also finishes an interrupted apply.
//
// A definition can restrict where data is stored. For example, it declares the region eu as a subset of the fabric's locations, and gives
// a collection a placement: the rule that assigns each row to a region. The code calls such a collection placed, an unreplicated one
// local, and constraints such as unique keys promises.
//
// An object is managed once an apply has declared it. A later apply that omits a managed object removes it; unmanaged objects stay.
package apply

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/value"
)

// requestBudget is the time after which a request begins no further step, so that the client can show progress.
const requestBudget = 2 * time.Second

// Application diffs, applies and reads the definition of one request's fabric.
type Application struct {
	live   *target // the real fabric, as opposed to the copy of a dry run
	budget time.Duration
}

// readOperations reveal the same objects as a diff or pull, so a role that denies one of them also denies the operations of this package.
var readOperations = []string{"listCollections", "getCollectionProperties", "listIndexes", "listGraphs", "listStreams", "listSubscriptions", "listRoles", "showRole",
	"listWorkers", "getWorker", "listDeployments", "getDeployment", "listPipelines", "getPipeline", "listSecrets", "listIssuers", "getSubjectLimits", "getSite", "listRegions",
	"listViews", "getViewProperties", "listAnalyzers", "getAnalyzer"}

// Of returns the application for a request that is authorised to administer its fabric.
func Of(s *api.Service, r *api.Request) (*Application, error) {
	// A request that was forwarded from another location would see the unreplicated objects of the wrong one.
	if r.Envelope.Routing.Forwarded || !r.Call.Fabric.Here() {
		return nil, api.Fail(api.ReadOnly, "fabric %q is still being copied to this location: wait for the copy, or use another location", r.Call.FabricName)
	}
	t := &target{service: s, call: r.Call, mixed: s.Access().MayHaveOlderLocation()}
	t.runOperation = func(id, resource string, do func() error) error {
		return r.DoNested(operation.Find(id), resource, func() error {
			if err := t.admit(id); err != nil {
				return err
			}
			return do()
		})
	}
	for _, id := range readOperations {
		if err := t.admit(id); err != nil {
			return nil, err
		}
	}
	return &Application{live: t, budget: requestBudget}, nil
}

// Request is a definition to compare or apply.
type Request struct {
	Definition       value.Value
	Secrets          map[string]string // values for the declared secrets that the fabric lacks
	AllowDestructive bool
	Token            string // Result.Token of the previous request; empty for a new apply
	Rollback         int64  // the number of an earlier deploy, whose definition takes the place of Definition
	Base             string // DeployList.Base; the request is refused if a deploy that began later has succeeded
}

// Difference is what an apply would do.
type Difference struct {
	Changes   []definition.Change  `json:"changes"`
	Problems  []definition.Problem `json:"problems"`
	Unmanaged []definition.Object  `json:"unmanaged"`
	// Adopted lists the declared objects that already exist but are unmanaged. The apply takes them over.
	Adopted []definition.Object `json:"adopted,omitempty"`
	// UpToDate lets the client skip a needless apply. In a location of several machines, an apply moves the fabric to the Raft leader,
	// which ends the fabric's connections. So if the fabric runs on a follower and already matches, UpToDate is the definition's version.
	UpToDate string `json:"upToDate,omitempty"`
	// KeptSecrets names the secrets that keep another value than the request has for them.
	KeptSecrets []string `json:"keptSecrets,omitempty"`
	// Rollback is nil unless the request is a rollback.
	Rollback *RollbackReport `json:"rollback,omitempty"`
	// Warnings describes unsafe settings of the fabric after the apply, whether or not they change.
	Warnings []string `json:"warnings,omitempty"`
}

// Diff compares the fabric with a definition, and runs all checks of Apply. It changes nothing.
func (a *Application) Diff(ctx context.Context, r Request) (Difference, error) {
	r.Token = ""
	caughtUp := a.live.catchUpOnDelegate(ctx) // true only on a follower machine that runs the fabric and has the writes of all locations
	caughtUp = caughtUp || a.live.catchUpIfUnchanged(ctx, r)
	p, err := a.prepare(ctx, r)
	if err != nil {
		return Difference{}, err
	}
	out := Difference{Changes: p.changes(), Problems: orEmpty(p.problems), Unmanaged: orEmpty(p.unmanaged), Adopted: p.adopted, Warnings: append(p.issuerWarnings(), p.warnings...), KeptSecrets: p.keptSecrets(ctx)}
	if out.Rollback = p.source.rollback.report(); caughtUp && a.live.hasApplied(p) {
		out.UpToDate = p.version
	}
	return out, nil
}

// prepare plans and checks. It stops after the first stage with a problem, because later stages would report its consequences.
func (a *Application) prepare(ctx context.Context, r Request) (*plan, error) {
	p, err := a.compare(ctx, r)
	if err != nil || len(p.steps) == 0 || len(p.problems) > 0 {
		return p, err
	}
	if r.Token != "" && p.stored.Version == p.version { // the first request has checked it
		return p, nil
	}
	return p, p.checkByDryRun(ctx)
}

// compare plans the steps towards a definition.
func (a *Application) compare(ctx context.Context, r Request) (*plan, error) {
	source, err := a.live.resolve(r)
	if err != nil {
		return nil, err
	}
	declared, problems := definition.Decode(source.definition)
	if len(problems) > 0 {
		return &plan{problems: problems}, nil
	}
	if given, _ := source.definition.Get(kindEdition); source.rollback == nil && !given.IsNull() {
		if err := a.live.call.Fabric.Edition().CheckRaise(edition.Edition(declared.Edition)); err != nil {
			return &plan{problems: []definition.Problem{{Path: []string{kindEdition}, Message: err.Error()}}}, nil
		}
	}
	want, problems := normalize(a.live.call, declared, a.live.searchCatalog().Resolver(ctx))
	if len(problems) > 0 {
		return &plan{problems: problems}, nil
	}
	stored, err := loadRecord(a.live.call.Fabric) // the stored state of the most recently started apply
	if err != nil {
		return nil, err
	}
	have, err := a.live.read(ctx)
	if err != nil {
		return nil, err
	}
	have.spellStreamsAs(want.Streams, &stored)
	if source.rollback != nil {
		source.rollback.amend(a.live, have, want, &stored)
	}
	p := newLivePlan(a.live, have, want, &stored)
	p.secrets, p.version, p.allowsDestructive = r.Secrets, digest(encode(want.Definition))[:12], r.AllowDestructive
	if p.source = source; source.rollback != nil {
		p.version = source.rollback.to.Version
	}
	// An unreachable location may have data in collections that look empty here.
	p.locationUnreachable = (r.Token == "" || stored.Version != p.version) && a.live.hasLinkDown(ctx) // later requests count new collections as empty
	p.newlyPlaced = setOf(without(sortedKeys(want.placements()), sortedKeys(have.placements())))
	if r.Token != "" && stored.Version == p.version {
		p.newlyPlaced = setOf(stored.NewlyPlaced)
	}
	if err := p.planData(ctx); err != nil {
		return nil, err
	}
	if err := p.planReturning(); err != nil {
		return nil, err
	}
	p.planObjects(ctx)
	p.noteWiderAccess()
	p.warnAboutRunningActions()
	p.warnAboutCollisions()
	a.live.warnAboutLocalSteps(ctx, p.steps, p.local)
	for _, s := range p.steps {
		s.warnAboutMisspellings(want)
	}
	return p, p.reviewAgainstHistory(r)
}

// Result is what one request of an apply has done.
type Result struct {
	Changes  []definition.Change `json:"changes"`
	Done     bool                `json:"done"`
	Token    string              `json:"token"`
	Version  string              `json:"version"`
	Progress *Progress           `json:"progress,omitempty"`
	Deploy   int64               `json:"deploy"` // its number in the history
	Stored   bool                `json:"stored"` // the history has all blobs of the definition
	Rollback *RollbackReport     `json:"rollback,omitempty"`
	// NotSwitched is Status.NotSwitched, once the apply is done.
	NotSwitched []string `json:"notSwitched,omitempty"`
}

// Progress reports how far the request's last migration has got.
type Progress struct {
	Migration string `json:"migration"`
	Batches   int64  `json:"batches"`
	Rows      int64  `json:"rows"`
}

// Apply works towards a definition for about requestBudget. The caller repeats it with Result.Token until it is done.
func (a *Application) Apply(ctx context.Context, r Request) (Result, error) {
	t := a.live
	unpin, err := t.pin(ctx) // keeps the fabric on the leader machine, which alone can write roles
	if err != nil {
		return Result{}, err
	}
	defer unpin()
	lock, ctx, err := t.migrations().Lock(ctx, r.Token)
	if err != nil {
		return Result{}, err
	}
	defer lock.Close()
	// Roles and regions replicate separately from the lock, so the last apply's changes to them may not have arrived yet.
	if err := t.awaitRoles(ctx); err != nil {
		return Result{}, err
	}
	started := t.service.Monotonic()
	p, err := a.prepare(ctx, r)
	if err == nil {
		err = p.checkRunnable(r)
	}
	if err == nil && r.Token == "" && (p.hasMigrations || len(p.seeds) > 0) && p.steps[0].phase < phaseData {
		// Catch up with all locations first. Otherwise a network partition could stop the apply after it has loosened schemas and
		// constraints.
		err = p.synchronize(ctx)
	}
	if err == nil {
		err = p.beginDeploy(ctx, lock)
	}
	if err == nil && len(p.steps) > 0 { // the next apply must know about every object that this one may create
		err = p.storeRecord(ctx, lock, p.managed)
	}
	if err != nil {
		t.recordFailure(ctx, lock, nil, "", err)
		return Result{}, err
	}
	// A slow plan extends the budget, so that planning never takes most of an apply.
	run := &execution{lock: lock, deadline: t.service.Monotonic()}
	if a.budget > 0 {
		run.deadline += max(a.budget, run.deadline-started)
	}
	out, err := p.execute(ctx, run)
	switch err = p.recordRequest(ctx, lock, &out, err); {
	case err != nil:
		return out, err
	case !out.Done:
		out.Token = lock.Keep()
		return out, nil
	}
	t.collectModules(ctx)
	p.newlyPlaced = nil
	if err := p.storeRecord(ctx, lock, p.want.objects()); err != nil {
		return out, err
	}
	return out, lock.Finish(ctx, p.version)
}

// checkRunnable fails if the plan has problems, or destructive steps that the request does not allow.
func (p *plan) checkRunnable(r Request) error {
	outcome := "nothing was changed"
	if r.Token != "" {
		outcome = "nothing more was changed"
	}
	var reasons []string
	var first errcode.Reason
	for _, problem := range p.problems {
		reasons, first = append(reasons, problem.String()), cmp.Or(first, errcode.Reason(problem.Reason))
	}
	if len(reasons) > 0 {
		return api.Fail(api.BadParameter, "the definition cannot be applied, and %s: %s", outcome, summarize(reasons)).
			WithHelp("POST /application/diff lists each problem with its path.").WithReason(first)
	}
	continues := r.Token != "" && p.stored.Version == p.version
	for _, s := range p.steps {
		// The backlog of a trigger may come from this apply, which has paused it.
		if s.Destructive != "" && !r.AllowDestructive && !(continues && s.Kind == kindFunction) {
			reasons = append(reasons, s.String()+": "+s.Destructive)
		}
	}
	if len(reasons) > 0 {
		return api.Fail(api.BadParameter, "the definition has destructive changes, and %s: %s", outcome, summarize(reasons)).
			WithHelp("If they are intended, set allowDestructive (selvedge apply --allow-destructive).")
	}
	return nil
}

func summarize(reasons []string) string {
	const maxShown = 10
	if len(reasons) > maxShown {
		return fmt.Sprintf("%s; and %d more", strings.Join(reasons[:maxShown], "; "), len(reasons)-maxShown)
	}
	return strings.Join(reasons, "; ")
}
