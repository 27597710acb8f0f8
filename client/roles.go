package client

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// Role says what those who have it may do in a fabric. Rights are read, write and admin; "*" is every collection or query
// worker that is not named. What is left out allows nothing.
type Role struct {
	Name        string                `json:"name,omitempty"`
	Fabric      []string              `json:"fabric,omitzero"`       // rights to all that is in the fabric
	Collections map[string][]string   `json:"collections,omitempty"` // rights by collection
	Workers     map[string][]string   `json:"workers,omitempty"`     // rights by query worker; "run" is one, too
	Fields      map[string]RoleFields `json:"fields,omitempty"`      // by collection
	Rows        map[string]string     `json:"rows,omitempty"`        // by collection: the condition for a document, as d.owner == @user
	Operations  *RoleOperations       `json:"operations,omitempty"`

	// The location fills these; SetRole does not send them.
	Implied  *ImpliedRules `json:"implied,omitempty"`
	Warnings []string      `json:"warnings,omitempty"` // implied grants, and names that match no data
}

// ImpliedRules are what a role does without saying so: collections that may be read because Fields or Rows name them, and other
// forms of denied operations.
type ImpliedRules struct {
	Collections map[string][]string `json:"collections,omitempty"`
	Operations  *RoleOperations     `json:"operations,omitempty"`
}

// RoleFields are paths of fields that are hidden, and the only ones that can be changed.
type RoleFields struct {
	Hide   []string `json:"hide,omitempty"`
	Change []string `json:"change,omitzero"` // nil: all; empty: none
}

// RoleOperations names operations of the reference that are denied whatever other roles allow.
type RoleOperations struct {
	Deny []string `json:"deny,omitempty"`
}

func rolePath(name string) string { return "/role/" + url.PathEscape(name) }

// Roles lists the roles of the fabric.
func (c *Client) Roles(ctx context.Context) ([]Role, error) {
	var answer struct {
		Result []Role `json:"result"`
	}
	err := c.do(ctx, &call{method: http.MethodGet, path: "/role", repeat: repeatSafe}, &answer)
	return answer.Result, err
}

// Role describes a role of the fabric.
func (c *Client) Role(ctx context.Context, name string) (Role, error) {
	var out Role
	err := c.do(ctx, &call{method: http.MethodGet, path: rolePath(name), repeat: repeatSafe}, &out)
	return out, err
}

// SetRole makes or replaces the role of that name.
func (c *Client) SetRole(ctx context.Context, r Role) (Role, error) {
	r.Implied, r.Warnings = nil, nil
	var out Role
	err := c.do(ctx, &call{method: http.MethodPut, path: rolePath(r.Name), repeat: repeatSafe, body: r}, &out)
	return out, err
}

// RemoveRole removes a role that nobody has.
func (c *Client) RemoveRole(ctx context.Context, name string) error {
	return c.do(ctx, &call{method: http.MethodDelete, path: rolePath(name)}, nil)
}

// HeldRoles are the roles of a user or an API key in the fabric. Unlimited has one that was never given roles or access
// levels in any fabric: it may do everything.
type HeldRoles struct {
	Roles     []string `json:"result"`
	Unlimited bool     `json:"unlimited"`
}

func (c *Client) heldRoles(ctx context.Context, method, path string, body any) (HeldRoles, error) {
	var out HeldRoles
	err := c.do(ctx, &call{method: method, path: path + "/roles", repeat: repeatSafe, body: body}, &out)
	return out, err
}

func keyPath(id string) string { return "/key/" + url.PathEscape(id) }

// UserRoles names the roles that a user has in the fabric.
func (c *Client) UserRoles(ctx context.Context, user string) (HeldRoles, error) {
	return c.heldRoles(ctx, http.MethodGet, userPath(user), nil)
}

// SetUserRoles gives a user exactly these roles in the fabric. From the first ones on the user may do only what roles and
// access levels allow, in all fabrics.
func (c *Client) SetUserRoles(ctx context.Context, user string, roles ...string) (HeldRoles, error) {
	return c.heldRoles(ctx, http.MethodPut, userPath(user), append([]string{}, roles...))
}

// FreeUser takes all roles and access levels from a user, who may do everything in all fabrics then.
func (c *Client) FreeUser(ctx context.Context, user string) (HeldRoles, error) {
	return c.heldRoles(ctx, http.MethodDelete, userPath(user), nil)
}

// SetUserAttributes sets attributes of a user, which conditions of roles ask for, as @region. A nil removes one; others stay.
func (c *Client) SetUserAttributes(ctx context.Context, user string, attributes map[string]any) error {
	return c.do(ctx, &call{method: http.MethodPut, path: userPath(user) + "/attributes", repeat: repeatSafe, body: attributes}, nil)
}

// SetKeyAttributes does for an API key what SetUserAttributes does for a user.
func (c *Client) SetKeyAttributes(ctx context.Context, id string, attributes map[string]any) error {
	return c.do(ctx, &call{method: http.MethodPut, path: keyPath(id) + "/attributes", repeat: repeatSafe, body: attributes}, nil)
}

// KeyRoles names the roles that an API key has in the fabric. One that is unlimited may do what its user may.
func (c *Client) KeyRoles(ctx context.Context, id string) (HeldRoles, error) {
	return c.heldRoles(ctx, http.MethodGet, keyPath(id), nil)
}

// SetKeyRoles gives an API key exactly these roles in the fabric, in place of what its user may do.
func (c *Client) SetKeyRoles(ctx context.Context, id string, roles ...string) (HeldRoles, error) {
	return c.heldRoles(ctx, http.MethodPut, keyPath(id), append([]string{}, roles...))
}

// FreeKey takes all roles and access levels from an API key, which may do what its user may then.
func (c *Client) FreeKey(ctx context.Context, id string) (HeldRoles, error) {
	return c.heldRoles(ctx, http.MethodDelete, keyPath(id), nil)
}

// TicketRequest says what a ticket allows.
type TicketRequest struct {
	Roles      []string       // of the fabric; nil: what the caller may do there
	Attributes map[string]any // what conditions of roles ask for, such as user
	Life       time.Duration  // in whole seconds, at most a day; default 15 minutes
}

// Ticket is a bearer token that lets others do part of what its maker may do in one fabric.
type Ticket struct {
	Token   string `json:"token"`
	Expires int64  `json:"expires"` // Unix seconds
}

// Ticket makes a ticket for the fabric, for browsers and devices that should have no API key.
func (c *Client) Ticket(ctx context.Context, r TicketRequest) (Ticket, error) {
	body := map[string]any{}
	if r.Roles != nil {
		body["roles"] = r.Roles
	}
	if len(r.Attributes) > 0 {
		body["attributes"] = r.Attributes
	}
	if r.Life > 0 {
		body["seconds"] = int(r.Life.Seconds())
	}
	var out Ticket
	err := c.do(ctx, &call{method: http.MethodPost, path: "/ticket", repeat: repeatSafe, body: body}, &out)
	return out, err
}
