package access

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Plan is a named set of limits for tenants. Limits are numbers by name; what is left out has no limit. Package api/metering
// says which there are.
type Plan struct {
	Name   string
	Limits map[string]int64
}

// The plans that exist from the start.
const (
	PlanFree      = "free"      // of tenants that sign up themselves; it can be changed
	PlanUnlimited = "unlimited" // without limits, which cannot be changed
)

// What plans refuse, besides ErrBadArgument.
var (
	ErrPlanNotFound = errors.New("plan not found")
	ErrPlanInUse    = errors.New("the plan is in use")
)

// plansMost bounds how many plans a planet has.
const plansMost = 1000

// planKey begins the keys of plans in the collection of the configuration.
const planKey = "plan:"

// builtInPlan gives what a plan is before anybody has changed it.
func builtInPlan(name string) (Plan, bool) {
	switch name {
	case PlanUnlimited:
		return Plan{name, map[string]int64{}}, true
	case PlanFree:
		return Plan{name, map[string]int64{"stored-bytes": 1 << 30, "requests-per-minute": 6000, "processor-per-minute": 10_000, "streams": 20,
			"egress-per-day": 5 << 30, "fabrics": 5, "collections": 50}}, true
	}
	return Plan{}, false
}

// Plans are the plans of the planet, as this location has applied them. They are documents "plan:NAME" of the collection
// _config.
type Plans struct{ records *records }

// PlansOf gives those that tenants of an Access have.
func PlansOf(a *Access) Plans { return Plans{&a.records} }

// Turn is another number whenever a plan, or the plan of a tenant, may have changed. It costs an atomic load.
func (p Plans) Turn() uint64 { return p.records.cache.plans.Load() }

// Of gives the plan of a tenant; false for one without. A plan that does not exist any more counts as PlanFree.
func (p Plans) Of(tenant string) (Plan, bool, error) {
	doc, _, err := p.records.read(tenantsCollection, tenant)
	name := text(doc, "plan")
	if err != nil || name == "" {
		return Plan{}, false, err
	}
	plan, err := p.Get(name)
	if errors.Is(err, ErrPlanNotFound) {
		plan, err = p.Get(PlanFree)
	}
	return plan, err == nil, err
}

// Get describes a plan.
func (p Plans) Get(name string) (Plan, error) {
	doc, found, err := p.records.read(configCollection, planKey+name)
	if err != nil {
		return Plan{}, err
	}
	if found {
		return planOf(doc), nil
	}
	if plan, ok := builtInPlan(name); ok {
		return plan, nil
	}
	return Plan{}, fmt.Errorf("%w: %s", ErrPlanNotFound, name)
}

// Named gives the name of a plan as the plan has it, and ErrPlanNotFound for a plan that does not exist. Upper and lower case
// are the same unless two plans differ in them alone: jsC8 sends all in upper case. Without a name there is no plan.
func (p Plans) Named(name string) (string, error) {
	if name == "" {
		return "", nil
	}
	_, unknown := p.Get(name)
	if !errors.Is(unknown, ErrPlanNotFound) {
		return name, unknown
	}
	all, err := p.List()
	if err != nil {
		return "", err
	}
	if i := slices.IndexFunc(all, func(p Plan) bool { return strings.EqualFold(p.Name, name) }); i >= 0 {
		return all[i].Name, nil
	}
	return "", unknown
}

func planOf(doc value.Value) Plan {
	limits, _ := doc.Get("limits")
	plan := Plan{text(doc, "plan"), map[string]int64{}}
	for _, m := range limits.Members() {
		if n, ok := m.Value.Int64(); ok {
			plan.Limits[m.Name] = n
		}
	}
	return plan
}

// List gives all plans by name.
func (p Plans) List() ([]Plan, error) {
	all := map[string]Plan{}
	for _, name := range []string{PlanFree, PlanUnlimited} {
		all[name], _ = builtInPlan(name)
	}
	err := p.records.scanPrefix(configCollection, planKey, func(doc value.Value) {
		plan := planOf(doc)
		all[plan.Name] = plan
	})
	out := make([]Plan, 0, len(all))
	for _, name := range slices.Sorted(maps.Keys(all)) {
		out = append(out, all[name])
	}
	return out, err
}

// Set makes or replaces a plan. Tenants that have it get its limits at once, at other locations when they have applied this.
func (p Plans) Set(ctx context.Context, plan Plan) error {
	if err := checkName("plan", plan.Name, "_-."); err != nil {
		return err
	}
	if len(plan.Name) > roleMost {
		return fmt.Errorf("%w: the name of a plan has at most %d bytes", ErrBadArgument, roleMost)
	}
	if plan.Name == PlanUnlimited {
		return fmt.Errorf("%w: the plan %s has no limits; choose another name", ErrBadArgument, plan.Name)
	}
	if _, err := p.Get(plan.Name); errors.Is(err, ErrPlanNotFound) {
		if all, err := p.List(); err != nil || len(all) >= plansMost {
			return errors.Join(err, fmt.Errorf("%w: a planet has at most %d plans", ErrBadArgument, plansMost))
		}
	}
	var limits []value.Member
	for _, name := range slices.Sorted(maps.Keys(plan.Limits)) {
		limits = append(limits, one(name, value.Int(plan.Limits[name])))
	}
	doc := value.Object(one("plan", value.String(plan.Name)), one("limits", value.Object(limits...)))
	return p.commit(ctx, fabric.NewWrite(fabric.Upsert, configCollection, planKey+plan.Name, doc))
}

// Drop removes a plan that no tenant has. PlanFree gets the limits back that it had at first.
func (p Plans) Drop(ctx context.Context, name string) error {
	if _, err := p.Get(name); err != nil {
		return err
	}
	_, builtIn := builtInPlan(name)
	having := 0
	err := p.records.scan(tenantsCollection, "", func(doc value.Value) {
		if text(doc, "plan") == name {
			having++
		}
	})
	switch {
	case err != nil:
		return err
	case having > 0 && !builtIn:
		return fmt.Errorf("%w: %d tenants have %s; give them another one first", ErrPlanInUse, having, name)
	}
	err = p.commit(ctx, fabric.NewWrite(fabric.Remove, configCollection, planKey+name, value.Null()))
	if fabric.CodeOf(err) == fabric.NotFound {
		return nil // it is as at first
	}
	return err
}

func (p Plans) commit(ctx context.Context, w fabric.Write) error {
	_, err := p.records.system.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{w}})
	return err
}
