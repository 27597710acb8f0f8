package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
)

// Home returns the only location that may write a document of a strong (single-writer) collection.
// It is empty if every location may write the document.
func (c *Client) Home(ctx context.Context, collection, key string) (string, error) {
	var out struct{ Home string }
	err := c.do(ctx, &call{method: http.MethodGet, path: homePath(collection, key), repeat: repeatSafe}, &out)
	return out.Home, err
}

// MoveHome makes a location the home of a strong document.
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
