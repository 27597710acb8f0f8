package api

import (
	"cmp"
	"context"
	"strings"

	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/api/routing"
	"github.com/selvedge-db/selvedge/compute/queryworker"
	"github.com/selvedge-db/selvedge/fabric"
)

// A location may be a Raft group of machines, led by the "owner". Each fabric is writable on one machine at a time; the rest have read replicas.

// authenticateAndRoute identifies the caller and opens the fabric, or sets r.Detour: the request must wait or run on another machine.
func (r *Request) authenticateAndRoute(ctx context.Context) error {
	s, c, e := r.service, r.Call, r.Envelope
	if s.Routes.Follower() {
		e.Address = "" // the leader has already throttled wrong passwords by address
	}
	needsFabric := e.providerToken() != "" // an external JWT is verified after routing: its keys are in the fabric, which may be moving
	if needsFabric {
		c.Tenant = cmp.Or(e.Tenant, s.access.Home()) // the default is the operator's tenant
	} else if err := s.identify(ctx, c, e); err != nil {
		return r.deferToOwner(err)
	}
	if router := r.router(); router.needsRouting() { // the rows may be in a region, a geo-partition of the addressed (parent) fabric
		if err := router.chooseOnMachine(ctx, needsFabric); err != nil {
			return err
		}
		ctx, needsFabric = r.context(), false // reading the body renews the deadline
	}
	c.FabricName = e.scopeName() // the fabric itself, or the chosen region
	need := r.routingNeed()
	if err := r.enterRoute(need); err != nil {
		return err
	}
	// A read may use this machine's read replica (c.followed). A query is only tried there (c.speculative): if it fails, the fabric's machine runs it.
	c.followed = need == routing.NeedReadable && r.Visit.OnReadReplica
	c.speculative = c.followed && r.Operation.Machine == operation.OnAnyMachineIfShort
	var err error
	if needsFabric {
		err = s.Begin(ctx, c, e)
	} else {
		err = s.openFabric(ctx, c, e)
	}
	if c.followed && (err != nil || !r.canUseReadReplica() || s.SubjectLimits.hasLimits(ctx, c)) {
		r.Detour = &routing.WrongMachineError{Machine: r.Visit.Machine}
		return r.Detour
	}
	if r.Operation.Machine == operation.OnOwnerRecalling {
		r.Visit.Leave() // the operation may move the fabric back to the leader, and that move must not wait for it
	}
	return err
}

// chooseOnMachine chooses the request's region, possibly from a read replica of the parent. With identify, it first authenticates the caller.
func (s scopeRouter) chooseOnMachine(ctx context.Context, identify bool) (err error) {
	r := s.request
	c, e := r.Call, r.Envelope
	c.FabricName = cmp.Or(e.Fabric, SystemFabric)
	if identify {
		c.followed = !s.service.Routes.Runs(c.Tenant, c.FabricName)
		err = s.service.identify(ctx, c, e)
		c.followed = false
	}
	if err == nil {
		err = s.choose()
	}
	if err == nil || r.Detour != nil || e.Routing.RegionChosen || r.context().Err() != nil {
		return err
	}
	if code := AsError(err).Code; routing.IsViaOwner(r.ctx) && (code == FabricNotFound || code == ReadOnly) {
		return Fail(ReadOnly, "this machine is still opening fabric %q: repeat the request", c.FabricName)
	}
	return cmp.Or(r.enterRoute(routing.NeedWritable), err) // the parent's machine can fetch a token issuer's keys, and knows whether the parent is moving
}

// deferToOwner sends a refused request to the leader, which counts the failed logins of the whole location.
func (r *Request) deferToOwner(err error) error {
	if r.Visit != nil && r.service.Routes.Follower() && !routing.IsViaOwner(r.ctx) {
		r.Detour = &routing.WrongMachineError{Machine: routing.Owner}
	}
	return err
}

// enterRoute registers the request (r.Visit) so that a move of the fabric waits for it, or fails if it cannot run here now.
func (r *Request) enterRoute(need routing.Need) error {
	if r.Visit != nil {
		r.Detour = r.service.Routes.Enter(r.Visit, routing.Fabric{Tenant: r.Call.Tenant, Name: r.Call.FabricName}, need)
	}
	return r.Detour
}

func (r *Request) routingNeed() routing.Need {
	e := r.Envelope
	switch r.Operation.Machine {
	case operation.OnOwner, operation.OnOwnerRecalling:
		return routing.NeedOwnerCopy
	case operation.OnAnyMachineIfShort:
		if !r.Replayable { // the gateway could not forward the request after its body was read
			break
		}
		fallthrough
	case operation.OnAnyMachine:
		if r.Transaction == "" && r.Placement == nil && e.Durability == "" && !e.Routing.Forwarded && isLocalConsistency(e.Consistency) {
			return routing.NeedReadable
		}
	}
	return routing.NeedWritable
}

// canUseReadReplica reports whether a read replica can serve the request's collection or, for a query, the graph definitions and saved queries.
func (r *Request) canUseReadReplica() bool {
	f := r.Call.Fabric
	if !r.Call.speculative {
		coll, ok := f.Collection(r.Resource)
		return ok && readableWhenFollowed(coll)
	}
	for _, name := range [...]string{GraphsCollection, queryworker.Collection} {
		if coll, ok := f.Collection(name); ok && coll.AllowAsync {
			return false
		}
	}
	return true
}

// admitSpeculative waits for a CPU slot for a query on a read replica, but only briefly, because a move of the fabric would abort the query.
func (r *Request) admitSpeculative(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.service.Offload.Budget)
	defer cancel()
	return r.service.tenants.BeginSpeculative(ctx, &r.Call.work, r.Call.Tenant, r.Operation.Class)
}

// acceptSpeculative counts a query that succeeded on the read replica. Counting it earlier would count a forwarded query twice.
func (r *Request) acceptSpeculative() error {
	c := r.Call
	if err := c.work.Accept(); err != nil {
		return err
	}
	c.speculative = false
	c.Received(r.BodyBytes)
	r.service.counts.started.Add(1)
	return nil
}

// abandonSpeculative leaves a query to the fabric's machine, which also reports its errors.
func (r *Request) abandonSpeculative() {
	r.service.tenants.End(&r.Call.work)
	r.Detour = &routing.WrongMachineError{Machine: r.Visit.Machine}
}

func isLocalConsistency(consistency string) bool {
	return consistency == "" || consistency == "session" || consistency == "eventual"
}

// readableWhenFollowed reports whether a read replica can serve a collection. It cannot if writes may be acknowledged before it has them (AllowAsync).
func readableWhenFollowed(coll *fabric.Collection) bool {
	return coll.HoldsDocuments() && !coll.Derived && !coll.AllowAsync && !coll.Promises.Strong() &&
		!strings.HasPrefix(coll.Name, "_") && isLocalConsistency(coll.Extra[extraConsistency])
}
