package tenants

import (
	"context"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/metering"
	"github.com/selvedge-db/selvedge/errcode"
)

// Plan is a named set of limits for tenants.
type Plan = access.Plan

// Plans lists all plans. Like the other plan operations, it is only for the administrator of the installation (planet).
func (v Verbs) Plans(c *api.Call) ([]Plan, error) {
	if err := c.RequirePlanetAdmin(); err != nil {
		return nil, err
	}
	out, err := access.PlansOf(v.service.Access()).List()
	return out, errcode.OrNil(err)
}

// SetPlan makes or replaces a plan.
func (v Verbs) SetPlan(ctx context.Context, c *api.Call, p Plan) error {
	if err := c.RequirePlanetAdmin(); err != nil {
		return err
	}
	all := metering.All()
	for name, limit := range p.Limits {
		if !slices.ContainsFunc(all, func(l metering.Limit) bool { return l.Name == name }) {
			var names []string
			for _, l := range all {
				names = append(names, l.Name)
			}
			return api.Fail(api.BadParameter, "limits.%s: want one of %s", errcode.Quote(name), strings.Join(names, ", "))
		}
		if limit <= 0 {
			return api.Fail(api.BadParameter, "limits.%s is %d: want more than zero; leave it out for no limit", name, limit)
		}
	}
	return errcode.OrNil(access.PlansOf(v.service.Access()).Set(ctx, p))
}

// DropPlan removes a plan that no tenant has.
func (v Verbs) DropPlan(ctx context.Context, c *api.Call, name string) error {
	if err := c.RequirePlanetAdmin(); err != nil {
		return err
	}
	return errcode.OrNil(access.PlansOf(v.service.Access()).Drop(ctx, name))
}
