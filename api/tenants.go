package api

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api/audit"
	"github.com/selvedge-db/selvedge/api/lease"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/metering"
	"github.com/selvedge-db/selvedge/api/site"
	"github.com/selvedge-db/selvedge/compute/livequery"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/files"
	"github.com/selvedge-db/selvedge/fabric/reserved"
)

// writeCPUEstimate estimates the processor time that a write uses while its request waits for the disk.
const writeCPUEstimate = 40 * time.Microsecond

// newMeter returns the meter that counts what each tenant (customer account) uses here, and enforces the limits of its service plan.
func newMeter(s *Service, cfg *Config) *metering.Meter {
	clock, cores := cfg.Env.Clock, cfg.Cores
	if cores <= 0 {
		cores = min(runtime.GOMAXPROCS(0), runtime.NumCPU())
	}
	plans := func() access.Plans { return access.PlansOf(s.access) } // Attach may set s.access later
	return metering.New(metering.Config{PlanVersion: func() uint64 { return plans().Version() },
		Plan: func(tenant string) *TenantLimits { return limitsByPlan(plans(), tenant, cfg.Log) },
		OnAssumedShare: func(tenant string) {
			if cfg.Log != nil {
				cfg.Log.Warn("a tenant may exceed stored-bytes until all replica sets answer, because the usage of a silent set is unknown", "tenant", tenant)
			}
		},
		Cores: cores, Now: clock.Monotonic, Timer: clock.Timer, UnixMs: clock.WallMs, Limits: cfg.TenantLimits})
}

// TenantLimits are what a tenant may use at this location.
type TenantLimits = metering.Limits

// CheckEgress fails if the tenant of a long-lived request has reached its egress limit.
func CheckEgress(c *Call) error { return limitError(c, c.work.CheckEgress()) }

// CheckStorage fails if the tenant of the call has reached its storage limit.
func (c *Call) CheckStorage() error { return limitError(c, c.work.CheckStorage()) }

// CheckGrowth fails if a tenant's background work may not store more data.
func (s *Service) CheckGrowth(tenant string) error {
	return limitError(&Call{Tenant: tenant}, s.tenants.CheckGrowth(tenant))
}

// maxMeasurementAge is how old the estimate of a tenant's stored bytes can be.
const maxMeasurementAge = 10 * time.Second

// limitError translates a *metering.LimitError into an API error with a retry delay.
func limitError(c *Call, err error) error {
	e, ok := errors.AsType[*metering.LimitError](err)
	if !ok {
		return orNil(err)
	}
	out := Fail(TenantLimit, "%s of tenant %s: %d of %d %s are used", e.Limit, quote(c.Tenant), e.Used, e.Max, e.Unit)
	if e.Limit == string(errcode.ReasonStoredBytes) {
		out.Reason = errcode.ReasonStoredBytes
	}
	wait := e.RetryAfter
	if wait == 0 {
		wait = maxMeasurementAge
	}
	out.RetryAfter = int((wait + time.Second - 1) / time.Second)
	return out.WithCause(e)
}

// RateLimitDelay returns the time until the rate limit that caused an error resets. It is 0 for other errors.
func RateLimitDelay(err error) time.Duration {
	var e *metering.LimitError
	if !errors.As(err, &e) {
		return 0
	}
	return e.RetryAfter
}

// MeasureTenants updates the stored bytes of tenants that wrote, and forgets tenants that have been idle for a day.
func (s *Service) MeasureTenants() {
	if !s.Routes.InFirstSet() { // the first set sends the results
		return
	}
	if s.Sets.Several() && s.FlushFollowers != nil {
		s.FlushFollowers() // an upload that is measured first and reported later would count twice
	}
	var measured []string
	s.tenants.MeasureStorage(func(tenant string) int64 {
		measured = append(measured, tenant)
		return s.Sets.storedBytes(tenant)
	})
	for _, tenant := range measured {
		s.tenants.DivideRoom(tenant, otherSets{&s.Sets})
	}
	s.tenants.EvictIdle(24 * time.Hour)
}

// estimateStoredBytes estimates what a tenant stores in this replica set: its documents as JSON, their files, its static websites and its stream-processing state.
func estimateStoredBytes(s *Service, tenant string) (total int64) {
	for _, name := range withRegions(s.planet.ListFabrics(tenant)) {
		if s.Routes.OtherSet(machineroute.Fabric{Tenant: tenant, Name: name}) != "" {
			continue // passive copies are free
		}
		f, err := s.planet.Fabric(tenant, name)
		if err != nil {
			continue // it was dropped after the listing, or is a geo-partition (region) that only other locations store
		}
		v := f.View()
		for _, c := range v.Collections() {
			if !reserved.Hidden(c.Name) { // tenants are not charged for system collections
				total += estimateSize(v, c.Name)
			}
		}
		total += site.StoredBytes(v) + files.StoredBytes(v)
		stateBytes, _ := f.Streams().Tables().TotalBytes(v) // as with collections, what cannot be read is not charged
		liveQueryBytes, _ := livequery.StateBytes(f.Streams().Tables(), v)
		total += max(0, stateBytes-liveQueryBytes) // live queries are free, or a reader could use up the writers' storage quota
		shut(v)
	}
	return total
}

// estimateSize estimates the size of a collection by sampling its first and last documents.
func estimateSize(v *fabric.View, collection string) int64 {
	const maxDocuments, maxBytes = 32, 1 << 20 // documents and bytes at each end
	n, err := v.Count(collection)
	if err != nil || n == 0 {
		return 0
	}
	var text []byte
	read, size := int64(0), int64(0)
	for _, reverse := range []bool{false, true} {
		remaining, sizeLimit := maxDocuments, size+maxBytes
		_ = v.Each(collection, "", reverse, func(d Document) bool { // after an error the estimate uses what was read
			text = d.AppendServed(text[:0])
			read, size, remaining = read+1, size+int64(len(text)), remaining-1
			return remaining > 0 && size < sizeLimit
		})
	}
	return n * size / max(read, 1)
}

// queryGrows reports whether a query may add or change documents.
func queryGrows(text string) bool {
	for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return !unicode.IsLetter(r) }) {
		if slices.ContainsFunc([]string{"insert", "update", "replace", "upsert"}, func(w string) bool { return strings.EqualFold(w, word) }) {
			return true
		}
	}
	return false
}

// Received counts bytes of the request's body. For a query that a read replica only tries (speculative), acceptSpeculative counts them.
func (c *Call) Received(bytes int) {
	if c.work.Tenant != nil && !c.speculative {
		c.work.Tenant.AddBytesIn(bytes)
	}
}

// socketBufferBytes is the size of a write that socket buffers take without waiting for the client.
const socketBufferBytes = 4 << 10

// BeginSend is called before a part of the reply is written. It stops the meter, because waiting for a slow client is not work.
func (c *Call) BeginSend(bytes int) time.Duration {
	if bytes <= socketBufferBytes {
		return 0
	}
	return c.work.Pause()
}

// EndSend counts the bytes of a written part of the reply, and restarts the meter. began is the result of BeginSend.
func (c *Call) EndSend(ctx context.Context, bytes int, began time.Duration) {
	if t := cmp.Or(c.work.Tenant, c.billed); t != nil {
		t.AddBytesOut(bytes)
	}
	if began != 0 {
		c.work.Resume(ctx, began, 0)
	}
}

// Accounting returns the meter of tenants and the audit log.
func (s *Service) Accounting() (*metering.Meter, *audit.Log) { return s.tenants, s.audit }

// UsageCounters is what a tenant has used at this location, in counters that only grow.
type UsageCounters = metering.Counters

// EachTenant calls f with the usage of each recently active tenant. Only the first replica set does, because its counters include the others.
func (s *Service) EachTenant(f func(tenant string, used UsageCounters)) {
	if s.Routes.InFirstSet() {
		s.tenants.Each(func(t *metering.Tenant) { f(t.Name, t.Used()) })
	}
}

// Usage is what a tenant used at this location.
type Usage struct {
	Tenant string
	Plan   string // empty for none
	History
	Limits []LimitUsage
}

// LimitUsage is the current use of a limit. Max is 0 if there is no limit.
type LimitUsage struct {
	Name, Unit string
	Used, Max  int64
}

// Usage returns what a tenant used at this location in the last hour, day or month. Only the installation's administrator may ask for another
// tenant.
func (s *Service) Usage(c *Call, tenant, span string) (u Usage, err error) {
	if tenant == "" {
		tenant = c.Tenant
	}
	if tenant != c.Tenant && !c.Identity.Admin() {
		return u, Fail(Forbidden, "the credential does not belong to the tenant %s", quote(tenant))
	}
	if !s.Routes.InFirstSet() {
		reply, err := s.Sets.askFirst(setRequest{Method: methodUsage, Tenant: tenant, Span: span}, setTimeout)
		return reply.Usage, err
	}
	if len(s.planet.ListFabrics(tenant)) == 0 {
		return u, Fail(BadParameter, "tenant=%s: it has no fabric at this location", quote(tenant))
	}
	plan, _, err := access.PlansOf(s.access).Of(tenant)
	if err != nil {
		return u, AsError(err)
	}
	if s.FlushFollowers != nil {
		c.work.Wait(context.Background(), s.FlushFollowers) // fetches what the location's other machines have not reported yet
	}
	u = Usage{Tenant: tenant, Plan: plan.Name, Limits: limitUsage(s, tenant)}
	u.History, err = s.planet.History(tenant, span)
	return u, orNil(err)
}

func (s *Service) tenancy() access.Tenancy { return access.TenancyOf(s.access) }

// ForgetTenant frees what the service keeps for a removed tenant and its fabrics.
func (s *Service) ForgetTenant(name string, fabrics []FabricInfo) {
	for _, f := range withRegions(fabrics) {
		s.states.drop(name, f)
		s.Compute.forget(name, f)
	}
	ofTenant := func(o lease.Owner) bool { return o.Tenant == name }
	s.cursors.Evict(ofTenant)
	s.transactions.Evict(ofTenant)
	s.jobs.Evict(ofTenant)
}
