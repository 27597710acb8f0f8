package api

import (
	"context"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/derived"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/rolereview"
	"github.com/selvedge-db/selvedge/fabric/reserved"
)

// Routing says whether a request may be forwarded to another location, and whether it already was. A location that joins a fabric forwards
// requests until it has copied the data. A location also forwards requests for a region that it does not store. A region holds the rows that
// only certain locations, its members, may store. See package locationroute.
type Routing struct {
	Forwardable bool   // the request can be sent to another location
	Forwarded   bool   // another location has forwarded it to this one
	Lease       string // the ID of the open cursor or transaction that the request continues

	RegionForwardable bool   // the operation can be forwarded to a member of its region
	From              string // the location that has forwarded it
	RegionChosen      bool   // that location has chosen the region, so the request goes no further
	Outsider          bool   // that location is not a member of the region
	Redirect          string // the region that an attempt in the parent has turned out to need
	MigratedAt        int64  // the fabric.Fabric.MigratedAt of that location, which this one must reach to serve a region
}

// route returns nil if a call may use the local copy of its fabric. From session consistency up, it first waits until that copy is as new as the
// replies to earlier forwarded calls. If the copy cannot be used, route fails, with an *Elsewhere as the cause if the call can be forwarded.
func route(ctx context.Context, s *Service, c *Call, e *Envelope) error {
	c.forwarded = e.Routing.Forwarded
	if e.Data && c.FabricName == SystemFabric && s.checkSystem != nil {
		if err := s.checkSystem(c.Tenant); err != nil {
			return err
		}
	}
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
	var a locationroute.Affinity // keeps the request at the location that knows its cursor, transaction or idempotency key
	if e.Routing.Forwardable {
		a.Lease = e.Routing.Lease
	}
	if e.Routing.Forwardable && e.Idempotency != "" {
		a.Key = c.Identity.Bearer() + "/" + e.Idempotency
	}
	for f.MustForward(ctx, a) {
		if e.Routing.Forwardable && ctx.Err() == nil {
			return atHolder(c, f, a)
		}
		if c.FabricName != SystemFabric {
			return StillCopying(c.FabricName, "this request cannot be forwarded")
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

func atHolder(c *Call, f *locationroute.Forwarder, a locationroute.Affinity) error {
	to := &Elsewhere{Place: AtHolder, Fabric: machineroute.Fabric{Tenant: c.Tenant, Name: c.FabricName}, Holders: f, Affinity: a}
	return StillCopying(c.FabricName, "this request cannot be forwarded").WithCause(to)
}

// StillCopying is the error for a request that must wait for the copy of its fabric.
func StillCopying(fabricName, why string) *Error {
	return Fail(ReadOnly, "fabric %q is being copied to this location, and %s; repeat it later, or use the first location that GET /nearest lists", fabricName, why)
}

// Report adds the call's version vector, and the cursor or transaction that it has opened, to the reply to a forwarded request.
// It also marks a request that another member must run.
func Report(c *Call, reply *locationroute.Reply) {
	reply.Seen, reply.Lease = c.seen, c.opened
	reply.Decline(c.declined)
}

// effectiveRights applies the restrictions that depend on the contents of the fabric. For a forwarded call it also hides unreplicated (local) collections and the
// materialized queries over them, because their documents do not exist at the location that the client contacted.
func effectiveRights(s *Service, c *Call, rights *policy.Rights) *policy.Rights {
	global := parentOf(c.Fabric) // the fabric itself, even if the call runs in one of its regions
	// A misspelt restriction in a role denies access to its collection.
	rights = derived.Restrict(c.Fabric, rolereview.WithoutMisspelt(global, rights), c.mqtt, StreamsOf(s))
	if c.mqtt {
		return derived.WithTopics(c.Fabric, rights) // applies the topic patterns of the caller's roles
	}
	if !c.forwarded || c.Fabric == nil {
		return rights
	}
	current := global.Schema()
	var local []string
	for _, coll := range current.Local() {
		if named, _ := current.Collection(coll.Name); named == coll && isLocalOnly(coll) && !reserved.Hidden(coll.Name) {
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
		return StillCopying(c.FabricName, "a local collection or stream needs the copy")
	}
	return nil
}
