package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
)

// User is a user of the tenant.
type User struct {
	Name        string          `json:"user"`
	Tenant      string          `json:"tenant"`
	Email       string          `json:"email"`
	DisplayName string          `json:"displayName"`
	Active      bool            `json:"active"`
	Extra       json.RawMessage `json:"extra,omitempty"`
	// Suspended means that the user is inactive because it has received a write for a removed user or tenant of the same name.
	// A UserChange with both Active and Password ends that.
	Suspended bool `json:"suspended,omitempty"`
	// Warnings is set only by ChangeUser.
	Warnings []string `json:"warnings,omitempty"`
}

// UserChange sets the fields that are not nil.
type UserChange struct {
	Email       *string `json:"email,omitempty"`
	DisplayName *string `json:"displayName,omitempty"`
	Password    *string `json:"passwd,omitempty"`
	Active      *bool   `json:"active,omitempty"`
}

// Key is an API key of the tenant, without its secret, which nobody has any more.
type Key struct {
	ID     string `json:"keyid"`
	User   string `json:"user"`
	Tenant string `json:"tenant"`
	Active bool   `json:"active"`
}

// NewKey is a key that was just made, with the one copy of its secret.
type NewKey struct {
	ID     string `json:"keyid"`
	User   string `json:"user"`
	Tenant string `json:"tenant"`
	// Key is what Config.APIKey takes: TENANT.KEYID.SECRET.
	Key string `json:"key"`
}

func userPath(name string) string { return "/user/" + url.PathEscape(name) }

// Users lists the users of the tenant. It is for the user root.
func (c *Client) Users(ctx context.Context) ([]User, error) {
	var answer struct {
		Result []User `json:"result"`
	}
	err := c.do(ctx, &call{method: http.MethodGet, path: "/user", repeat: repeatSafe}, &answer)
	return answer.Result, err
}

// CreateUser makes a user of the tenant with all rights; see CreateUserWith. The address and the name for people may be empty.
func (c *Client) CreateUser(ctx context.Context, user User, password string) (User, error) {
	return c.CreateUserWith(ctx, user, password, Assignment{})
}

// SetPassword gives a user another password, which ends the tokens of the old one.
func (c *Client) SetPassword(ctx context.Context, user, password string) error {
	return c.do(ctx, &call{method: http.MethodPatch, path: userPath(user), repeat: repeatSafe,
		body: map[string]string{"passwd": password}}, nil)
}

// ChangeUser changes a user in one request. While it is not active its password, tokens and API keys are refused.
func (c *Client) ChangeUser(ctx context.Context, name string, change UserChange) (User, error) {
	var out User
	err := c.do(ctx, &call{method: http.MethodPatch, path: userPath(name), body: change, repeat: repeatSafe}, &out)
	return out, err
}

// RemoveUser removes a user.
func (c *Client) RemoveUser(ctx context.Context, name string) error {
	return c.do(ctx, &call{method: http.MethodDelete, path: userPath(name)}, nil)
}

// Keys lists the API keys of the tenant.
func (c *Client) Keys(ctx context.Context) ([]Key, error) {
	var answer struct {
		Result []Key `json:"result"`
	}
	err := c.do(ctx, &call{method: http.MethodGet, path: "/key", repeat: repeatSafe}, &answer)
	return answer.Result, err
}

// CreateKey makes an API key of the user that this client calls as, with that user's rights; see CreateKeyWith. Its secret
// is told this once.
func (c *Client) CreateKey(ctx context.Context, id string) (NewKey, error) {
	return c.CreateKeyWith(ctx, id, Assignment{})
}

// RemoveKey removes an API key: calls with it are refused from then on.
func (c *Client) RemoveKey(ctx context.Context, id string) error {
	return c.do(ctx, &call{method: http.MethodDelete, path: keyPath(id)}, nil)
}
