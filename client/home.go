package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
)

// Home returns the location that owns a document. In a strongly consistent collection, only one location at a time, the
// document's home, may write it. The result is empty if every location may write the document.
func (c *Client) Home(ctx context.Context, collection, key string) (string, error) {
	var out struct{ Home string }
	err := c.do(ctx, &call{method: http.MethodGet, path: homePath(collection, key), repeat: repeatSafe}, &out)
	return out.Home, err
}

// MoveHome transfers the ownership of a document in a strongly consistent collection to a location.
func (c *Client) MoveHome(ctx context.Context, collection, key, location string) error {
	body, err := json.Marshal(map[string]string{"location": location})
	if err != nil {
		return err
	}
	return c.do(ctx, &call{method: http.MethodPut, path: homePath(collection, key), body: body, repeat: repeatSafe}, nil)
}

func homePath(collection, key string) string {
	return "/home/" + url.PathEscape(collection) + "/" + url.PathEscape(key)
}
