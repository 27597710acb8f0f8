package api

import (
	"cmp"
	"context"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/ratelimit"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/region"
)

// OpenPublic routes and admits a call of a public function, which needs no credentials. The tenant defaults to the operator's (Home).
func (r *Request) OpenPublic(ctx context.Context, name string) (fn function.Function, err error) {
	s, c, e := r.service, r.Call, r.Envelope
	c.Tenant, c.FabricName = cmp.Or(e.Tenant, s.access.Home()), cmp.Or(e.Fabric, SystemFabric)
	if err := r.router().choosePublic(); err != nil { // selects the fabric, or one of its regions (geo-partitions)
		return fn, err
	}
	if err := r.enterRoute(machineroute.NeedWritable); err != nil { // this machine must be the fabric's writer; a handover waits for the request
		return fn, err
	}
	if err := route(ctx, s, c, &Envelope{Data: true, Routing: e.Routing, Idempotency: e.Idempotency}); err != nil { // fails if another location must serve it
		return fn, err
	}
	if fn, err = s.findPublic(ctx, c, name); err != nil {
		return fn, err
	}
	if err := c.parseCopies(e.Durability); err != nil { // how many locations must store a write before the reply
		return fn, err
	}
	c.Idempotency = e.Idempotency
	// The function's limits come first, so that a refusal costs the tenant nothing.
	key := ratelimit.Key{Tenant: c.Tenant, Fabric: parentName(c.FabricName), Name: fn.Name, Function: true}
	key.Shared = s.Sets.maySpread(key.Tenant, key.Fabric)
	if r.permit, err = s.SubjectLimits.limiter.Admit(key, ratelimit.Limits(fn.Limits), ratelimit.Request|ratelimit.Stream); err != nil {
		return fn, callerLimitError("function", fn.Name, err)
	}
	if err := r.admitTenant(ctx); err != nil {
		return fn, err
	}
	if e.Session != "" { // after the limits, like the next wait
		if err := r.awaitPublicSession(ctx); err != nil {
			return fn, err
		}
	}
	return fn, r.router().holdWrite() // last, so that the limits bound how many anonymous calls wait
}

// awaitPublicSession waits for what the sender of a public call has seen.
func (r *Request) awaitPublicSession(ctx context.Context) (err error) {
	s, c, e := r.service, r.Call, r.Envelope
	c.work.Wait(ctx, func() {
		if c.parent != nil {
			err = s.Scopes.awaitParent(ctx, s.Scopes.Parent(c), e)
		}
		if err == nil {
			err = s.await(ctx, c, e)
		}
	})
	return err
}

// findPublic begins a call without rights and finds the function. A private function gets the same error as a missing one.
func (s *Service) findPublic(ctx context.Context, c *Call, name string) (function.Function, error) {
	c.Identity, c.Rights = access.Identity{Tenant: c.Tenant, Less: true}, new(policy.Rights) // no user; Less marks a restricted credential
	c.admittedBefore = 0                                                                     // there is no caller to admit again
	_, regionName := region.SplitFabric(c.FabricName)
	target, err := s.Scopes.open(ctx, c, regionName)
	if err != nil {
		return function.Function{}, Fail(FunctionNotFound, "there is no public function %s", quote(name))
	}
	if !target.Here() { // this location has no copy yet
		return function.Function{}, Fail(ReadOnly, "the fabric is being copied to this location, and cannot be read here yet")
	}
	c.Fabric = target
	if err := s.Scopes.bindParent(c); err != nil { // a region uses the limits and token revocations of the fabric that it is part of
		return function.Function{}, err
	}
	fn, err := function.Find(ctx, target, name)
	if err != nil || !fn.Public {
		return function.Function{}, Fail(FunctionNotFound, "there is no public function %s", quote(name))
	}
	return fn, nil
}
