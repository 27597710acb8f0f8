package api

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api/metering"
	"github.com/selvedge-db/selvedge/fabric"
)

// writeWork is about what the processor does for a write while its request waits for the disk.
const writeWork = 40 * time.Microsecond

func newBook(s *Service, cfg *Config) *metering.Book {
	clock, cores := cfg.Env.Clock, cfg.Cores
	if cores <= 0 {
		cores = min(runtime.GOMAXPROCS(0), runtime.NumCPU())
	}
	plans := func() access.Plans { return access.PlansOf(s.access) } // which may be attached later
	return metering.New(metering.Config{PlanTurn: func() uint64 { return plans().Turn() },
		Plan:  func(tenant string) *TenantLimits { return limitsByPlan(plans(), tenant, cfg.Log) },
		Cores: cores, Now: clock.Monotonic, Timer: clock.Timer, UnixMs: clock.WallMs, Limits: cfg.TenantLimits})
}

// TenantLimits are what a tenant may use at this location.
type TenantLimits = metering.Limits

// Admit counts a request that Begin or Identify let in, and waits for the turn of its tenant when the processor is busy. It
// refuses what goes beyond the limits of the tenant; grows says that the request may add to what is stored. Leave ends it.
// What lasts as long as its reader wants is of the class Streams.
func (s *Service) Admit(ctx context.Context, c *Call, class Class, grows bool) error {
	err := s.tenants.Begin(ctx, &c.work, c.Tenant, class)
	if err == nil && grows {
		err = c.work.Grow()
	}
	if err == nil {
		return nil
	}
	if class == ClassCalls && c.Identity.Admin() && errors.As(err, new(*metering.Exceeded)) {
		return nil // whoever runs the planet can always manage it
	}
	return limited(c, err)
}

// GoOn ends a stream whose tenant is at its limit of egress.
func GoOn(c *Call) error { return limited(c, c.work.GoOn()) }

// measuredWithin is how old the estimate of what is stored may be.
const measuredWithin = 10 * time.Second

// limited makes an error of the catalogue of a limit that is reached.
func limited(c *Call, err error) error {
	var e *metering.Exceeded
	if !errors.As(err, &e) {
		return orNil(err)
	}
	out := Fail(TenantLimit, "%s of tenant %s: %d of %d %s are used", e.Limit, quote(c.Tenant), e.Used, e.Most, e.Unit)
	wait := e.Again
	if wait == 0 {
		wait = measuredWithin
	}
	out.RetryAfter = int((wait + time.Second - 1) / time.Second)
	out.cause = e
	return out
}

// LimitedFor tells for how long a request is refused because of a limit per time; 0 when the error is another one.
func LimitedFor(err error) time.Duration {
	var e *metering.Exceeded
	if !errors.As(err, &e) {
		return 0
	}
	return e.Again
}

// MeasureTenants looks again at how much is stored by tenants that wrote, and forgets those that did nothing for a day.
func (s *Service) MeasureTenants() {
	s.tenants.Measure(func(tenant string) int64 { return storedBy(s, tenant) })
	s.tenants.Forget(24 * time.Hour)
}

// storedBy estimates how much the documents of a tenant take here as JSON.
func storedBy(s *Service, tenant string) (total int64) {
	for _, in := range s.planet.ListFabrics(tenant) {
		f, err := s.planet.Fabric(tenant, in.Name)
		if err != nil {
			continue // it was dropped meanwhile
		}
		v := f.View()
		for _, c := range v.Collections() {
			if !hidden(c.Name) { // which the location fills itself
				total += weigh(v, c.Name)
			}
		}
		shut(v)
	}
	return total
}

// weigh estimates the size of a collection by the documents at both of its ends.
func weigh(v *fabric.View, collection string) int64 {
	const looked, enough = 32, 1 << 20 // documents and bytes at each end
	n, err := v.Count(collection)
	if err != nil || n == 0 {
		return 0
	}
	var text []byte
	read, size := int64(0), int64(0)
	for _, reverse := range []bool{false, true} {
		left, until := looked, size+enough
		_ = v.Each(collection, "", reverse, func(d Document) bool { // of what cannot be read the rest is guessed
			text = d.AppendServed(text[:0])
			read, size, left = read+1, size+int64(len(text)), left-1
			return left > 0 && size < until
		})
	}
	return n * size / max(read, 1)
}

// grows tells whether a query may write documents, and not only remove them.
func grows(text string) bool {
	for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return !unicode.IsLetter(r) }) {
		if slices.ContainsFunc([]string{"insert", "update", "replace", "upsert"}, func(w string) bool { return strings.EqualFold(w, word) }) {
			return true
		}
	}
	return false
}

// Class is the kind of a request, as tenants are charged for it.
type Class = metering.Class

// The classes of requests.
const (
	ClassCalls   = metering.Calls
	ClassReads   = metering.Reads
	ClassWrites  = metering.Writes
	ClassQueries = metering.Queries
	ClassStreams = metering.Streams
)

// Received counts bytes of the request's body.
func (c *Call) Received(bytes int) {
	if c.work.Tenant != nil {
		c.work.Tenant.Received(bytes)
	}
}

// buffered is how much of an answer goes out without waiting for who reads it.
const buffered = 4 << 10

// Sending is called before a part of the answer goes out, and Sent after it with what Sending gave: to wait for a slow reader
// is no work.
func (c *Call) Sending(bytes int) time.Duration {
	if bytes <= buffered {
		return 0
	}
	return c.work.Pause()
}

// Sent is explained above.
func (c *Call) Sent(ctx context.Context, bytes int, began time.Duration) {
	if c.work.Tenant == nil {
		return
	}
	c.work.Tenant.Sent(bytes)
	if began != 0 {
		c.work.Resume(ctx, began, 0)
	}
}

// SentBefore counts what a tenant was sent today before this location started.
func (s *Service) SentBefore(tenant string, bytes int64) {
	s.tenants.Each(func(t *metering.Tenant) {
		if t.Name == tenant {
			t.SentBefore(bytes)
		}
	})
}

// ForgetTenant drops what was counted of a tenant that was removed.
func ForgetTenant(s *Service, tenant string) { s.tenants.Drop(tenant) }

// Used is what a tenant has used at this location, in counters that only grow.
type Used = metering.Used

// EachTenant gives what the tenants have used that were at work lately.
func (s *Service) EachTenant(f func(tenant string, used Used)) {
	s.tenants.Each(func(t *metering.Tenant) { f(t.Name, t.Used()) })
}

// Usage is what a tenant used at this location.
type Usage struct {
	Tenant string
	Plan   string // empty for none
	History
	Limits []LimitUse
}

// LimitUse is how much of a limit is used; Most is 0 for no limit.
type LimitUse struct {
	Name, Unit string
	Used, Most int64
}

// Usage gives what the caller's tenant used at this location in the last hour, day or month; for who runs the planet that of
// any tenant.
func (s *Service) Usage(c *Call, tenant, span string) (u Usage, err error) {
	if tenant == "" {
		tenant = c.Tenant
	}
	if tenant != c.Tenant && !c.Identity.Admin() {
		return u, Fail(Forbidden, "the credential is of another tenant than %s", quote(tenant))
	}
	if len(s.planet.ListFabrics(tenant)) == 0 {
		return u, Fail(BadParameter, "tenant=%s: it has no fabric at this location", quote(tenant))
	}
	plan, _, err := access.PlansOf(s.access).Of(tenant)
	if err != nil {
		return u, AsError(err)
	}
	u = Usage{Tenant: tenant, Plan: plan.Name, Limits: limitUse(s, tenant)}
	u.History, err = s.planet.History(tenant, span)
	return u, orNil(err)
}
