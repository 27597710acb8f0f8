package client

import (
	"context"
	"net/http"
	"net/url"
)

// Plan is a named set of limits for tenants. An omitted limit is unlimited;
// docs/operate/limits.md lists the names.
type Plan struct {
	Name   string           `json:"name"`
	Limits map[string]int64 `json:"limits"`
}

// Plans lists the plans of the installation. Only its operator may list or change plans.
func (c *Client) Plans(ctx context.Context) ([]Plan, error) {
	var answer struct {
		Result []Plan `json:"result"`
	}
	err := c.do(ctx, &call{method: http.MethodGet, path: "/plans", repeat: repeatSafe}, &answer)
	return answer.Result, err
}

// SetPlan creates or replaces a plan.
func (c *Client) SetPlan(ctx context.Context, p Plan) error {
	if p.Limits == nil {
		p.Limits = map[string]int64{}
	}
	return c.do(ctx, &call{method: http.MethodPut, path: "/plan/" + url.PathEscape(p.Name), repeat: repeatSafe, body: p}, nil)
}

// RemovePlan removes a plan. It fails while a tenant is on that plan, unless the plan is built in.
func (c *Client) RemovePlan(ctx context.Context, name string) error {
	return c.do(ctx, &call{method: http.MethodDelete, path: "/plan/" + url.PathEscape(name)}, nil)
}
