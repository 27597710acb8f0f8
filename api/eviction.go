package api

import (
	"context"
	"slices"
)

// Eviction asks to remove locations from the whole installation (the planet).
type Eviction struct {
	Locations []string
	Replace   bool // move their anchor role (see EvictedFabric.NewAnchor) elsewhere, and keep their fabrics for new locations of the same names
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
	if c.Tenant != s.access.Home() {
		return nil, Fail(Forbidden, "this evicts from the fabrics of all tenants: ask in the planet's own tenant")
	}
	if e.Locations = slices.Compact(slices.Sorted(slices.Values(e.Locations))); len(e.Locations) == 0 {
		return nil, Fail(BadParameter, "locations is empty: name the locations to evict")
	}
	fabrics, err := s.planet.EvictFromPlanet(ctx, e)
	return fabrics, orNil(err)
}
