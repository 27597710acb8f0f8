package client

import (
	"context"
	"net/http"
	"net/url"
)

// FunctionBacklog counts the messages of its stream or schedule that a function has not handled, at all locations. It is 0 for a function that does not exist.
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
