package api

import (
	"context"
	"slices"
)

// Eviction asks to remove locations from the whole installation (the planet).
type Eviction struct {
	Locations []string
	Replace   bool // keep their fabrics for new locations of the same names, and move only the coordination of membership elsewhere
	DryRun    bool // change nothing
}

// EvictedFabric is the effect of an eviction on one fabric.
type EvictedFabric struct {
	Tenant, Fabric string
	Outcome        string // "evicted", "kept", "lost" or "blocked"
	NewAnchor      string // the location that now decides on the fabric's membership; empty if unchanged
	Warning        string // explains "lost" and "blocked"
}

// EvictFromPlanet evicts locations from the fabrics of all tenants.
func (s *Service) EvictFromPlanet(ctx context.Context, c *Call, e Eviction) ([]EvictedFabric, error) {
	if err := c.RequirePlanetAdmin(); err != nil {
		return nil, err
	}
	if c.Tenant != s.access.Home() { // Home is the operator's tenant
		return nil, Fail(Forbidden, "this evicts from the fabrics of all tenants: send the request to the operator's tenant")
	}
	if e.Locations = slices.Compact(slices.Sorted(slices.Values(e.Locations))); len(e.Locations) == 0 {
		return nil, Fail(BadParameter, "locations is empty: name the locations to evict")
	}
	fabrics, err := s.planet.EvictFromPlanet(ctx, e)
	return fabrics, orNil(err)
}
