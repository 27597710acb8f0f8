package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
)

// View is the definition of a search view: its name, type, links or indexes, and tuning options.
type View map[string]any

// ViewNames lists the search views that the caller sees.
func (c *Client) ViewNames(ctx context.Context) (names []string, err error) {
	var answer struct{ Result []struct{ Name string } }
	err = c.do(ctx, &call{method: http.MethodGet, path: "/view", repeat: repeatSafe}, &answer)
	for _, v := range answer.Result {
		names = append(names, v.Name)
	}
	return names, err
}

// HasHiddenViews reports whether a collection is linked by a view that the caller does not see, because it may not read another of its collections.
func (c *Client) HasHiddenViews(ctx context.Context, collection string) (bool, error) {
	var answer struct{ Hidden bool }
	err := c.do(ctx, &call{method: http.MethodGet, path: "/view", query: url.Values{"hiddenFor": {collection}}, repeat: repeatSafe}, &answer)
	return answer.Hidden, err
}

// View reads the definition of a search view.
func (c *Client) View(ctx context.Context, name string) (v View, err error) {
	err = c.do(ctx, &call{method: http.MethodGet, path: "/view/" + url.PathEscape(name) + "/properties", repeat: repeatSafe}, &v)
	for _, member := range []string{"id", "globallyUniqueId", "error", "code"} {
		delete(v, member)
	}
	return v, err
}

// CreateView creates a search view, and waits until its indexes are built.
func (c *Client) CreateView(ctx context.Context, v View) error {
	return c.do(ctx, &call{method: http.MethodPost, path: "/view", body: v}, nil)
}

// UpdateView changes the properties and links that the patch names.
func (c *Client) UpdateView(ctx context.Context, name string, patch View) error {
	return c.do(ctx, &call{method: http.MethodPatch, path: "/view/" + url.PathEscape(name) + "/properties", body: patch, repeat: repeatSafe}, nil)
}

// Analyzer is the definition of an analyzer.
type Analyzer struct {
	Name       string          `json:"name"`
	Type       string          `json:"type"`
	Properties json.RawMessage `json:"properties,omitempty"`
	Features   []string        `json:"features,omitempty"`
}

// Analyzer reads a built-in or custom analyzer.
func (c *Client) Analyzer(ctx context.Context, name string) (a Analyzer, err error) {
	err = c.do(ctx, &call{method: http.MethodGet, path: "/analyzer/" + url.PathEscape(name), repeat: repeatSafe}, &a)
	return a, err
}

// CreateAnalyzer creates an analyzer, unless an equal one exists.
func (c *Client) CreateAnalyzer(ctx context.Context, a Analyzer) error {
	return c.do(ctx, &call{method: http.MethodPost, path: "/analyzer", body: a, repeat: repeatSafe}, nil)
}
