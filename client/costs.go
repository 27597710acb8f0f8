package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
)

// Cost is the current cost of enforcing one declared constraint (a "promise", such as a unique key) when the client's location writes a document.
type Cost struct {
	Promise string `json:"promise"` // as in strong or unique(email), or the path of a bounded counter
	// Cost describes the cost in words: "local", "home fra: 88 ms away" or "local while rights last: 340 left here".
	// The home is the location that must approve the write. Rights are this location's escrow share of a bounded counter; see Down and Up.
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
