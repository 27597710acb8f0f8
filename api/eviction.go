package api

import (
	"context"
	"slices"
)

// Eviction asks to remove locations without their cooperation, say after a fire, from the whole installation (the planet).
type Eviction struct {
	Locations []string
	Replace   bool   // new locations with the same names will replace them, and copy the same fabrics
	DryRun    bool   // change nothing
	Set       string // with Replace and one location: only this replica set is lost
}

// EvictedFabric is the effect of an eviction on one fabric.
type EvictedFabric struct {
	Tenant, Fabric string
	Outcome        string // "evicted", "kept" (for the replacements), "lost" (no other complete copy) or "blocked" (left unchanged)
	NewAnchor      string // the location that takes over committing the fabric's joins and evictions; empty if unchanged
	Warning        string // explains "lost" and "blocked"
}

// EvictFromPlanet evicts locations from the fabrics of all tenants.
func (s *Service) EvictFromPlanet(ctx context.Context, c *Call, e Eviction) ([]EvictedFabric, error) {
	if err := c.RequirePlanetAdmin(); err != nil {
		return nil, err
	}
	if c.Tenant != s.access.Home() { // Home is the tenant that operates the installation
		return nil, Fail(Forbidden, "this evicts from the fabrics of all tenants: send the request to the operator's tenant")
	}
	if e.Locations = slices.Compact(slices.Sorted(slices.Values(e.Locations))); len(e.Locations) == 0 {
		return nil, Fail(BadParameter, "locations is empty: name the locations to evict")
	}
	if e.Set != "" && (!e.Replace || len(e.Locations) > 1) {
		return nil, Fail(BadParameter, "set names the lost replica set of one location: give one location, and replace")
	}
	fabrics, err := s.planet.EvictFromPlanet(ctx, e)
	return fabrics, orNil(err)
}
