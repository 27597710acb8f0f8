package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
)

// Assignment holds the roles and attributes that a user or an API key gets in the commit
// that creates it. Only the user root may pass one.
type Assignment struct {
	Roles      []string       // in the client's fabric; nil grants all rights, empty grants none
	Attributes map[string]any // read by the conditions of roles
}

// addTo puts the assignment into the body of a request.
func (as Assignment) addTo(body map[string]any) map[string]any {
	if as.Roles != nil {
		body["roles"] = as.Roles
	}
	if len(as.Attributes) > 0 {
		body["attributes"] = as.Attributes
	}
	return body
}

// assignmentAck holds the reply field whose presence shows that the location supports assignments.
type assignmentAck struct {
	Unlimited *bool `json:"unlimited"`
}

// check verifies that the location applied the assignment. A location of an earlier version ignores it and grants all
// rights, so check then removes what was created and returns an error.
func (as Assignment) check(reply assignmentAck, remove func() error) error {
	if reply.Unlimited != nil || as.Roles == nil && len(as.Attributes) == 0 {
		return nil
	}
	const cause = "the location ignored the roles and attributes, because its version is too old"
	if err := remove(); err != nil {
		return fmt.Errorf("%s; remove what it created, which has all rights: %w", cause, err)
	}
	return errors.New(cause + "; what it created was removed: upgrade the location, or set roles in a second step")
}

// CreateKeyWith atomically creates an API key with roles and attributes.
func (c *Client) CreateKeyWith(ctx context.Context, id string, as Assignment) (NewKey, error) {
	var out struct {
		NewKey
		assignmentAck
	}
	if err := c.do(ctx, &call{method: http.MethodPost, path: "/key", body: as.addTo(map[string]any{"keyid": id})}, &out); err != nil {
		return NewKey{}, err
	}
	if err := as.check(out.assignmentAck, func() error { return c.RemoveKey(ctx, id) }); err != nil {
		return NewKey{}, err
	}
	return out.NewKey, nil
}

// CreateUserWith atomically creates a user with roles and attributes.
func (c *Client) CreateUserWith(ctx context.Context, user User, password string, as Assignment) (User, error) {
	body := map[string]any{"user": user.Name, "passwd": password, "active": true}
	for name, v := range map[string]string{"email": user.Email, "displayName": user.DisplayName} {
		if v != "" {
			body[name] = v
		}
	}
	var out struct {
		User
		assignmentAck
	}
	if err := c.do(ctx, &call{method: http.MethodPost, path: "/user", body: as.addTo(body)}, &out); err != nil {
		return User{}, err
	}
	if err := as.check(out.assignmentAck, func() error { return c.RemoveUser(ctx, out.Name) }); err != nil {
		return User{}, err
	}
	return out.User, nil
}
