package api

import (
	"cmp"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/session"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
)

// Scopes routes API calls in a geo-partitioned fabric. Say that a shop must keep its EU customers in the EU. Their rows go into a region: a child
// fabric that only some locations, its members, store. Clients still address the parent fabric, whose permissions and limits apply. A call then
// continues in the local replica of the region (Enter) or is sent to a member (Locate). The region's policy (regional.Info.Outside) says what data may
// pass through other locations. A scope is the fabric that a call runs in: the parent or one region.
type Scopes struct {
	service  *Service
	location string                 // the name of this location
	members  *locationroute.Regions // sends requests to the members of regions
	handlers *regionHandlers
}

// parentName returns the name by which clients address a fabric or a region of it.
func parentName(fabricName string) string {
	parent, _ := region.SplitFabric(fabricName)
	return parent
}

// list returns the regions of a fabric, or of its parent if it is a region.
func (s *Scopes) list(tenant, fabricName string) ([]regional.Info, error) {
	if s.service.Regions == nil {
		return nil, nil
	}
	return s.service.Regions.List(tenant, parentName(fabricName))
}

func (s *Scopes) ref(c *Call, name string) regional.Ref {
	return regional.Ref{Tenant: c.Tenant, Fabric: parentName(c.FabricName), Region: name}
}

// mayHaveRegions is false only if the fabric is known to have no regions. An empty tenant means any tenant.
func (s *Scopes) mayHaveRegions(tenant, fabricName string) bool {
	regions, err := s.list(tenant, cmp.Or(fabricName, SystemFabric))
	return err != nil || len(regions) > 0
}

// Find returns a region of the call's parent.
func (s *Scopes) Find(c *Call, name string) (regional.Info, error) {
	regions, err := s.list(c.Tenant, c.FabricName)
	return regional.Resolver{Regions: regions, ListErr: err}.Find(name)
}

// Resolver returns the mapping from rows to regions for a call in a parent.
func (s *Scopes) Resolver(c *Call) regional.Resolver {
	f := c.Fabric
	regions, err := s.list(c.Tenant, c.FabricName)
	return regional.Resolver{Regions: regions, ListErr: err, Location: cmp.Or(c.via, s.location), Placement: func(name string) (*region.Placement, bool) {
		coll, ok := f.Collection(name)
		if !ok || c.open(name) != nil { // missing, or hidden from the caller
			return nil, false
		}
		return coll.Placement, true
	}}
}

// OutsideError returns the error that redirects a client to the members of a region: the locations that store it.
func (s *Scopes) OutsideError(c *Call, info regional.Info) error {
	return call.OutsideError(s.service.Regions, s.ref(c, info.Name), info)
}

// leavesRegion reports whether the reply passes through a non-member of the region: this location, or the one that forwarded the call (c.via).
func (s *Scopes) leavesRegion(c *Call, info regional.Info) bool {
	return !info.Member || c.via != "" && !slices.Contains(info.Locations, c.via)
}

// parentOf returns the parent of f if f is a region, and otherwise f.
func parentOf(f *fabric.Fabric) *fabric.Fabric {
	if f == nil || f.Scope.Region == "" {
		return f
	}
	return f.Scope.Parent()
}

// Location returns the name of this location.
func (s *Scopes) Location() string { return s.location }

// Parent returns the same caller in the parent, for reading. Outside a region it returns c.
func (s *Scopes) Parent(c *Call) *Call {
	if c.Fabric == nil || c.Fabric.Scope.Region == "" {
		return c
	}
	return &Call{Identity: c.Identity, Rights: c.Rights, Tenant: c.Tenant, FabricName: parentName(c.FabricName), Fabric: parentOf(c.Fabric),
		InFunction: c.InFunction, forwarded: c.forwarded, via: c.via}
}

func (s *Scopes) callerOf(c *Call) call.Caller {
	return call.Caller{Identity: c.Identity, Session: c.token, Consistency: c.consistency, Idempotency: c.Idempotency, Via: c.via,
		Unrestricted: c.Rights == nil, InFunction: c.InFunction, MigratedAt: c.Fabric.MigratedAt()}
}

// Enter continues c in the local replica of a region, once that has the writes that the client has seen. It does not enforce the region's policy.
func (s *Scopes) Enter(ctx context.Context, c *Call, name string) (*Call, error) {
	info, err := s.Find(c, name)
	if err != nil {
		return nil, err
	}
	if !info.Member {
		return nil, s.OutsideError(c, info)
	}
	in := regional.Inbound{Ref: s.ref(c, name), From: s.location}
	if in.Fabric, err = s.service.Regions.Open(ctx, in.Ref); err != nil {
		return nil, AsError(err)
	}
	return s.resume(ctx, in, s.callerOf(c))
}

// EncodeCaller encodes the identity, the session and the consistency level of a call for Resume.
func (s *Scopes) EncodeCaller(c *Call) []byte { return s.callerOf(c).Encode() }

// Resume is Enter at the receiver of a call to a region; caller comes from EncodeCaller. Rights are looked up at this location.
func (s *Scopes) Resume(ctx context.Context, in regional.Inbound, caller []byte) (*Call, error) {
	decoded, err := call.DecodeCaller(caller)
	if err != nil {
		return nil, Fail(BadParameter, "the caller of a regional call is malformed")
	}
	return s.ResumeCaller(ctx, in, decoded)
}

// ResumeCaller is the call.Resumer of this service. Rights are looked up at this location.
func (s *Scopes) ResumeCaller(ctx context.Context, in call.Inbound, caller *call.Caller) (*Call, error) {
	if _, continues := caller.Continues(); continues {
		return ContinuationsOf(s.service).resume(ctx, in, caller)
	}
	return s.resume(ctx, in, *caller)
}

func (s *Scopes) resume(ctx context.Context, in regional.Inbound, caller call.Caller) (*Call, error) {
	c := &Call{Identity: caller.Identity, Tenant: in.Tenant, FabricName: region.FabricName(in.Ref.Fabric, in.Region), Fabric: in.Fabric,
		Idempotency: caller.Idempotency, InFunction: caller.InFunction, mqtt: caller.MQTT, via: caller.Via, forwarded: caller.Via != "" || in.From != s.location}
	info, err := s.Find(c, in.Region)
	if err != nil {
		return nil, err
	}
	if c.outsider = in.Outsider || s.leavesRegion(c, info); in.From != s.location {
		c.calledFrom = in.From
	}
	e := &Envelope{Session: caller.Session, Consistency: caller.Consistency}
	if err := s.bindParent(c); err != nil {
		return nil, err
	}
	if err := s.awaitMigration(ctx, c.Fabric, caller.MigratedAt); err != nil {
		return nil, err
	}
	if err := s.awaitParent(ctx, s.Parent(c), e); err != nil {
		return nil, err
	}
	if err := s.service.await(ctx, c, e); err != nil { // waits for the session and the consistency level
		return nil, err
	}
	if caller.Unrestricted && caller.InFunction { // a server-side function without roles has more rights than its caller
		c.Rights = effectiveRights(s.service, c, nil)
		return c, nil
	}
	return c, s.service.entitle(c) // loads the caller's rights
}

// bindParent sets c.parent for a call in a region. Revoked credentials, limits and the data that access rules look up are stored in the parent.
func (s *Scopes) bindParent(c *Call) error {
	if c.Fabric == nil || c.Fabric.Scope.Region == "" {
		return nil
	}
	if c.parent = parentOf(c.Fabric); !c.parent.Here() { // this location has no copy yet
		return Fail(ReadOnly, "fabric %q is being copied to this location: repeat the request", parentName(c.FabricName))
	}
	return nil
}

// awaitParent waits until the local parent has every write that the client has seen in it, as listed by the version vectors in its session token.
// Stronger consistency levels apply only to the scope that answers.
func (s *Scopes) awaitParent(ctx context.Context, parent *Call, e *Envelope) error {
	l, err := parseLevel(e.Consistency)
	if err != nil || !l.session || e.Session == "" {
		return err
	}
	own, others, err := session.Parse(e.Session, parent.Tenant, parent.FabricName)
	if err == nil {
		err = s.awaitCreations(ctx, parent, others)
	}
	if err != nil {
		return err
	}
	// A token that lacks room drops vector entries and keeps their newest time, the floor. Writes up to then are needed; those up to Watermark are here.
	if others.Floor() > parent.Fabric.Watermark() {
		if err := s.awaitParentFloor(ctx, parent, others); err != nil {
			return err
		}
	}
	return orNil(parent.Fabric.Await(ctx, own))
}

func (s *Scopes) awaitParentFloor(ctx context.Context, parent *Call, others session.Others) error {
	if s.service.Routes.Runs(parent.Tenant, parent.FabricName) {
		return awaitFloor(ctx, s.service, &Call{Tenant: parent.Tenant, FabricName: parent.FabricName, Fabric: parent.Fabric, others: others})
	}
	for others.Floor() > parent.Fabric.Watermark() { // this machine has a read replica, which cannot ask other locations, so poll
		if !s.sleepBeforeRetry(ctx) {
			return Fail(DeadlineExceeded, "the session has used too many fabrics and regions to say what it has seen of this one; use Selvedge-Consistency: eventual")
		}
	}
	return nil
}

// open returns the local copy of the call's scope. The name of the region is empty for the parent.
func (s *Scopes) open(ctx context.Context, c *Call, name string) (*fabric.Fabric, error) {
	if name == "" {
		f, err := s.service.planet.Fabric(c.Tenant, c.FabricName)
		return f, s.explainLost(c, err)
	}
	info, err := s.Find(c, name)
	if err != nil {
		return nil, err
	}
	if !info.Member {
		return nil, s.OutsideError(c, info)
	}
	return s.service.Regions.Open(ctx, s.ref(c, name))
}

// Serve lets a gateway answer the requests that are sent to this location's regions.
func (s *Scopes) Serve(serve func(context.Context, *locationroute.Request) *locationroute.Reply) {
	if s.service.Regions != nil {
		s.members.Serve(serve)
		publishCall.Handle(s.service.Regions, s.servePublish)
	}
}

// Locate returns the way to a region for a request or a part of it, if the region's policy allows that, and whether this location is a
// member. The idempotency key may be empty. Locate may be called concurrently.
func (s *Scopes) Locate(r *Request, name, key string) (to *Elsewhere, member bool, err error) {
	c := r.Call
	info, err := s.Find(c, name)
	if err != nil {
		return nil, false, err
	}
	if s.leavesRegion(c, info) && !mayLeaveRegion(info.Outside, r.Operation) {
		return nil, false, s.OutsideError(c, info)
	}
	to = &Elsewhere{Place: InRegion, Members: s.members, MigratedAt: r.scope.migratedAt, Member: locationroute.Destination{Ref: s.ref(c, name), Location: r.scope.location}}
	if !info.Member {
		to.outsider = s
	}
	if at := r.scope.location; at != "" && !slices.Contains(info.Locations, at) {
		to.lost = lostLease(r, name)
	}
	// A broadcast to a room, which is LocalState, stores nothing that a later message could overtake.
	to.Member.Publishes = (r.Operation.PublishOnly && !r.Operation.LocalState || r.scope.publishes) && r.Envelope.Consistency != "eventual"
	to.Member.MayPublish = r.Operation.RunsCode && r.Envelope.Consistency != "eventual"
	to.Member.Commits = r.Operation.Commits && r.Envelope.Consistency != "eventual"
	if key != "" {
		to.Member.Key = c.Identity.Bearer() + "/" + key // retries must reach the same member
	}
	return to, info.Member, nil
}

// MergeSession adds the session token of a region's reply to c. lost names locations whose last writes the client saw but no replica still has.
func (s *Scopes) MergeSession(c *Call, token, lost string) {
	c.others = c.others.With(token, c.Tenant, c.FabricName)
	if lost != "" && !slices.Contains(c.lost, lost) {
		c.lost = append(c.lost, lost)
	}
}
