package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/forwarding"
)

// Routing is what a gateway says of a request for a fabric that may still be on its way to this location: see package forwarding.
type Routing struct {
	Forwardable bool   // the gateway can pass the request to Forward
	Forwarded   bool   // another location has forwarded it to this one
	Lease       string // the cursor or transaction that it names
}

// remote is where a call has to run instead of here.
type remote struct {
	forwarder *forwarding.Forwarder
	affinity  forwarding.Affinity
}

// IsRemote says that Begin has refused the call only because it is to be forwarded.
func IsRemote(c *Call) bool { return c.remote != nil }

// route returns nil when a call may use the local copy of its fabric, after it has waited for what forwarded calls have shown.
func route(ctx context.Context, s *Service, c *Call, e *Envelope) error {
	c.forwarded, c.remote = e.Routing.Forwarded, nil
	if !e.Data || s.forwarders == nil {
		return nil
	}
	f := s.forwarders(c.Tenant, c.FabricName)
	if f.Idle() {
		return nil
	}
	if c.Identity.Tenant != "" { // visitors of public functions have no rights
		if err := s.entitle(c); err != nil {
			return err
		}
	}
	var a forwarding.Affinity
	if e.Routing.Forwardable {
		a.Lease = e.Routing.Lease
	}
	if e.Routing.Forwardable && e.Idempotency != "" {
		a.Key = c.Identity.Bearer() + "/" + e.Idempotency
	}
	for f.Remote(ctx, a) {
		if e.Routing.Forwardable && ctx.Err() == nil {
			c.remote = &remote{f, a}
		}
		if c.remote != nil || c.FabricName != SystemFabric {
			return stillCopying(c, "this request cannot be forwarded")
		}
		if err := pauseForSystem(ctx, s, c.Tenant); err != nil {
			return err
		}
	}
	if l, err := parseLevel(e.Consistency); err == nil && !l.session {
		return nil
	}
	return orNil(f.AwaitAnswered(ctx))
}

// RouteVisit is the part of Begin that finds out where a request to a public function runs.
func RouteVisit(ctx context.Context, s *Service, c *Call, e *Envelope) error {
	c.Tenant, c.FabricName = cmp.Or(e.Tenant, s.access.Home()), cmp.Or(e.Fabric, SystemFabric)
	return route(ctx, s, c, &Envelope{Data: true, Routing: e.Routing})
}

// stillCopying is the error for a request that has to wait for the copy of its fabric, and why.
func stillCopying(c *Call, why string) *Error {
	return Fail(ReadOnly, "fabric %q is being copied to this location, and %s; repeat it later, or use the first location that GET /nearest lists", c.FabricName, why)
}

// Forward runs a remote call at another location. Without a reply and an error the call is to begin again, here.
func Forward(ctx context.Context, c *Call, r *forwarding.Request) (*forwarding.Reply, error) {
	if len(r.Body) > forwarding.MaxRequest {
		return nil, stillCopying(c, fmt.Sprintf("a request of more than %d bytes cannot be forwarded", forwarding.MaxRequest))
	}
	reply, err := c.remote.forwarder.Forward(ctx, c.remote.affinity, r)
	switch {
	case err == nil || errors.Is(err, forwarding.ErrLocal):
		return reply, nil
	case errors.Is(err, forwarding.ErrInDoubt):
		e := Wrap(DeadlineExceeded, err)
		e.InDoubt = true
		return nil, e
	}
	return nil, stillCopying(c, err.Error())
}

// Report tells the location that has forwarded a call what the call has seen and opened.
func Report(c *Call, to *forwarding.Reply) { to.Seen, to.Lease = c.seen, c.opened }

// sharedRights takes this location's local collections, and the materialized queries over them, out of the rights of a forwarded call:
// their documents do not exist where the client asked. For every call it applies the limits that depend on what is in the fabric.
func sharedRights(c *Call, rights *policy.Rights) *policy.Rights {
	rights = limitRights(c.Fabric, withoutMisspelt(c, rights))
	if !c.forwarded || c.Fabric == nil {
		return rights
	}
	v := c.Fabric.View()
	defer shut(v)
	var local []string
	for _, in := range v.Collections() {
		if onlyHere(&in) && !hidden(in.Name) {
			local = append(local, in.Name)
		}
	}
	if len(local) > 0 {
		local = append(local, readers(c.Fabric, local...)...)
	}
	return rights.Without(local)
}

// mayCreate refuses a forwarded call a local collection or stream, which would be at the wrong location.
func mayCreate(c *Call, local bool) error {
	if local && c.forwarded {
		return stillCopying(c, "a local collection or stream needs the copy")
	}
	return nil
}
