package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
)

// Seal is the state of a field that only increases until it is sealed.
type Seal struct {
	Field string `json:"field"`
	// Sealed is the time of the seal, or empty. Earlier writes at any location still count.
	Sealed string `json:"sealed"`
	// Final means that every location has this value and it will not change.
	Final bool            `json:"final"`
	Value json.RawMessage `json:"value"`
}

// Seal freezes a field of a document that Invariants.Increasing declares. field may be empty if the collection declares only one.
// With wait it returns when the result is final.
func (c *Client) Seal(ctx context.Context, collection, key, field string, wait bool) (Seal, error) {
	var out Seal
	err := c.do(ctx, &call{method: http.MethodPut, path: documentPath(collection, key) + "/seal", query: sealQuery("", wait),
		body: map[string]string{"field": field}, repeat: repeatSafe}, &out)
	return out, err
}

// Sealing returns the state of an increasing field. With wait it returns when the result of
// a sealed field is final.
func (c *Client) Sealing(ctx context.Context, collection, key, field string, wait bool) (Seal, error) {
	var out Seal
	err := c.do(ctx, &call{method: http.MethodGet, path: documentPath(collection, key) + "/seal", query: sealQuery(field, wait), repeat: repeatSafe}, &out)
	return out, err
}

func sealQuery(field string, wait bool) url.Values {
	q := url.Values{}
	if field != "" {
		q.Set("field", field)
	}
	if wait {
		q.Set("wait", "true")
	}
	return q
}
