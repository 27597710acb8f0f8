package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
)

// Tenant is an account of the planet (all locations of one installation). It has users, keys and fabrics that no other tenant sees.
type Tenant struct {
	Name        string          `json:"tenant"`
	Email       string          `json:"email"`
	DisplayName string          `json:"displayName"`
	Plan        string          `json:"plan"` // names the set of limits that applies to the tenant
	Active      bool            `json:"active"`
	CreatedAt   int64           `json:"createdAt,omitempty"` // Unix milliseconds; 0 for the operator's own tenant
	Contact     json.RawMessage `json:"contact,omitempty"`
	Metadata    json.RawMessage `json:"metadata,omitempty"`
	// RootSuspended means that the tenant's user root is locked out, because replication merged into it a write meant for a removed tenant
	// of the same name. Only the operator sees this field. A TenantChange with a Password unlocks the user.
	RootSuspended bool `json:"rootSuspended,omitempty"`
	// Warnings is set only in the reply to a creation or change.
	Warnings []string `json:"warnings,omitempty"`
}

// TenantChange sets the fields that are not nil. Objects are merged, and null removes a member.
type TenantChange struct {
	DisplayName *string         `json:"displayName,omitempty"`
	Plan        *string         `json:"plan,omitempty"`
	Password    *string         `json:"passwd,omitempty"` // the password of its user root
	Active      *bool           `json:"active,omitempty"`
	Contact     json.RawMessage `json:"contact,omitempty"`
	Metadata    json.RawMessage `json:"metadata,omitempty"`
}

func tenantPath(name string) string { return "/tenant/" + url.PathEscape(name) }

// Tenants lists all tenants for the planet's operator, and only their own for other callers.
func (c *Client) Tenants(ctx context.Context) ([]Tenant, error) {
	var answer struct {
		Result []Tenant `json:"result"`
	}
	err := c.do(ctx, &call{method: http.MethodGet, path: "/tenants", repeat: repeatSafe}, &answer)
	return answer.Result, err
}

// Tenant describes a tenant. This call and the following ones are for the planet's operator.
func (c *Client) Tenant(ctx context.Context, name string) (Tenant, error) {
	var out Tenant
	err := c.do(ctx, &call{method: http.MethodGet, path: tenantPath(name), repeat: repeatSafe}, &out)
	return out, err
}

// CreateTenant creates a tenant whose user root has the password. An empty name is derived
// from the e-mail address.
func (c *Client) CreateTenant(ctx context.Context, t Tenant, password string) (Tenant, error) {
	body := map[string]any{"name": t.Name, "email": t.Email, "displayName": t.DisplayName, "plan": t.Plan, "passwd": password}
	if t.Contact != nil {
		body["contact"] = t.Contact
	}
	if t.Metadata != nil {
		body["metadata"] = t.Metadata
	}
	var out Tenant
	err := c.do(ctx, &call{method: http.MethodPost, path: "/tenant", body: body}, &out)
	return out, err
}

// ChangeTenant changes a tenant. While it is not active all of its credentials are refused.
func (c *Client) ChangeTenant(ctx context.Context, name string, change TenantChange) (Tenant, error) {
	var out Tenant
	err := c.do(ctx, &call{method: http.MethodPatch, path: tenantPath(name), body: change, repeat: repeatSafe}, &out)
	return out, err
}

// DropTenant removes a tenant with all of its fabrics, users and keys.
func (c *Client) DropTenant(ctx context.Context, name string) error {
	return c.do(ctx, &call{method: http.MethodDelete, path: tenantPath(name)}, nil)
}
