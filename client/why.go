package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
)

// Why is the provenance of a document.
type Why struct {
	ID      string        `json:"_id"`
	Rev     string        `json:"_rev"` // empty when the document is not there
	Writes  []SourceWrite `json:"writes"`
	Settled [][]string    `json:"settled"` // fields whose writes are older than the retained history, so their source is unknown
	Lost    []LostWrite   `json:"lost"`
}

// SourceWrite is a write that produced fields of the current document.
type SourceWrite struct {
	Stamp    string     `json:"stamp"` // the hybrid logical timestamp of the write
	At       string     `json:"at"`
	Location string     `json:"location"`
	Paths    [][]string `json:"paths"` // an empty path stands for the whole document
}

// LostWrite is a write that lost to a concurrent one. Pass its Restore field to Client.Restore at the same location to write it again.
type LostWrite struct {
	Conflict
	Restore string `json:"restore"`
}

// Why returns the writes that produced a document, and those that lost.
func (c *Client) Why(ctx context.Context, collection, key string) (Why, error) {
	var out Why
	err := c.do(ctx, &call{method: http.MethodGet, path: whyPath(collection, key), repeat: repeatSafe}, &out)
	return out, err
}

// Restore writes a lost value again: a field, or the whole document.
func (c *Client) Restore(ctx context.Context, collection, key, restore string) (Meta, error) {
	body, err := json.Marshal(map[string]string{"restore": restore})
	if err != nil {
		return Meta{}, err
	}
	return c.write(ctx, &call{method: http.MethodPost, path: whyPath(collection, key), body: body})
}

func whyPath(collection, key string) string {
	return "/why/" + url.PathEscape(collection) + "/" + url.PathEscape(key)
}
