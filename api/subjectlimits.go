package api

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api/metering"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/api/ratelimit"
	"github.com/selvedge-db/selvedge/fabric"
)

// SubjectLimits keeps one end user of an application (a subject, as in a JWT) from using up the rate limits of the whole tenant. End
// users have no user record. They present an external token or a ticket, a short-lived token that the database issues for one fabric.
type SubjectLimits struct {
	limiter *ratelimit.Limiter
	fabrics Fabrics
	sets    *Sets
}

// Link begins to exchange usage with another machine. The caller must close the result.
func (l SubjectLimits) Link() *ratelimit.Link { return l.limiter.Link() }

// Get returns the limits of the fabric's subjects.
func (l SubjectLimits) Get(ctx context.Context, c *Call) (ratelimit.Limits, error) {
	if err := c.RequireAdmin(); err != nil {
		return ratelimit.Limits{}, err
	}
	limits, err := ratelimit.Read(ctx, c.Fabric)
	c.saw(c.Fabric.Seen()) // the session's later reads must be at least this fresh
	return limits, orNil(err)
}

// Put replaces the limits of the fabric's subjects.
func (l SubjectLimits) Put(ctx context.Context, c *Call, limits ratelimit.Limits) error {
	if err := c.RequireAdmin(); err != nil {
		return err
	}
	err := l.limiter.Put(ctx, c.Fabric, limits)
	c.saw(c.Fabric.Seen())
	return orNil(err)
}

// find returns an end user's limits, else zero. They come from the credential's fabric, even if the request names another.
func (l SubjectLimits) find(ctx context.Context, c *Call) (key ratelimit.Key, limits ratelimit.Limits, err error) {
	if c.Identity.Scope == "" { // Scope limits a credential to one fabric; only tickets, external tokens and device certificates have it
		return key, limits, nil
	}
	f, name := l.ticketFabric(c) // a request to any other fabric counts for the tenant too
	if f != nil {
		limits, err = l.limiter.ReadCached(ctx, f)
	} else if r := (setRequest{Method: methodLimits, Tenant: c.Tenant, Fabric: name, Identity: c.Identity}); l.sets.mayAsk(r) {
		var reply setReply
		reply, err = l.sets.askServing(ctx, r)
		limits = reply.Limits
	}
	if limits != (ratelimit.Limits{}) {
		key = ratelimit.Key{Tenant: c.Tenant, Fabric: name, Name: c.Identity.Name(), Shared: l.sets.Several()}
		if key.Name == c.Identity.User { // a device may be named by other attributes
			key.Name = cmp.Or(c.Identity.Subject, key.Name)
		}
	}
	return key, limits, orNil(err)
}

// ticketFabric returns the fabric of an end user's credential, or nil if this location has no copy of it.
func (l SubjectLimits) ticketFabric(c *Call) (_ *fabric.Fabric, name string) {
	if c.Fabric != nil && !c.Rights.Nothing() { // a ticket has rights only in its own fabric
		return parentOf(c.Fabric), parentName(c.FabricName)
	}
	name = c.Identity.ScopeFabric()
	if f, err := l.fabrics.Fabric(c.Tenant, name); err == nil && f.Here() {
		return f, name
	}
	return nil, name
}

// hasLimits reports whether the caller has limits. Its requests then bypass read replicas, which lack its usage counters.
func (l SubjectLimits) hasLimits(ctx context.Context, c *Call) bool {
	_, limits, err := l.find(ctx, c)
	return err != nil || limits != ratelimit.Limits{}
}

// admit counts a use for the caller if it is an end user.
func (l SubjectLimits) admit(ctx context.Context, c *Call, use ratelimit.Use) (ratelimit.Permit, error) {
	key, limits, err := l.find(ctx, c)
	if err != nil {
		return ratelimit.Permit{}, err
	}
	permit, err := l.limiter.Admit(key, limits, use)
	return permit, callerLimitError("subject", key.Name, err)
}

// checkOverdrawn refuses a writing query if the caller has too many open cursors or other concurrent uses. After the write it is too late to refuse.
func (l SubjectLimits) checkOverdrawn(c *Call) error {
	if account, limited := c.work.Budget.(*ratelimit.Account); limited && !c.InFunction {
		return callerLimitError("subject", c.Identity.Name(), account.CheckStreams())
	}
	return nil
}

func callerLimitError(kind, name string, err error) error {
	if err == nil {
		return nil
	}
	var e *metering.LimitError
	if !errors.As(err, &e) {
		return err
	}
	out := Fail(CallerLimit, "%s of %s %s is %d", e.Limit, kind, quote(name), e.Max)
	out.RetryAfter = max(1, int((e.RetryAfter+time.Second-1)/time.Second))
	return out.WithCause(e)
}

// admitSubject admits the request of an end user. It runs before the tenant's admission, so that a refusal costs the tenant nothing.
func (r *Request) admitSubject(ctx context.Context) (err error) {
	if r.Call.Identity.Scope == "" || r.Call.speculative { // a speculative call is a query that is tried on a read replica
		return nil
	}
	if f, _ := r.service.SubjectLimits.ticketFabric(r.Call); f == nil && r.Call.Identity.User == access.EndUser { // its limits may not be known here
		if err := r.checkReserve(); err != nil {
			return err
		}
	}
	use := ratelimit.Request
	if r.Operation.Class == operation.Streams { // a long-lived request, such as a change feed, also counts against the limit on concurrent uses
		use |= ratelimit.Stream
	}
	r.permit.Release() // the request may have been admitted once already, before the fabric was replicated to this location
	r.permit, err = r.service.SubjectLimits.admit(ctx, r.Call, use)
	return err
}

// checkReserve fails if only the last quarter of a tenant's limit is left. It protects that reserve from callers to whom no per-subject limits apply.
func (r *Request) checkReserve() error {
	if err := r.service.tenants.CheckReserve(r.Call.Tenant); err != nil {
		return AsError(limitError(r.Call, err)).WithHelp("Static files, and tickets at a location without their fabric, cannot use the last quarter of the tenant's limit. " +
			"Try again after the time in `Retry-After`, or ask the operator of the planet for a higher limit.")
	}
	return nil
}

// CheckQueryTime fails if the end user of a long-lived request has far exceeded its budget of query time.
func (r *Request) CheckQueryTime() error {
	if r.permit.Account == nil {
		return nil
	}
	if _, limits, err := r.service.SubjectLimits.find(r.ctx, r.Call); err == nil { // the subject may send no further request
		r.permit.Account.SetLimits(limits)
	}
	if err := r.permit.Account.CheckDebt(); err != nil {
		return callerLimitError("subject", r.Call.Identity.Name(), err)
	}
	return nil
}
