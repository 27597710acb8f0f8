package api

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/compute/queryworker"
	"github.com/selvedge-db/selvedge/fabric"
)

// A location may be a Raft group of machines, led by the "owner". Each fabric is writable on one machine at a time; the rest have read replicas.

// authenticateAndRoute identifies the caller and opens the fabric, or returns an *Elsewhere: the request must wait or run on another machine.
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
		if router.openPassiveParent() {
			return r.deferToOwner(nil) // a follower's replica may be that of a dropped fabric
		}
	}
	c.FabricName = e.scopeName() // the fabric itself, or the chosen region
	need := r.routingNeed()
	if err := r.enterRoute(need); err != nil {
		return err
	}
	// A read may use this machine's read replica (c.followed). A query is only tried there (c.speculative): if it fails, the fabric's machine runs it.
	c.followed = need == machineroute.NeedReadable && r.visit.OnReadReplica
	c.speculative = c.followed && r.Operation.Machine == operation.OnAnyMachineIfShort
	var err error
	if needsFabric {
		err = s.Begin(ctx, c, e)
	} else {
		err = s.openFabric(ctx, c, e)
	}
	if c.followed && (err != nil || !r.canUseReadReplica() || s.SubjectLimits.hasLimits(ctx, c)) {
		return &Elsewhere{Machine: r.visit.Machine, NoReplica: err == nil && r.readsUnfollowedCollection()}
	}
	if r.Operation.Machine == operation.OnOwnerRecalling {
		r.visit.Leave() // the operation may move the fabric back to the leader, and that move must not wait for it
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
	to := ElsewhereOf(err)
	if err == nil || to != nil && to.Place != AtHolder || e.Routing.RegionChosen || r.context().Err() != nil {
		return err
	}
	ownerHasParent := IsViaOwner(r.ctx) || s.otherSet(c, "") != "" // perhaps as a passive copy
	if code := AsError(err).Code; to == nil && s.service.Routes.Follower() && ownerHasParent && (code == FabricNotFound || code == ReadOnly) {
		return &Elsewhere{Machine: machineroute.Owner} // this machine has not opened the fabric yet; if the owner sends the request back, it waits
	}
	return cmp.Or(r.enterRoute(machineroute.NeedWritable), err) // the parent's machine can fetch a token issuer's keys, and knows whether the parent is moving
}

// deferToOwner sends a refused request to the leader, which counts the failed logins of the whole location.
func (r *Request) deferToOwner(err error) error {
	if r.routed && r.service.Routes.Follower() && !IsViaOwner(r.ctx) {
		return &Elsewhere{Machine: machineroute.Owner}
	}
	return err
}

type viaOwnerKey struct{}

// ViaOwner marks a request or connection whose password the owner, or another location, has already throttled.
func ViaOwner(ctx context.Context) context.Context {
	return context.WithValue(ctx, viaOwnerKey{}, true)
}

// IsViaOwner reports whether a context comes from ViaOwner.
func IsViaOwner(ctx context.Context) bool { return ctx.Value(viaOwnerKey{}) != nil }

// FollowerMayRun reports whether it is worth trying an operation on a follower, before the caller's tenant is known.
func (s *Service) FollowerMayRun(op *operation.Spec, fabricName string, speculate bool) bool {
	switch op.Machine {
	case operation.OnOwner, operation.OnOwnerRecalling:
		return false
	case operation.OnAnyMachine:
		return true
	}
	return speculate && op.Machine == operation.OnAnyMachineIfShort || s.Routes.AnyDelegated(cmp.Or(fabricName, SystemFabric))
}

// amongMachines reports whether the request must find its machine.
func (r *Request) amongMachines() bool { return r.routed && r.service.Routes != nil }

// enterRoute makes a move of the fabric wait for the request, or returns an *Elsewhere.
func (r *Request) enterRoute(need machineroute.Need) error {
	if !r.amongMachines() {
		return nil
	}
	if r.visit.Abort == nil { // a drain reads it once the request has entered
		r.visit.Abort = r.Abort
	}
	return EnterRoute(r.service.Routes, &r.visit, machineroute.Fabric{Tenant: r.Call.Tenant, Name: r.Call.FabricName}, need)
}

// EnterRoute is machineroute.Table.Enter with an *Elsewhere as its error.
func EnterRoute(routes *machineroute.Table, visit *machineroute.Visit, f machineroute.Fabric, need machineroute.Need) error {
	err := routes.Enter(visit, f, need)
	if wrong, ok := errors.AsType[*machineroute.WrongMachineError](err); ok {
		return &Elsewhere{Machine: wrong.Machine, Fabric: f}
	}
	if err != nil {
		return &Elsewhere{Place: AfterMove, Fabric: f}
	}
	return nil
}

// UntilMove declares the request long-lived. A move of its fabric then ends the returned context, instead of waiting for the request.
func (r *Request) UntilMove() context.Context { return r.visit.MarkLongLived() }

// Moved reports whether a move of its fabric has told the request to end.
func (r *Request) Moved() bool { return r.visit.Drained() }

// workPerByte is the estimated processing time for each byte of a request's body.
const workPerByte = 20 * time.Nanosecond

// finishVisit lets the fabric move, and adds the request to its load. A write mostly waits for its commit, so its size counts instead of
// its duration.
func (r *Request) finishVisit() {
	switch op := r.Operation; {
	case !r.amongMachines():
	case r.Call.Fabric == nil:
		r.visit.Leave()
	case r.visit.OnReadReplica || op.Machine != operation.OnFabricMachine && op.Machine != operation.OnAnyMachineIfShort:
		r.visit.Finish(0) // moving the fabric would not move this work
	case op.Class == operation.Queries || r.StreamsBody:
		r.visit.Finish(machineroute.RequestWork + r.service.Monotonic() - r.started)
	default:
		r.visit.Finish(machineroute.RequestWork + time.Duration(r.BodyBytes)*workPerByte)
	}
}

func (r *Request) routingNeed() machineroute.Need {
	e := r.Envelope
	switch r.Operation.Machine {
	case operation.OnOwner, operation.OnOwnerRecalling:
		return machineroute.NeedOwnerCopy
	case operation.OnAnyMachineIfShort:
		if r.Codec != nil { // only a command is cheap to forward after it has run
			break
		}
		fallthrough
	case operation.OnAnyMachine:
		if r.Transaction == "" && !r.scope.split && e.Durability == "" && !e.Routing.Forwarded && isLocalConsistency(e.Consistency) {
			return machineroute.NeedReadable
		}
	}
	return machineroute.NeedWritable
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

// readsUnfollowedCollection reports whether the request is about a global collection that no read replica serves.
func (r *Request) readsUnfollowedCollection() bool {
	coll, ok := r.Call.Fabric.Collection(r.Resource)
	return ok && !r.Call.speculative && coll.Placement == nil && r.Envelope.Region == "" && !readableWhenFollowed(coll)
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

func isLocalConsistency(consistency string) bool {
	return consistency == "" || consistency == "session" || consistency == "eventual"
}

// readableWhenFollowed reports whether a read replica can serve a collection. It cannot if writes may be acknowledged before it has them (AllowAsync).
func readableWhenFollowed(coll *fabric.Collection) bool {
	return coll.HoldsDocuments() && !coll.Derived && !coll.AllowAsync && !coll.Promises.Strong() &&
		!strings.HasPrefix(coll.Name, "_") && isLocalConsistency(coll.Extra[extraConsistency])
}
