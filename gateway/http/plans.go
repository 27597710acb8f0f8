package http

import (
	"maps"
	"net/http"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/tenants"
	"github.com/selvedge-db/selvedge/value"
)

// planMembers describes a plan: a named set of limits for tenants.
func planMembers(p *tenants.Plan) []value.Member {
	var limits []value.Member
	for _, name := range slices.Sorted(maps.Keys(p.Limits)) {
		limits = append(limits, member(name, value.Int(p.Limits[name])))
	}
	return []value.Member{str("name", p.Name), member("limits", value.Object(limits...))}
}

// listPlans answers GET /plans.
func (q *request) listPlans() error {
	all, err := tenants.Of(q.server.service).Plans(&q.call)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, each(all, func(p *tenants.Plan) value.Value { return value.Object(planMembers(p)...) }))
}

// setPlan answers PUT /plan/PLAN.
func (q *request) setPlan() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	limits, ok := body.Get("limits")
	if !ok || limits.Kind() != value.KindObject {
		return api.Fail(api.BadParameter, "limits: want an object, as in {\"limits\": {\"streams\": 10}}")
	}
	p := tenants.Plan{Name: q.path.at(1), Limits: map[string]int64{}}
	for _, m := range limits.Members() {
		n, ok := m.Value.Int64()
		if !ok {
			return api.Fail(api.BadParameter, "limits.%s: want an integer", quote(m.Name))
		}
		p.Limits[m.Name] = n
	}
	if err := tenants.Of(q.server.service).SetPlan(q.ctx, &q.call, p); err != nil {
		return err
	}
	return q.ok(http.StatusOK, planMembers(&p)...)
}

// removePlan answers DELETE /plan/PLAN.
func (q *request) removePlan() error {
	name := q.path.at(1)
	if err := tenants.Of(q.server.service).DropPlan(q.ctx, &q.call, name); err != nil {
		return err
	}
	return q.ok(http.StatusOK, str("name", name))
}
