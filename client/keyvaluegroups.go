package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
)

// GroupID names a group of the entries of a key-value collection.
type GroupID string

// UnmarshalJSON implements json.Unmarshaler. As on the server, a value that is not a string counts as its JSON text.
func (g *GroupID) UnmarshalJSON(text []byte) error {
	if json.Unmarshal(text, (*string)(g)) != nil {
		*g = GroupID(text)
	}
	return nil
}

// KVGroups lists the groups in order, from offset on, at most limit.
func (c *Client) KVGroups(ctx context.Context, collection string, offset, limit int) ([]GroupID, error) {
	var answer struct{ Result []GroupID }
	err := c.do(ctx, &call{method: http.MethodGet, path: kvPath(collection) + "/groups", query: page(offset, limit), repeat: repeatSafe}, &answer)
	return answer.Result, err
}

// KVGroup is the entries of a key-value collection that have the same GroupID.
type KVGroup struct {
	client *Client
	path   string
	id     GroupID
}

// KVGroup addresses a group. It sends no request.
func (c *Client) KVGroup(collection string, id GroupID) KVGroup {
	return KVGroup{c, kvPath(collection), id}
}

func (g KVGroup) do(ctx context.Context, r *call, answer any) error {
	if g.id == "" {
		return errors.New("the name of the group is empty")
	}
	r.query.Set("groupID", string(g.id))
	return g.client.do(ctx, r, answer)
}

// Count returns the number of entries.
func (g KVGroup) Count(ctx context.Context) (int64, error) {
	var answer struct{ Count int64 }
	err := g.do(ctx, &call{method: http.MethodGet, path: g.path + "/count", query: url.Values{}, repeat: repeatSafe}, &answer)
	return answer.Count, err
}

// Keys lists the keys in order, from offset on, at most limit.
func (g KVGroup) Keys(ctx context.Context, offset, limit int) ([]string, error) {
	var answer struct{ Result []string }
	err := g.do(ctx, &call{method: http.MethodGet, path: g.path + "/keys", query: page(offset, limit), repeat: repeatSafe}, &answer)
	return answer.Result, err
}

// Values is like Keys, but returns the entries.
func (g KVGroup) Values(ctx context.Context, offset, limit int) ([]Pair, error) {
	var answer struct{ Result []Pair }
	err := g.do(ctx, &call{method: http.MethodPost, path: g.path + "/values", query: page(offset, limit), body: map[string]any{}, repeat: repeatRead}, &answer)
	return answer.Result, err
}

// Rename moves the entries into another group.
func (g KVGroup) Rename(ctx context.Context, to GroupID) error {
	return g.client.do(ctx, &call{method: http.MethodPut, path: g.path + "/groupID", body: map[string]GroupID{"oldGroupID": g.id, "newGroupID": to}}, nil)
}

// Truncate removes the entries.
func (g KVGroup) Truncate(ctx context.Context) error {
	_, err := g.TruncateWith(ctx, TruncateOptions{})
	return err
}

// TruncateWith is Truncate with options. It returns a warning if readers could see only a part of the entries.
func (g KVGroup) TruncateWith(ctx context.Context, o TruncateOptions) (warnings []string, err error) {
	// A server without groups refuses this method. It would take PUT /truncate?groupID as a request for all entries.
	return o.send(ctx, g.do, g.path, call{method: http.MethodDelete, path: g.path + "/groups", query: url.Values{}})
}
