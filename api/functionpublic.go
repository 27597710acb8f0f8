package api

import (
	"cmp"
	"context"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/routing"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/reply"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// CallPublic runs a public function for a caller without credentials, such as a browser or a webhook. The function has its own rights, as
// always. The event is read last, so that a refused request costs no upload. An empty tenant in the envelope is the planet's own.
func (f Functions) CallPublic(ctx context.Context, r *Request, name string, readEvent func() (value.Value, error)) (PublicReply, error) {
	s, c, e := f.service, r.Call, r.Envelope
	c.Tenant, c.FabricName = cmp.Or(e.Tenant, s.access.Home()), cmp.Or(e.Fabric, SystemFabric)
	if err := r.router().choosePublic(); err != nil {
		return PublicReply{}, err
	}
	if err := r.enterRoute(routing.Running); err != nil {
		return PublicReply{}, err
	}
	if err := route(ctx, s, c, &Envelope{Data: true, Routing: e.Routing}); err != nil {
		return PublicReply{}, err
	}
	fn, err := f.findPublic(ctx, c, name)
	if err != nil {
		return PublicReply{}, err
	}
	if err := c.parseCopies(e.Durability); err != nil {
		return PublicReply{}, err
	}
	if err := r.admitPublic(ctx, &fn); err != nil {
		return PublicReply{}, err
	}
	event, err := readEvent()
	if err != nil {
		return PublicReply{}, err
	}
	result, err := f.call(ctx, c, &fn, invocation{trigger: trigger.Description("http")}, value.AppendJSON(nil, event))
	if err != nil {
		return PublicReply{}, err
	}
	answer, err := reply.Read(fn.Name, result)
	if err != nil {
		return PublicReply{}, err
	}
	return answer, r.Confirm(ctx, true) // a function may write with any HTTP method
}

// findPublic begins a call without rights and finds the function. A private function gets the same error as a missing one.
func (f Functions) findPublic(ctx context.Context, c *Call, name string) (Deployment, error) {
	c.Identity, c.Rights = access.Identity{Tenant: c.Tenant, Less: true}, new(policy.Rights)
	_, regionName := region.SplitFabric(c.FabricName)
	target, err := f.service.Scopes.open(ctx, c, regionName)
	if err != nil {
		return Deployment{}, Fail(FunctionNotFound, "there is no public function %s", quote(name))
	}
	if !target.Here() {
		return Deployment{}, Fail(ReadOnly, "the fabric is being copied to this location, and cannot be read here yet")
	}
	c.Fabric = target
	if err := f.service.Scopes.bindParent(c); err != nil {
		return Deployment{}, err
	}
	fn, err := function.Find(ctx, target, name)
	if err != nil || !fn.Public {
		return Deployment{}, Fail(FunctionNotFound, "there is no public function %s", quote(name))
	}
	return fn, nil
}

// PublicReply is what a public function answers.
type PublicReply = reply.Public
