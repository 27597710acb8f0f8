package client

import (
	"context"
	"net/http"
	"net/url"
)

// Placing is the outcome of PlaceRows.
type Placing struct {
	Placed  int64    `json:"placed"`
	Left    int64    `json:"left"`
	Reasons []string `json:"reasons"` // why the first rows are left, each with its key
}

// PlaceRows moves the documents of a placed collection that a concurrent creation without a placement has left outside its regions.
// Those that name no region go to the fallback, unless that is empty.
func (c *Client) PlaceRows(ctx context.Context, collection, fallback string) (Placing, error) {
	var answer struct{ Result Placing }
	k := &call{method: http.MethodPost, path: "/collection/" + url.PathEscape(collection) + "/unplaced", query: url.Values{"in": {fallback}}, repeat: repeatSafe}
	err := c.InRegion("").do(ctx, k, &answer)
	return answer.Result, err
}
