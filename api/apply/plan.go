package apply

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/migration"
	"github.com/selvedge-db/selvedge/internal/streamname"
	"github.com/selvedge-db/selvedge/value"
)

// An application declares its collections, roles, functions and other objects in a definition. As in Terraform, an apply compares the
// definition with the fabric, plans the steps between them, and runs those. It may take several requests, and begins with a dry run on a
// copy of the fabric without data.

// phase orders the steps of a plan. Within a phase they keep the order in which they were planned.
type phase int

const (
	phaseEdition phase = iota
	// Regions are named sets of locations to which a collection can restrict its rows, so they come before those.
	phaseRegions
	phaseRemoveConflicts // removes what could conflict with new objects or with migrations
	phaseLoosen          // relaxes constraints before the migrations
	phaseCollections
	phaseStreams
	phaseStructure // indexes, graphs, views, subscriptions and secrets
	phaseData      // migrations and seed data
	phaseTighten   // adds constraints that the migrated documents have to meet
	phaseSearch    // replaces search indexes and views, which the old version uses until then

	// These phases are the switch; see switch.go.

	phaseSchemas
	phaseQueries
	phasePipelines
	phaseMaterialized
	phaseMaterializedIndexes
	phaseRoles
	phaseFunctions
	phaseRemoveFunctions
	phaseRemoveIssuers
	phaseEndUsers // trusted identity providers (issuers)
	phaseRemoveRoles
	phaseFiles

	phaseChecks        // adds the checks that the old version could not meet during migrations
	phaseFaultHandlers // functions that consume a stream of faults (dead letters), which must exist first
	phaseRemovePipelines
	phaseRemoveDerived // saved and materialized queries, graphs and subscriptions
	phaseRemoveIndexes
	phaseRemoveData
	phaseRemoveRegions
	phaseFinalRoles // drops the entries that denied access to collections until their removal
)

// step is a planned change and the function that performs it.
type step struct {
	definition.Change
	path      []string // where the object is declared in the definition
	phase     phase
	operation string // the id under which run is authorised and audited; empty if run calls target.runOperation itself
	run       func(context.Context, *target) error
	role      *definition.Role // the new rules, if the step sets a role
	// liveOnly keeps the dry run from calling run, because the plan has checked the step in another way.
	liveOnly bool
	// check, unless nil, runs the checks that need the real fabric, because the dry run's copy has no data.
	check func(context.Context) error
}

// setRun sets when the step runs, the operation under which it is authorised, and its work.
func (s *step) setRun(stepPhase phase, operation string, run func(context.Context, *target) error) {
	s.phase, s.operation, s.run = stepPhase, operation, run
}

// plan has the steps that turn the current contents of a fabric (have) into the declared ones (want).
type plan struct {
	target     *target // the real fabric, or the copy of a dry run
	have, want *contents
	managed    map[definition.Object]bool // declared now or by an earlier apply
	secrets    map[string]string
	version    string // a hash of the declared definition
	source     source // zero in a dry run

	allowsDestructive bool // see Request

	stored              *record                    // the record of the last apply; nil in a dry run
	local               map[definition.Object]bool // the present and the declared objects that are not replicated
	remoteLeftovers     map[string]bool            // unreplicated collections and streams that are no longer declared, and that other locations still have
	newlyPlaced         map[string]bool            // the geo-partitioned collections and streams that this apply creates, in any of its requests
	locationUnreachable bool                       // a location is unreachable, and may have data in collections that are empty here

	steps         []*step
	problems      problems
	warnings      []string              // those that belong to no step
	unmanaged     []definition.Object   // objects that exist but are not managed; the apply leaves them alone
	adopted       []definition.Object   // declared objects that already exist, but were unmanaged
	hasMigrations bool                  // migrations are pending
	migrations    []migration.Migration // the pending ones
	seeds         map[string]int        // pending seed documents by collection
	run           *execution            // set while the steps run on the real fabric
}

func newPlan(t *target, have, want *contents, managed []definition.Object) *plan {
	p := &plan{target: t, have: have, want: want, managed: want.objects()}
	maps.Copy(p.managed, setOf(managed))
	return p
}

// planObjects plans everything but migrations and seed data.
func (p *plan) planObjects(ctx context.Context) {
	p.planEdition(ctx)
	regionPlanner{plan: p}.addSteps(ctx)
	p.planCollections()
	p.planStreams()
	p.planGraphs()
	planAnalyzers(p)
	p.planSecrets()
	p.planQueries()
	p.planMaterialized()
	planViews(p)
	p.planPipelines()
	p.planFunctions(ctx)
	p.planRoles()
	p.planIssuers()
	p.planLimitsAndFiles()
	p.planFailover()
	slices.SortStableFunc(p.steps, func(a, b *step) int { return cmp.Compare(a.phase, b.phase) })
	slices.SortFunc(p.unmanaged, compareObjects)
}

func (p *plan) changes() []definition.Change {
	out := make([]definition.Change, len(p.steps))
	for i, s := range p.steps {
		out[i] = s.Change
	}
	return out
}

// add appends a step, which the caller completes.
func (p *plan) add(action string, o definition.Object, path, details []string) *step {
	s := &step{Change: definition.Change{Action: action, Object: o, Details: orEmpty(details)}, path: path}
	p.steps = append(p.steps, s)
	return s
}

// planUpserts adds a step for each declared object of a kind that is missing or differs.
func planUpserts[T any](p *plan, kind, section string, have, want map[string]T) (out []*step) {
	for _, name := range sortedKeys(want) {
		if old, exists := have[name]; !exists {
			out = append(out, p.add(definition.Create, object(kind, name), []string{section, name}, nil))
		} else if !equalJSON(old, want[name]) {
			out = append(out, p.add(definition.Update, object(kind, name), []string{section, name}, differences(old, want[name])))
		}
	}
	return out
}

// planRemovals adds a step for each managed object of a kind that is no longer declared.
func planRemovals[T any](p *plan, kind, section string, have, want map[string]T) (out []*step) {
	for _, name := range sortedKeys(have) {
		if o := object(kind, name); !hasKey(want, name) && p.classifyUndeclared(o) {
			out = append(out, p.add(definition.Remove, o, []string{section, name}, nil))
		}
	}
	return out
}

// classifyUndeclared reports whether an undeclared object is to be removed. Otherwise it lists the object as unmanaged, unless it exists only
// for another object, as the output of a pipeline does.
func (p *plan) classifyUndeclared(o definition.Object) bool {
	switch {
	case o.Kind == kindStream && isEventStream(o.Name): // a collection's change feed, which is removed by turning off its events
	case p.managed[o]:
		return true
	case (o.Kind == kindStream || o.Kind == kindCollection) && (p.have.autoCreated[o.Name] || p.have.pipelineTargets[o.Name]):
	case o.Kind == kindStream && p.have.pipelineTargets[streamname.Prefixed(o.Name, p.have.Streams[o.Name].Local)]:
	default:
		p.unmanaged = append(p.unmanaged, o)
	}
	return false
}

// objectsAfter returns the objects of a kind that the fabric holds after the plan.
func objectsAfter[T any](p *plan, kind string, have, want map[string]T) map[string]T {
	out := map[string]T{}
	maps.Copy(out, have)
	maps.DeleteFunc(out, func(name string, _ T) bool { return p.managed[object(kind, name)] })
	maps.Copy(out, want)
	return out
}

// checkKind refuses a name that objects of different kinds would share. A collection and a stream may.
func (p *plan) checkKind(kind, section, name string) {
	clashes := func(other string) bool {
		return other != "" && other != kind && (other == kindMaterialized || kind == kindMaterialized)
	}
	if other := p.want.kindOf(name); clashes(other) {
		p.problems.addf([]string{section, name}, "a %s is declared with the same name", other)
	} else if other := p.have.kindOf(name); clashes(other) {
		p.problems.addf([]string{section, name}, "the fabric has %s %q, whose kind cannot be altered: choose another name, or remove it first", other, name)
	}
}

// checkUnaltered refuses differences in the JSON members that are fixed when an object is created.
func checkUnaltered[T any](p *plan, path []string, have, want T, members ...string) {
	if equalJSON(have, want) {
		return
	}
	before, after := membersOf(valueOf(have)), membersOf(valueOf(want))
	for _, name := range members {
		if value.Equal(before[name], after[name]) {
			continue
		}
		current := "the default"
		if hasKey(before, name) {
			current = before[name].String()
		}
		p.problems.addf(append(slices.Clone(path), name), "%s cannot be altered, and the fabric has %s: keep that, or use a new name", name, current)
	}
}
