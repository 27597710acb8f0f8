package api

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/derived"
	"github.com/selvedge-db/selvedge/api/forwarding"
	"github.com/selvedge-db/selvedge/api/rolereview"
	"github.com/selvedge-db/selvedge/fabric/reserved"
)

// Routing says whether a request may be forwarded to another location, and whether it already was. A location that joins a fabric forwards
// requests until it has copied the data. A location also forwards requests for a region that it does not store. A region holds the rows that
// only certain locations, its members, may store. See package forwarding.
type Routing struct {
	Forwardable bool   // the request has a Codec that can encode it for another location
	Forwarded   bool   // another location has forwarded it to this one
	Lease       string // the ID of the open cursor or transaction that the request continues

	RegionForwardable bool   // the operation can be forwarded to a member of its region
	From              string // the location that has forwarded it
	RegionChosen      bool   // that location has chosen the region, so the request goes no further
	Outsider          bool   // that location is not a member of the region
}

// remote specifies where a call must run instead of at this location.
type remote struct {
	forwarder *forwarding.Forwarder
	affinity  forwarding.Affinity
}

// route returns nil if a call may use the local copy of its fabric. From session consistency up, it first waits until that copy is as new as the
// replies to earlier forwarded calls. If the copy cannot be used, route fails, and sets c.remote if the call can be forwarded.
func route(ctx context.Context, s *Service, c *Call, e *Envelope) error {
	c.forwarded, c.remote = e.Routing.Forwarded, nil
	if !e.Data || s.forwarders == nil { // only requests for the contents of a fabric (Data) are forwarded
		return nil
	}
	f := s.forwarders(c.Tenant, c.FabricName)
	if f.Idle() { // the local copy can serve every request without waiting
		return nil
	}
	if c.Identity.Tenant != "" { // callers of public functions have no rights
		if err := s.entitle(c); err != nil { // loads the caller's rights
			return err
		}
	}
	var a forwarding.Affinity // keeps the request at the location that knows its cursor, transaction or idempotency key
	if e.Routing.Forwardable {
		a.Lease = e.Routing.Lease
	}
	if e.Routing.Forwardable && e.Idempotency != "" {
		a.Key = c.Identity.Bearer() + "/" + e.Idempotency
	}
	for f.MustForward(ctx, a) {
		if e.Routing.Forwardable && ctx.Err() == nil {
			c.remote = &remote{f, a}
		}
		if c.remote != nil || c.FabricName != SystemFabric {
			return errStillCopying(c, "this request cannot be forwarded")
		}
		if err := sleepForSystemFabric(ctx, s, c.Tenant); err != nil { // a new tenant's _system fabric is still on its way here
			return err
		}
	}
	if l, err := parseLevel(e.Consistency); err == nil && !l.session {
		return nil
	}
	return orNil(f.AwaitForwardedReplies(ctx))
}

// errStillCopying is the error for a request that must wait for the copy of its fabric.
func errStillCopying(c *Call, why string) *Error {
	return Fail(ReadOnly, "fabric %q is being copied to this location, and %s; repeat it later, or use the first location that GET /nearest lists", c.FabricName, why)
}

// forwardGracePeriod is how long past the deadline a forwarded request is awaited: the other location's error best explains a timeout.
const forwardGracePeriod = 2 * time.Second

// forward runs the request at another location and writes the reply. If it neither fails nor sets r.forwarded, the request must start
// again at this location.
func (r *Request) forward() error {
	c := r.Call
	if !r.router().mayRelay() {
		return errStillCopying(c, "the request may concern a region that allows no forwarding")
	}
	encoded, err := r.Codec.Encode()
	if err != nil {
		return err
	}
	if len(encoded.Body) > forwarding.MaxRequest {
		return errStillCopying(c, fmt.Sprintf("a request of more than %d bytes cannot be forwarded", forwarding.MaxRequest))
	}
	ctx, cancel := r.forwardContext()
	defer cancel()
	reply, err := c.remote.forwarder.Forward(ctx, c.remote.affinity, encoded)
	switch {
	case errors.Is(err, forwarding.ErrInDoubt):
		e := Wrap(DeadlineExceeded, err)
		e.InDoubt = true
		return e
	case err != nil && !errors.Is(err, forwarding.ErrLocal):
		return errStillCopying(c, err.Error())
	case reply != nil:
		r.forwarded = true
		r.Codec.WriteForwarded(reply)
	}
	return nil
}

func (r *Request) forwardContext() (context.Context, context.CancelFunc) {
	if deadline, fixed := r.Codec.Context().Deadline(); fixed {
		return context.WithDeadline(r.ctx, deadline.Add(forwardGracePeriod))
	}
	return context.WithTimeout(r.ctx, r.service.limits.DeadlineMax+forwardGracePeriod) // the operation scans a whole collection
}

// Report adds the call's version vector, and the cursor or transaction that it has opened, to the reply to a forwarded request.
func Report(c *Call, reply *forwarding.Reply) { reply.Seen, reply.Lease = c.seen, c.opened }

// effectiveRights applies the restrictions that depend on the contents of the fabric. For a forwarded call it also hides unreplicated (local) collections and the
// materialized queries over them, because their documents do not exist at the location that the client contacted.
func effectiveRights(c *Call, rights *policy.Rights) *policy.Rights {
	global := parentOf(c.Fabric) // the fabric itself, even if the call runs in one of its regions
	// A misspelt restriction in a role denies access to its collection.
	rights = derived.Restrict(c.Fabric, rolereview.WithoutMisspelt(global, rights))
	if c.mqtt {
		return derived.WithTopics(c.Fabric, rights) // applies the topic patterns of the caller's roles
	}
	if !c.forwarded || c.Fabric == nil {
		return rights
	}
	v := global.View()
	defer shut(v)
	var local []string
	for _, coll := range v.Collections() {
		if isLocalOnly(&coll) && !reserved.Hidden(coll.Name) {
			local = append(local, coll.Name)
		}
	}
	if len(local) > 0 {
		local = append(local, viewsReading(global, local...)...)
	}
	return rights.Without(local)
}

// mayCreate keeps a forwarded call from creating a local collection or stream, which would be at the wrong location.
func mayCreate(c *Call, local bool) error {
	if local && c.forwarded {
		return errStillCopying(c, "a local collection or stream needs the copy")
	}
	return nil
}
