package api

import (
	"context"
	"log/slog"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api/metering"
	"github.com/selvedge-db/selvedge/compute/queryworker"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/rows"
)

// limitsByPlan returns the quotas of a tenant's plan (service tier), or nil without a plan. It ignores quotas unknown to this release.
func limitsByPlan(plans access.Plans, tenant string, log *slog.Logger) *TenantLimits {
	plan, hasPlan, err := plans.Of(tenant)
	if err != nil && log != nil {
		log.Warn("the plan of a tenant cannot be read: using the limits for tenants without a plan", "tenant", tenant, "error", err)
	}
	if !hasPlan {
		return nil
	}
	out := new(TenantLimits)
	for _, l := range metering.All() {
		*l.Of(out) = plan.Limits[l.Name] // Of points to this limit's field in out
	}
	return out
}

// limitUsage returns a tenant's current use of each limit. s.planet is the catalog of fabrics.
func limitUsage(s *Service, tenant string) []LimitUsage {
	spent, limit := s.tenants.LimitUsageOf(tenant), s.tenants.LimitsOf(tenant)
	if spent.StoredBytes == 0 { // it has not been measured since this process started
		spent.StoredBytes = s.Sets.storedBytes(tenant)
	}
	used := TenantLimits{StoredBytes: spent.StoredBytes, RequestsPerMinute: spent.Requests, ProcessorPerMinute: spent.ProcessorMs, Streams: spent.Streams,
		EgressPerDay: spent.Egress, Fabrics: fabricsOf(s.planet, tenant), Collections: maxCollectionCount(s, tenant)}
	var out []LimitUsage
	for _, l := range metering.All() {
		out = append(out, LimitUsage{l.Name, l.Unit, *l.Of(&used), *l.Of(&limit)})
	}
	return out
}

// fabricsOf counts a tenant's fabrics besides _system. Each region (geo-partition) counts too, since it is stored as a separate fabric.
func fabricsOf(fabrics Fabrics, tenant string) (n int64) {
	for _, f := range fabrics.ListFabrics(tenant) {
		n += int64(len(f.Regions))
		if f.Name != SystemFabric {
			n++
		}
	}
	return n
}

// maxCollectionCount counts the collections of the tenant's fabric that has the most.
func maxCollectionCount(s *Service, tenant string) (largest int64) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	for _, listed := range s.planet.ListFabrics(tenant) {
		if o, err := s.Outline(ctx, tenant, listed.Name, ""); err == nil { // it may be dropped by now, or its replica set may be down
			largest = max(largest, o.Counted)
		}
	}
	return largest
}

// collectionsOf counts the collections of a fabric, without system collections.
func collectionsOf(f *fabric.Fabric) (n int64) {
	v := f.View()
	defer shut(v)
	for _, c := range v.Collections() {
		_, events := rows.PublisherOf(c.Name) // true for the change stream of a collection
		if !reserved.Hidden(c.Name) && !events && c.Name != GraphsCollection && c.Name != queryworker.Collection {
			n++
		}
	}
	return n
}

// checkCountLimit refuses a creation if the tenant has reached the named limit, such as "collections". The installation's administrator is exempt.
func checkCountLimit(s *Service, c *Call, name string, count func() int64) error {
	if c.Identity.Admin() {
		return nil
	}
	limits := s.tenants.LimitsOf(c.Tenant)
	for _, l := range metering.All() {
		if limit := *l.Of(&limits); l.Name == name && limit > 0 {
			if n := count(); n >= limit {
				return limitError(c, &metering.LimitError{Limit: name, Used: n, Max: limit, Unit: l.Unit})
			}
		}
	}
	return nil
}
