package api

import (
	"cmp"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/region"
)

// A fabric and its regions may be in different replica sets of a location. Each set that serves a region has a passive copy of the
// parent, but no set can read the regions of another.

// otherSet is machineroute.Table.OtherSet for a region of the call's fabric, or for the parent if the name is empty.
func (s *Scopes) otherSet(c *Call, name string) string {
	return s.service.Routes.OtherSet(machineroute.Fabric{Tenant: c.Tenant, Name: s.ref(c, name).FabricName()})
}

// openPassiveParent opens this set's passive copy of the parent if the request needs only definitions from it. Otherwise the request
// belongs to the parent's set, which also reports its errors.
func (s scopeRouter) openPassiveParent() bool {
	r := s.request
	c, class := r.Call, r.Operation.Class
	if !r.scope.split || r.Transaction != "" || class != operation.Reads && class != operation.Writes || s.otherSet(c, "") == "" {
		return false
	}
	// The parent's set counts the split requests of an end user with limits.
	if s.service.openFabric(r.context(), c, r.Envelope) == nil && s.splitsAlikeInAllSets() && !s.service.SubjectLimits.hasLimits(r.context(), c) {
		return true
	}
	c.Fabric = nil
	return false
}

// explainLostParent replaces the error of a long request whose passive copy has left with this set's last shard.
func (s scopeRouter) explainLostParent(err error) error {
	if c := s.request.Call; s.request.scope.split && hasCode(err, FabricNotFound) && s.otherSet(c, "") != "" {
		return Fail(ShuttingDown, "fabric %s has left this replica set during the request", quote(c.FabricName))
	}
	return err
}

// splitsAlikeInAllSets reports whether each set would make the same parts of the request. That excludes named regions, because a set
// that is cut off may not know all of them.
func (s scopeRouter) splitsAlikeInAllSets() bool {
	r := s.request
	rows := s.Placed(r.Call, r.Target.Collection)
	if rows == nil || rows.Placement.ShardBy == "" || len(rows.Placement.Concurrent) > 0 {
		return false
	}
	p, local := rows.Placement, 0
	if r.Operation.FreesStorage && r.Envelope.Idempotency != "" && p.ShardBy != region.KeyField {
		return false // a repeat cannot search for removed rows, so it needs the foundRegions of the first attempt
	}
	for i := range rows.resolver.Regions {
		if info := &rows.resolver.Regions[i]; info.Member && p.Includes(info.Name) {
			local++
		}
	}
	return local == p.Shards
}

// checkNoSetOmitted fails a request that has left out a region in another set. A location of one set would have covered it.
func (s *Scopes) checkNoSetOmitted(c *Call) error {
	if c.Omitted == nil {
		return nil
	}
	regions, err := s.list(c.Tenant, c.FabricName)
	i := slices.IndexFunc(regions, func(info regional.Info) bool {
		return info.Member && slices.Contains(c.Omitted.Unreachable, info.Name) && s.otherSet(c, info.Name) != ""
	})
	if i < 0 {
		return err
	}
	name := regions[i].Name
	return locationroute.RegionError(name, "set %s, which serves region %q, does not answer", s.otherSet(c, name), name)
}

// spanAllSets is span for the change of a subscription. A silent set may have a part of a stream such as one of dead letters.
func (s Streams) spanAllSets(ctx context.Context, c *Call, name string) (*streamSpan, error) {
	span, err := s.span(ctx, c, name)
	return span, cmp.Or(err, s.service.Scopes.checkNoSetOmitted(c))
}

// InOtherSet reports whether another replica set of this location serves a region of the call's fabric.
func (s *Scopes) InOtherSet(c *Call, name string) bool {
	info, err := s.Find(c, name)
	return err == nil && info.Member && s.otherSet(c, name) != ""
}
