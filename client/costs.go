package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
)

// Cost says whether one constraint makes a write at the client's location wait for another location. For example, a unique key may
// need a round trip to the location that decides on the value. A bounded counter, such as a stock that must not fall below zero,
// needs none while the change fits into this location's escrow share.
type Cost struct {
	// Promise names the constraint, as in "unique(email)", "strong" (one location at a time writes the document) or a bounded counter's path.
	Promise string `json:"promise"`
	// Cost describes the cost in words: "local", "home fra: 88 ms away" or "local while rights last: 340 left here".
	// "home" is the location that must approve the write, and "rights" are the escrow share.
	Cost         string  `json:"cost"`
	Collection   string  `json:"collection,omitempty"` // set in the costs of a query
	Location     string  `json:"location,omitempty"`   // the location that has to be asked
	Milliseconds float64 `json:"milliseconds,omitempty"`
	// Down and Up are the amounts that the location may subtract from and add to a bounded
	// counter without coordination.
	Down json.Number `json:"down,omitempty"`
	Up   json.Number `json:"up,omitempty"`
}

// Costs returns the current cost of writing a document, for each constraint. The list is empty for a collection without
// constraints, whose writes need no other location.
func (c *Client) Costs(ctx context.Context, collection, key string) ([]Cost, error) {
	var answer struct {
		Result []Cost `json:"result"`
	}
	path := "/cost/" + url.PathEscape(collection) + "/" + url.PathEscape(key)
	err := c.do(ctx, &call{method: http.MethodGet, path: path, repeat: repeatSafe}, &answer)
	return answer.Result, err
}
