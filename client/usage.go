package client

import (
	"context"
	"net/http"
	"net/url"
)

// Usage is what a tenant used at the location of the client in a span of time.
type Usage struct {
	Tenant   string             `json:"tenant"`
	Location string             `json:"location"`
	Span     string             `json:"span"`
	Total    map[string]float64 `json:"total"` // by metric: calls, reads, writes, queries, streams, processorMs, bytesIn, bytesOut, openStreams, storedBytes
}

// Usage returns a tenant's usage in the last "hour", "day" or "month". An empty name means the client's tenant. Only the
// operator of the installation may name another.
func (c *Client) Usage(ctx context.Context, tenant, span string) (Usage, error) {
	var out Usage
	query := url.Values{"span": {span}}
	if tenant != "" {
		query.Set("tenant", tenant)
	}
	err := c.do(ctx, &call{method: http.MethodGet, path: "/usage?" + query.Encode(), repeat: repeatSafe}, &out)
	return out, err
}
