package api

import (
	"context"
	"slices"
)

// Voter is one of the locations that let the anchors of fabrics fail over.
type Voter struct {
	Name  string
	State string // MemberUp, MemberAway or MemberEvicted
}

// Voters lists the voters of the planet as this location hears them.
func (s *Service) Voters() ([]Voter, error) {
	if s.failovers == nil {
		return nil, nil
	}
	voters, err := s.failovers.Voters()
	return voters, orNil(err)
}

// SetVoters names three or five voters, or none.
func (s *Service) SetVoters(ctx context.Context, c *Call, names []string) error {
	if err := c.RequirePlanetAdmin(); err != nil {
		return err
	}
	switch distinct := len(slices.Compact(slices.Sorted(slices.Values(names)))); {
	case distinct != len(names) || distinct != 0 && distinct != 3 && distinct != 5:
		return Fail(BadParameter, "locations has %d names, %d of them different: want three or five different locations, or none", len(names), distinct)
	case s.failovers == nil:
		return Fail(NotAvailable, "this service has no failover")
	}
	return orNil(s.failovers.SetVoters(ctx, names))
}
