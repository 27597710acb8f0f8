package api

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api/lease"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// scopeRouter routes one request for data residency. Say that the fabric "shop" must keep its EU customers in the EU. Their rows live in
// the region "eu", a child fabric that only some locations, its members, store. Collections partitioned like that are placed. The others are
// global, and stay in "shop" itself, the parent. Before a machine is chosen, the router picks the scope (the parent or one region) from the
// request's header, key or body. At a non-member, the region's policy (Info.Outside) decides whether the request is forwarded or refused.
type scopeRouter struct {
	*Scopes
	request *Request
}

func (r *Request) router() scopeRouter { return scopeRouter{&r.service.Scopes, r} }

// Target describes the rows that a request addresses in its URL. Empty fields are unspecified.
type Target struct {
	Collection, Key string
	From            string      // the vertex whose outgoing edges it lists
	Lease           string      // the id of the open cursor or transaction that it continues
	Region          string      // a parameter in place of the header Selvedge-Region; a fabric without regions ignores it
	Body            value.Value // what stands for the body of a request without a Codec

	Operations []Operation         // of an atomic batch without a Codec
	Declared   *TransactionRequest // of a transaction that begins without a Codec
}

// scopeChoice is how a request was routed.
type scopeChoice struct {
	chosen   bool
	region   string // the chosen region, once it is known to exist
	location string // the location that holds the cursor or transaction
	split    bool   // the request covers all regions of its collection
	global   bool   // the request is about one global collection
	passedOn bool   // another member runs it and checks its caller, because this location cannot open the region

	publishes    bool // it is an atomic batch with a message
	mixedErasure bool // it is an erasure during an upgrade

	migratedAt int64 // of the parent; see Routing.MigratedAt
}

// Splits reports whether the handler must split the request over the regions of Target.Collection.
func (r *Request) Splits() bool { return r.scope.split }

// scopeName returns the name of the fabric or region that the request runs in.
func (e *Envelope) scopeName() string {
	if e.Region != "" {
		return region.FabricName(cmp.Or(e.Fabric, SystemFabric), e.Region)
	}
	return cmp.Or(e.Fabric, SystemFabric)
}

// needsRouting reports whether the request names a region, or could run in one of its fabric's regions.
func (s scopeRouter) needsRouting() bool {
	r := s.request
	return r.Envelope.Region != "" || (r.Operation.Regional != operation.InParent || r.Target.Region != "") && s.mayHaveRegions(r.Call.Tenant, r.Envelope.Fabric)
}

// checkRegionHeader refuses a region for an operation that cannot run in one.
func (s scopeRouter) checkRegionHeader() error {
	if r := s.request; r.Envelope.Region != "" && !r.Operation.Regional.TakesRegion() {
		return Fail(WrongScope, "%s does not run in a region", r.Operation.ID).WithHelp("Send it without `Selvedge-Region`. Definitions and rights belong to the whole fabric.")
	}
	return nil
}

// choose sets Envelope.Region to the region in which an authenticated request runs here, or returns an *Elsewhere.
func (s scopeRouter) choose() error {
	if !s.needsRouting() {
		return nil
	}
	r, e := s.request, s.request.Envelope
	if e.Region = cmp.Or(e.Region, r.Target.Region); e.Region != cmp.Or(r.Target.Region, e.Region) {
		return Fail(WrongScope, "the request names two regions, %s and %s", quote(e.Region), quote(r.Target.Region))
	}
	if err := s.checkRegionHeader(); err != nil {
		return err
	}
	r.scope.chosen = true
	resolver, err := s.openParent(r.context())
	if err == nil {
		e.Region, err = s.resolve(resolver)
		r.scope.mixedErasure = r.Operation.ID == "eraseSubject" && mayHaveOlderMembers(r.Call)
	}
	r.Call.Fabric = nil // the caller opens the chosen scope
	if err != nil || e.Region == "" {
		return err
	}
	return s.applyPolicy()
}

// openParent waits for the schema that the client has seen. It also checks rights, so that a refused client uploads nothing and learns no regions.
func (s scopeRouter) openParent(ctx context.Context) (none regional.Resolver, err error) {
	r := s.request
	c, e := r.Call, *r.Envelope
	e.Region, e.Session, e.Durability = "", "", ""
	if e.Consistency != "eventual" {
		e.Consistency = ""
	}
	if err := s.service.openFabric(ctx, c, &e); err != nil {
		return none, err
	}
	if err := s.awaitParent(ctx, c, r.Envelope); err != nil {
		return none, err
	}
	if err := s.awaitMigration(ctx, c.Fabric, e.Routing.MigratedAt); err != nil {
		return none, err
	}
	r.scope.migratedAt = c.Fabric.MigratedAt()
	if r.Envelope.Session != "" || e.Routing.MigratedAt > 0 { // the wait may have brought new rights
		if err := s.service.entitle(c); err != nil { // reloads them
			return none, err
		}
	}
	coll, exists := c.Fabric.Collection(r.Target.Collection)
	r.scope.global = exists && coll.Placement == nil && r.Envelope.Region == ""
	if r.Operation.Scope != operation.OfNothing { // OfNothing needs no permission itself; any parts are authorised one by one
		err = r.authorize(r.Operation, r.Resource)
	}
	return s.Resolver(c), err
}

// resolve returns the region of the request, or "" for the parent. A request that continues a cursor or transaction must run where that was
// opened: its id (Target.Lease) encodes the region and the location.
func (s scopeRouter) resolve(resolver regional.Resolver) (string, error) {
	r := s.request
	resolver.RequestedRegion = cmp.Or(r.Envelope.Region, r.Envelope.Routing.Redirect)
	if r.Target.Lease == "" {
		return s.resolveRows(resolver)
	}
	leaseRegion, location := lease.ParseID(r.Target.Lease)
	if leaseRegion == "" && r.continuesCursor() {
		return "", nil // even if the request names a region: a query for that region's aggregates runs in the parent (see applyPolicy)
	}
	if redirect := r.Envelope.Routing.Redirect; leaseRegion == "" && resolver.RequestedRegion == redirect && r.Call.findsScope() {
		return redirect, nil // see followTransaction
	}
	if resolver.RequestedRegion != "" && resolver.RequestedRegion != leaseRegion {
		return "", Fail(WrongScope, "the cursor or transaction was not opened in region %s", quote(resolver.RequestedRegion))
	}
	if p, _ := resolver.Placement(r.Target.Collection); p != nil && leaseRegion == "" {
		return "", regional.NeedsRegionError(r.Target.Collection)
	}
	resolver.RequestedRegion, r.scope.location = leaseRegion, location
	name, err := s.resolveRows(resolver)
	if err == nil && name != leaseRegion {
		err = Fail(WrongScope, "the transaction is for global collections, and cannot write region %s", name)
	}
	return name, err
}

func (s scopeRouter) resolveRows(resolver regional.Resolver) (string, error) {
	r := s.request
	class, t := r.Operation.Regional, &r.Target // class says which part of the request determines its region
	p, exists := resolver.Placement(t.Collection)
	switch {
	case exists && p == nil && r.Operation.Right == operation.Read && t.Lease == "" && resolver.RequestedRegion != "" &&
		(class == operation.ByKey || !mayHaveRegionalTwin(r.Call.Fabric, t.Collection)):
		_, err := resolver.Find(resolver.RequestedRegion) // every region sees the global documents
		return "", err
	case class == operation.ByBatch:
		searching := resolver
		defer s.searchShards(r, &searching)()
		return s.resolveBatch(searching)
	case class == operation.ByDeclaration:
		return s.resolveDeclaration(resolver)
	case p == nil, class == operation.ByHeaderMetadata: // no placed collection, or only its definition, which the parent has too
		return resolver.RequestedRegion, nil
	case class == operation.Unclassified:
		return "", Fail(WrongScope, "%s is not available for placed collections", r.Operation.ID)
	case class == operation.ByKey:
		return s.resolveKey(resolver, p)
	case t.From != "" && p.Field() == "_from" && (resolver.RequestedRegion != "" || len(vertexForms(r.Call.Fabric, t.From)) == 1):
		// edges are stored in the region of their source vertex
		return resolver.OfValue(p, value.String(t.From))
	case resolver.RequestedRegion != "": // the region refuses rows of another one
		return resolver.RequestedRegion, nil
	case class == operation.ByBody:
		doc, err := s.readObject()
		if err != nil {
			return "", err
		}
		if doc.Kind() == value.KindObject {
			return resolver.OfNewRow(p, "", doc)
		}
	}
	if r.Operation.Splits {
		r.scope.split = true
		return "", nil
	}
	if r.Operation.ListsEdges { // the parent reads them from all regions
		return "", nil
	}
	name, err := resolver.OfCollection(t.Collection, p)
	if r.Operation.Spans && hasCode(err, WrongScope) {
		return "", nil
	}
	return name, err
}

// readObject returns the body, or null if it is not a JSON object.
func (s scopeRouter) readObject() (value.Value, error) {
	if s.request.Codec == nil {
		return s.request.Target.Body, nil
	}
	return s.request.Codec.Object()
}

// mayLeaveRegion reports whether a policy lets the reply to an operation pass through a location outside the region.
func mayLeaveRegion(policy region.Policy, op *operation.Spec) bool {
	return policy.Releases(region.RowData) || policy.Releases(region.AggregateData) && op.Regional == operation.ByHeaderCount
}

// applyPolicy decides where a request for Envelope.Region runs. A member decides again for a forwarded request, by its own copy of the policy.
func (s scopeRouter) applyPolicy() error {
	r := s.request
	c, e := r.Call, r.Envelope
	info, err := s.Find(c, e.Region)
	if err != nil {
		return err
	}
	r.scope.region, r.scope.global = info.Name, false
	alreadyForwarded, replyLeaves := e.Routing.RegionChosen, e.Routing.Outsider || s.leavesRegion(c, info)
	if replyLeaves && r.Operation.Regional == operation.ByLiveQuery && info.Releases(region.AggregateData) {
		c.onlyRegion, e.Region = info.Name, ""
		return nil
	}
	if replyLeaves && !mayLeaveRegion(info.Outside, r.Operation) {
		isNewQuery := r.Operation.Regional == operation.ByQuery && !alreadyForwarded && r.Target.Lease == "" && r.Envelope.Routing.Redirect == ""
		if !info.Releases(region.AggregateData) || !isNewQuery {
			return s.OutsideError(c, info)
		}
		c.onlyRegion, e.Region = info.Name, "" // coordinate the query here, so that only aggregates leave the region
		return nil
	}
	c.outsider, c.spansScopes = replyLeaves, e.Routing.Redirect != ""
	c.readsParent = r.Operation.Class == operation.Queries || r.Target.Lease != ""
	// Only a command takes its redirect to the region's machine, which would send any other request back to the parent's.
	mustForward := e.Routing.Redirect != "" && r.amongMachines() && r.Codec != nil && !alreadyForwarded
	switch {
	case info.Member && !mustForward && (r.scope.location == "" || r.scope.location == s.location || alreadyForwarded):
		return nil
	case !e.Routing.RegionForwardable || alreadyForwarded:
		return s.OutsideError(c, info)
	case r.scope.mixedErasure: // the member may run 0.4.0, which lacks Subjects.checkVersions; the verb calls the region from here
		e.Region = ""
		return nil
	}
	// The owner makes all calls to other locations, and its handover waits only for those of its own requests.
	if err := r.deferToOwner(nil); err != nil && e.Routing.Redirect == "" {
		return err
	}
	return s.toMember()
}

// choosePublic is choose for an unauthenticated call of a public function.
func (s scopeRouter) choosePublic() error {
	c, e := s.request.Call, s.request.Envelope
	if strings.Contains(e.Fabric, ".") {
		return Fail(FunctionNotFound, "there is no such public function")
	}
	if c.via = e.Routing.From; e.Region == "" {
		return nil
	}
	err := s.applyPolicy()
	if err == nil {
		c.FabricName = e.scopeName()
	}
	return err
}

// checkCollection refuses a regional request about a collection that the region does not store. A transaction may read global ones.
func (s scopeRouter) checkCollection() error {
	r := s.request
	c, name := r.Call, r.Target.Collection
	if c.parent == nil || name == "" {
		return nil
	}
	if coll, ok := c.Fabric.Collection(name); ok && holdsRegionalRows(coll) {
		return nil
	}
	coll, ok := c.parent.Collection(name)
	switch {
	case !ok || c.open(name) != nil: // missing, or hidden from the caller; the handler must not create it in the region
		return Fail(CollectionNotFound, "%s", quote(name))
	case (coll.Placement == nil || c.spansScopes) && r.Target.Lease != "" && r.Operation.ReadOnly():
		return nil
	case coll.Derived && coll.Placement != nil && coll.Placement.Includes(c.Fabric.Scope.Region) && r.Operation.ReadOnly():
		return nil // the read waits until the region has built the materialized query
	}
	return regional.NotInRegionError(name, c.Fabric.Scope.Region)
}

// holdsRegionalRows reports whether a collection of a region is open to requests. Its system collections are not: they hold definitions.
func holdsRegionalRows(coll *fabric.Collection) bool {
	return coll.Placement != nil || !strings.HasPrefix(coll.Name, "_")
}

// maxRedirects bounds how often one place begins a request again in another region.
const maxRedirects = 8

// prepareRedirect resets the request and returns true if a query or script failed without effect because it must run in a region.
func (s scopeRouter) prepareRedirect(err error) bool {
	r, class := s.request, s.request.Operation.Regional
	if class != operation.ByQuery && class != operation.ByDeclaration || !r.routed || r.Target.Lease != "" || r.replyHasBegun() {
		return false
	}
	e, routing := AsError(err), &r.Envelope.Routing
	if routing.Redirect != "" && !routing.RegionChosen && NextRedirect(e) != "" {
		r.Envelope.Region = ""
	} else if r.Envelope.Region != "" || e.Code != WrongScope || e.Region == "" {
		return false
	}
	s.service.tenants.End(&r.Call.work) // charges the tenant for the first attempt
	r.visit.Leave()
	*r.Call, r.Envelope.Routing.Redirect = Call{}, e.Region
	return true
}

func (r *Request) replyHasBegun() bool { return r.Codec != nil && r.Codec.Status() != 0 }

// mayRelay reports whether this location may forward the request while it is still copying the fabric. It cannot tell yet which region
// the rows belong to, so the receiver could be outside that region.
func (s scopeRouter) mayRelay() bool {
	c := s.request.Call
	regions, err := s.list(c.Tenant, c.FabricName)
	return s.request.Operation.Regional == operation.InParent || parentName(c.FabricName) != c.FabricName || // the fabric is itself a region
		err == nil && !slices.ContainsFunc(regions, func(info regional.Info) bool { return !info.Releases(region.RowData) })
}

// toMember returns the *Elsewhere for the request's region, or its refusal.
func (s scopeRouter) toMember() error {
	r := s.request
	to, _, err := s.Locate(r, r.scope.region, r.Envelope.Idempotency)
	if err != nil {
		return err
	}
	return to
}

// NeedsRedaction reports whether the request may concern regional rows. Logs and audit entries then omit its path and its client.
// The tenant and the fabric are those in the URL, because the request may have failed before they were checked.
func (s *Scopes) NeedsRedaction(r *Request, tenant, fabricName string) bool {
	op := r.Operation
	switch {
	case r.scope.region != "":
		return true
	case r.scope.global, !s.mayHaveRegions(cmp.Or(tenant, r.Call.Tenant), fabricName):
		return false
	case op == nil, op.Regional == operation.ByPath, op.Regional == operation.ByParts: // the path or a nested request may name a region
		return true
	}
	return op.Regional != operation.InParent && (op.Data || !op.Fabric)
}

// redact removes from an audit entry what must stay in a region, because every location stores the audit log.
func (s scopeRouter) redact(e AuditEntry) AuditEntry {
	r := s.request
	if !s.NeedsRedaction(r, r.Envelope.Tenant, e.Fabric) {
		return e
	}
	e.Address, e.Subject = "", ""
	if strings.Contains(e.Collection, ":") { // a key in the place of the collection
		e.Collection = ""
	}
	if r.scope.region != "" {
		e.Fabric = region.FabricName(cmp.Or(e.Fabric, SystemFabric), r.scope.region)
	}
	return e
}
