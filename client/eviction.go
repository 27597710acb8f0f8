package client

import (
	"context"
	"net/http"
)

// Eviction asks to remove locations from the cluster without their cooperation, for example after the loss of a data centre.
type Eviction struct {
	Locations []string `json:"locations"`
	// Replace declares that the locations have stopped for good. New locations of the same names take their places in their fabrics.
	// Each fabric has one location, its anchor, that decides which locations join and leave. If the anchor is replaced, another takes the role.
	Replace bool `json:"replace,omitempty"`
	// DryRun gives the same answer and changes nothing.
	DryRun bool `json:"dryRun,omitempty"`
	// Set limits the replacement of one location to the fabrics, regions and shards of one of its replica sets.
	Set string `json:"set,omitempty"`
}

// EvictedFabric is the effect of an eviction on one fabric.
type EvictedFabric struct {
	Tenant string `json:"tenant"`
	Fabric string `json:"fabric"`
	// Outcome is "evicted", "kept" (for the replacement), "lost" (no other location has the fabric) or "blocked" (repeat the eviction later).
	Outcome   string `json:"outcome"`
	NewAnchor string `json:"newAnchor,omitempty"`
	Warning   string `json:"warning,omitempty"` // explains "lost" and "blocked"
}

// EvictFromPlanet evicts locations from the whole cluster (the planet), that is, from the fabrics of all tenants.
// Repeating it continues an interrupted eviction.
func (c *Client) EvictFromPlanet(ctx context.Context, e Eviction) ([]EvictedFabric, error) {
	var answer struct {
		Result []EvictedFabric `json:"result"`
	}
	err := c.InFabric(SystemFabric).do(ctx, &call{method: http.MethodPost, path: "/mesh/evictions", body: e}, &answer)
	return answer.Result, err
}
