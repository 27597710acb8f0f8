package api

import (
	"cmp"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
)

// CachedRoute is the Elsewhere of a read, kept for the caller's next reads of that collection. It is safe for concurrent use.
type CachedRoute struct {
	to           *Elsewhere
	tenant, user string
	// basis has the system fabric and the parent, whose rights and definitions have chosen a region. It is empty for a machine.
	basis []fabricVersion
}

type fabricVersion struct {
	fabric *fabric.Fabric
	seen   clock.Vector
}

// CacheRoute follows the Try of a read. keyRegion is the region that the keys of later reads begin with, or empty for any key.
// It returns nil if they may belong in another place.
func (r *Request) CacheRoute(to *Elsewhere, keyRegion string) *CachedRoute {
	if keyRegion == "" && to.NoReplica {
		return &CachedRoute{to: to}
	}
	if to.outsider == nil || to.Member.Region != keyRegion || to.audit != nil {
		return nil
	}
	system, systemErr := r.service.planet.Fabric(r.service.access.Home(), SystemFabric)
	parent, parentErr := r.service.planet.Fabric(to.Member.Tenant, to.Member.Fabric)
	if cmp.Or(systemErr, parentErr) != nil {
		return nil
	}
	// A commit during Try goes unnoticed here. The member catches up with it before it checks a request.
	return &CachedRoute{to, r.Call.Tenant, r.Call.Identity.User, []fabricVersion{{system, system.Seen()}, {parent, parent.Seen()}}}
}

// Follow takes the place of Try, or returns nil if the route is outdated. Requests share the result, so none may change it.
func (c *CachedRoute) Follow(r *Request) *Elsewhere {
	for _, v := range c.basis {
		if !v.fabric.Seen().Equal(v.seen) {
			return nil
		}
	}
	// Logs name the caller, and omit what must stay in the region.
	r.Call.Tenant, r.Call.Identity.User, r.scope.region = c.tenant, c.user, c.to.Member.Region
	return c.to
}
