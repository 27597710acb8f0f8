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

// Plan is a named set of limits for tenants. An omitted limit is unlimited. Package
// api/metering defines the names of the limits.
type Plan struct {
	Name   string
	Limits map[string]int64
}

// The built-in plans.
const (
	PlanFree      = "free"      // for tenants that sign up themselves; its limits can be changed
	PlanUnlimited = "unlimited" // has no limits and cannot be changed
)

// Errors of plans, besides ErrBadArgument.
var (
	ErrPlanNotFound = errors.New("plan not found")
	ErrPlanInUse    = errors.New("the plan is in use")
)

// maxPlans is the limit for the whole installation, which error messages call a planet.
const maxPlans = 1000

// planPrefix is the key prefix of plans in the configuration collection.
const planPrefix = "plan:"

// builtInPlan returns the default limits of a built-in plan.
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

// Plans reads and writes the installation's plans, as replicated to this location. They are the documents "plan:NAME" in the collection _config.
type Plans struct{ records *records }

// PlansOf returns the plans of an Access.
func PlansOf(a *Access) Plans { return Plans{&a.records} }

// Version returns a counter that changes whenever a plan, or a tenant's plan, may have changed.
// It costs one atomic load.
func (p Plans) Version() uint64 { return p.records.cache.plansVersion.Load() }

// Of returns a tenant's plan, or false if it has none. A plan that was dropped counts as PlanFree.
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

// Get returns a plan by name.
func (p Plans) Get(name string) (Plan, error) {
	doc, found, err := p.records.read(configCollection, planPrefix+name)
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

// CanonicalName returns the stored spelling of a plan's name, or ErrPlanNotFound. An exact match
// wins; otherwise case is ignored, because Macrometa's JavaScript client jsC8 sends names in upper case. An empty name
// means no plan.
func (p Plans) CanonicalName(name string) (string, error) {
	if name == "" {
		return "", nil
	}
	_, lookupErr := p.Get(name)
	if !errors.Is(lookupErr, ErrPlanNotFound) {
		return name, lookupErr
	}
	all, err := p.List()
	if err != nil {
		return "", err
	}
	if i := slices.IndexFunc(all, func(p Plan) bool { return strings.EqualFold(p.Name, name) }); i >= 0 {
		return all[i].Name, nil
	}
	return "", lookupErr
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

// List returns all plans, sorted by name.
func (p Plans) List() ([]Plan, error) {
	all := map[string]Plan{}
	for _, name := range []string{PlanFree, PlanUnlimited} {
		all[name], _ = builtInPlan(name)
	}
	err := p.records.scanPrefix(configCollection, planPrefix, func(doc value.Value) {
		plan := planOf(doc)
		all[plan.Name] = plan
	})
	out := make([]Plan, 0, len(all))
	for _, name := range slices.Sorted(maps.Keys(all)) {
		out = append(out, all[name])
	}
	return out, err
}

// Set creates or replaces a plan. Its limits take effect at each location as soon as the
// write is applied there.
func (p Plans) Set(ctx context.Context, plan Plan) error {
	if err := checkName("plan", plan.Name, "_-."); err != nil {
		return err
	}
	if len(plan.Name) > maxRoleNameBytes {
		return fmt.Errorf("%w: the name of a plan has at most %d bytes", ErrBadArgument, maxRoleNameBytes)
	}
	if plan.Name == PlanUnlimited {
		return fmt.Errorf("%w: the plan %s has no limits; choose another name", ErrBadArgument, plan.Name)
	}
	if _, err := p.Get(plan.Name); errors.Is(err, ErrPlanNotFound) {
		if all, err := p.List(); err != nil || len(all) >= maxPlans {
			return errors.Join(err, fmt.Errorf("%w: a planet has at most %d plans", ErrBadArgument, maxPlans))
		}
	}
	var limits []value.Member
	for _, name := range slices.Sorted(maps.Keys(plan.Limits)) {
		limits = append(limits, field(name, value.Int(plan.Limits[name])))
	}
	doc := value.Object(field("plan", value.String(plan.Name)), field("limits", value.Object(limits...)))
	return p.commit(ctx, fabric.NewWrite(fabric.Upsert, configCollection, planPrefix+plan.Name, doc))
}

// Drop removes a plan that no tenant has. Dropping PlanFree restores its default limits.
func (p Plans) Drop(ctx context.Context, name string) error {
	if _, err := p.Get(name); err != nil {
		return err
	}
	_, builtIn := builtInPlan(name)
	tenants := 0
	err := p.records.scan(tenantsCollection, "", func(doc value.Value) {
		if text(doc, "plan") == name {
			tenants++
		}
	})
	switch {
	case err != nil:
		return err
	case tenants > 0 && !builtIn:
		return fmt.Errorf("%w: %d tenants have %s; give them another one first", ErrPlanInUse, tenants, name)
	}
	err = p.commit(ctx, fabric.NewWrite(fabric.Remove, configCollection, planPrefix+name, value.Null()))
	if fabric.CodeOf(err) == fabric.NotFound {
		return nil // the built-in plan was never changed
	}
	return err
}

func (p Plans) commit(ctx context.Context, w fabric.Write) error {
	_, err := p.records.system.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{w}})
	return err
}
