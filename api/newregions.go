package api

import (
	"context"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/session"
	"github.com/selvedge-db/selvedge/clock"
)

// NewRegions is implemented by a regional.Directory whose regions take time to reach other locations.
type NewRegions interface {
	// Creation returns a commit of the system fabric that lists the region, or nil if every location has that.
	Creation(regional.Ref) clock.Vector
	// AwaitCreations waits until the directory has such commits.
	AwaitCreations(context.Context, clock.Vector) error
	// AwaitJoins gives the members of a region that was just created a moment to copy it.
	AwaitJoins(context.Context, regional.Ref)
}

// withCreation adds the creation of a region to a session. A location that has not heard of the region would otherwise take the
// session's writes there for those of another fabric, and answer without them.
func (s *Scopes) withCreation(c *Call, others session.Others, name string) session.Others {
	if directory, ok := s.service.Regions.(NewRegions); ok {
		if creation := directory.Creation(s.ref(c, name)); creation != nil {
			return others.With(session.CreationsToken(c.Tenant, parentName(c.FabricName), creation), c.Tenant, c.FabricName)
		}
	}
	return others
}

// awaitCreations waits until this location knows all regions that a session has used.
func (s *Scopes) awaitCreations(ctx context.Context, c *Call, others session.Others) error {
	if creations := others.Creations(c.Tenant, parentName(c.FabricName)); len(creations) > 0 {
		if directory, ok := s.service.Regions.(NewRegions); ok {
			return orNil(directory.AwaitCreations(ctx, creations))
		}
	}
	return nil
}
