package client

import (
	"context"
	"net/http"
	"net/url"
)

// FunctionBacklog counts a function's unhandled stream or schedule messages at all
// locations. It returns 0 for a function that does not exist.
func (c *Client) FunctionBacklog(ctx context.Context, name string) (int64, error) {
	var answer struct {
		Result []struct {
			Name    string `json:"name"`
			Figures struct {
				Backlog int64 `json:"backlog"`
			} `json:"figures"`
		} `json:"result"`
	}
	err := c.do(ctx, &call{method: http.MethodGet, path: "/functions", query: url.Values{"figures": {"true"}}, repeat: repeatSafe}, &answer)
	for _, f := range answer.Result {
		if f.Name == name {
			return f.Figures.Backlog, err
		}
	}
	return 0, err
}
