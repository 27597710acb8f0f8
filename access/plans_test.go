package access

import (
	"errors"
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// setTenantPlan stores the name of a plan (a named set of limits) in the record of a tenant.
func setTenantPlan(t *testing.T, f *fabric.Fabric, tenant, plan string) {
	t.Helper()
	_, err := f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: tenantsCollection, Type: fabric.DocumentCollection, Model: "DOC", System: true}, nil)
	if err != nil && fabric.CodeOf(err) != fabric.CollectionExists {
		t.Fatal(err)
	}
	doc := value.Object(field("tenant", value.String(tenant)), field("plan", value.String(plan)), field("active", value.Bool(true)))
	if _, err := f.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, tenantsCollection, tenant, doc)}}); err != nil {
		t.Fatal(err)
	}
}

func TestPlans(t *testing.T) {
	t.Parallel()
	f := system(t)
	a := open(t, f, nil)
	if _, err := a.Bootstrap(t.Context(), Root{}); err != nil {
		t.Fatal(err)
	}
	plans := PlansOf(a)
	version := plans.Version()
	if err := plans.Set(t.Context(), Plan{"team", map[string]int64{"streams": 7}}); err != nil {
		t.Fatal(err)
	}
	if plans.Version() == version {
		t.Error("a new plan did not change the version")
	}
	setTenantPlan(t, f, "one", "team")
	setTenantPlan(t, f, "two", "gone")
	setTenantPlan(t, f, "three", "")
	free, _ := builtInPlan(PlanFree)
	for tenant, want := range map[string]string{"one": "team map[streams:7]", "two": fmt.Sprint("free ", free.Limits), "three": "", "four": ""} {
		got := ""
		plan, has, err := plans.Of(tenant)
		if has {
			got = fmt.Sprint(plan.Name, " ", plan.Limits)
		}
		if err != nil || got != want {
			t.Errorf("plan of %s: %s, %v, want %s", tenant, got, err, want)
		}
	}
	if err := plans.Drop(t.Context(), "team"); !errors.Is(err, ErrPlanInUse) {
		t.Errorf("dropping a plan in use: %v", err)
	}
	setTenantPlan(t, f, "one", PlanFree)
	if err := errors.Join(plans.Set(t.Context(), Plan{PlanFree, nil}), plans.Drop(t.Context(), "team"), plans.Drop(t.Context(), PlanFree), plans.Drop(t.Context(), PlanFree)); err != nil {
		t.Error(err)
	}
	if err := plans.Drop(t.Context(), "team"); !errors.Is(err, ErrPlanNotFound) {
		t.Errorf("dropping an unknown plan: %v", err)
	}
	for _, name := range []string{PlanUnlimited, "", "a:b"} {
		if err := plans.Set(t.Context(), Plan{name, nil}); !errors.Is(err, ErrBadArgument) {
			t.Errorf("plan %q is set: %v", name, err)
		}
	}
	if all, err := plans.List(); err != nil || len(all) != 2 || fmt.Sprint(all[0]) != fmt.Sprint(free) || all[1].Name != PlanUnlimited {
		t.Errorf("plans: %v, %v", all, err)
	}
}
