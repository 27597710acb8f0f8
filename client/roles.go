package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"time"
)

// Role defines what its holders may do in a fabric. The rights are read, write and admin, and "*" matches every collection or
// worker that is not named. A worker is a saved query, a function or a pipeline. An omitted field grants nothing.
type Role struct {
	Name        string                    `json:"name,omitempty"`
	Fabric      []string                  `json:"fabric,omitzero"`       // rights to everything in the fabric
	Collections map[string][]string       `json:"collections,omitempty"` // rights by collection
	Workers     map[string][]string       `json:"workers,omitempty"`     // rights by worker, which can also be "run"
	Fields      map[string]RoleFields     `json:"fields,omitempty"`      // by collection
	Rows        map[string]string         `json:"rows,omitempty"`        // by collection: the condition for a document, as d.owner == @user
	Memberships map[string]RoleMembership `json:"memberships,omitempty"` // by the name under which Rows and Topics use them
	Topics      map[string][]string       `json:"topics,omitempty"`      // "publish" and "subscribe" by MQTT pattern, as vehicles/@device/#
	Operations  *RoleOperations           `json:"operations,omitempty"`

	// The server fills these; SetRole does not send them.
	Implied  *ImpliedRules `json:"implied,omitempty"`
	Warnings []string      `json:"warnings,omitempty"` // implied grants, and names that match no data
}

// RoleMembership defines a variable (attribute) for a role's conditions, whose value the database looks up: the field Select of the
// documents that match Where. For example, @teams can list the field team of the documents in members whose user is the caller.
type RoleMembership struct {
	Collection string                     `json:"collection"`
	Where      map[string]json.RawMessage `json:"where"` // by field: a constant, or an attribute as "@user"
	Select     string                     `json:"select"`
}

// ImpliedRules are a role's implicit effects: collections that are readable because Fields
// or Rows names them, and variants of denied operations.
type ImpliedRules struct {
	Collections map[string][]string `json:"collections,omitempty"`
	Operations  *RoleOperations     `json:"operations,omitempty"`
}

// RoleFields lists the hidden fields, and the only fields that may be changed.
type RoleFields struct {
	Hide   []string `json:"hide,omitempty"`
	Change []string `json:"change,omitzero"` // nil allows all fields, and an empty list allows none
}

// RoleOperations lists operations that are denied even if other roles allow them. The API reference has their names.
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

// SetRole creates or replaces a role.
func (c *Client) SetRole(ctx context.Context, r Role) (Role, error) {
	r.Implied, r.Warnings = nil, nil
	var out Role
	err := c.do(ctx, &call{method: http.MethodPut, path: rolePath(r.Name), repeat: repeatSafe, body: r}, &out)
	return out, err
}

// RemoveRole removes a role that no user or key holds.
func (c *Client) RemoveRole(ctx context.Context, name string) error {
	return c.do(ctx, &call{method: http.MethodDelete, path: rolePath(name)}, nil)
}

// RemoveRoleWithWarning is RemoveRole, and also returns a warning if an issuer still gives the role to end users.
func (c *Client) RemoveRoleWithWarning(ctx context.Context, name string) (warning string, err error) {
	var answer struct {
		Warning string `json:"warning"`
	}
	err = c.do(ctx, &call{method: http.MethodDelete, path: rolePath(name)}, &answer)
	return answer.Warning, err
}

// HeldRoles are the roles of a user or an API key in the fabric. Rights can also be granted without a role, as an access level (rw, ro
// or none). Unlimited means that the holder was never given roles or access levels in any fabric. Such a user may do everything, and
// such a key has the rights of its user.
type HeldRoles struct {
	Roles     []string `json:"result"`
	Unlimited bool     `json:"unlimited"`
	// Stale means that the holder has lost access to this fabric: a change of its permissions was replicated late, and was meant for
	// a dropped fabric of the same name.
	Stale bool `json:"stale,omitempty"`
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

// SetUserRoles replaces a user's roles in the fabric. From then on the user may do only what
// roles and access levels allow, in all fabrics.
func (c *Client) SetUserRoles(ctx context.Context, user string, roles ...string) (HeldRoles, error) {
	return c.heldRoles(ctx, http.MethodPut, userPath(user), append([]string{}, roles...))
}

// FreeUser removes all roles and access levels of a user, which restores all rights in all fabrics.
func (c *Client) FreeUser(ctx context.Context, user string) (HeldRoles, error) {
	return c.heldRoles(ctx, http.MethodDelete, userPath(user), nil)
}

// SetUserAttributes sets attributes that the conditions of roles read, such as @region. A
// nil value removes an attribute, and omitted ones stay.
func (c *Client) SetUserAttributes(ctx context.Context, user string, attributes map[string]any) error {
	return c.do(ctx, &call{method: http.MethodPut, path: userPath(user) + "/attributes", repeat: repeatSafe, body: attributes}, nil)
}

// SetKeyAttributes does for an API key what SetUserAttributes does for a user.
func (c *Client) SetKeyAttributes(ctx context.Context, id string, attributes map[string]any) error {
	return c.do(ctx, &call{method: http.MethodPut, path: keyPath(id) + "/attributes", repeat: repeatSafe, body: attributes}, nil)
}

// KeyRoles returns an API key's roles in the fabric. An unlimited key has the rights of its user.
func (c *Client) KeyRoles(ctx context.Context, id string) (HeldRoles, error) {
	return c.heldRoles(ctx, http.MethodGet, keyPath(id), nil)
}

// SetKeyRoles replaces an API key's roles in the fabric. They apply instead of its user's rights.
func (c *Client) SetKeyRoles(ctx context.Context, id string, roles ...string) (HeldRoles, error) {
	return c.heldRoles(ctx, http.MethodPut, keyPath(id), append([]string{}, roles...))
}

// FreeKey removes all roles and access levels of an API key, which then has the rights of its user.
func (c *Client) FreeKey(ctx context.Context, id string) (HeldRoles, error) {
	return c.heldRoles(ctx, http.MethodDelete, keyPath(id), nil)
}

// UserLevel returns a user's access level to a collection: rw, ro or none.
func (c *Client) UserLevel(ctx context.Context, user, collection string) (string, error) {
	return c.accessLevel(ctx, userPath(user), collection)
}

// KeyLevel is UserLevel for an API key.
func (c *Client) KeyLevel(ctx context.Context, id, collection string) (string, error) {
	return c.accessLevel(ctx, keyPath(id), collection)
}

func (c *Client) accessLevel(ctx context.Context, holderPath, collection string) (string, error) {
	var answer struct{ Result string }
	path := holderPath + "/database/" + url.PathEscape(c.FabricName()) + schemaPath(collection)
	err := c.do(ctx, &call{method: http.MethodGet, path: path, repeat: repeatSafe}, &answer)
	return answer.Result, err
}

// TicketRequest says what a Ticket, a short-lived bearer token, allows.
type TicketRequest struct {
	Roles      []string       // roles of the fabric; nil means all the caller's rights there
	Attributes map[string]any // read by the conditions of roles, such as user
	Life       time.Duration  // in whole seconds, at most a day; default 15 minutes
}

// Ticket is a bearer token with a subset of its issuer's rights in one fabric.
type Ticket struct {
	Token   string `json:"token"`
	Expires int64  `json:"expires"` // Unix seconds
}

// Ticket issues a ticket for the fabric, for browsers and devices that should not have an API key.
func (c *Client) Ticket(ctx context.Context, r TicketRequest) (Ticket, error) {
	if r.Life < 0 {
		return Ticket{}, fmt.Errorf("the lifetime %s is negative: give one from 1s to 24h", r.Life)
	}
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
