package api

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/access/guard"
	"github.com/selvedge-db/selvedge/api/lease"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/api/ratelimit"
	"github.com/selvedge-db/selvedge/api/readlog"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
)

// An interactive transaction that names no region begins in the parent, and reads the regions from there. At its first write of a
// placed row, that region begins a successor with the same reads. The client keeps its id: the parent redirects each later request,
// and the region knows the successor by that id too.

// succession is the part of a transaction that concerns its move to a region.
type succession struct {
	declared  TransactionRequest
	reads     readlog.Log
	successor string // in the parent: its id, once there is one
	clientID  string // of a successor
}

// successorCall returns the id of a successor, or nothing if it is asked for a commit that the region does not know.
var successorCall = call.Call[successorRequest, string]{Method: "transaction.1", From: call.AnyLocation, To: call.Region, Shows: region.RowData,
	ShowsFor: func(r *successorRequest) region.Data { return call.Unless(r.Declared == nil, region.RowData) },
	As:       func(r *successorRequest) (*call.Caller, error) { return call.DecodeCaller(r.Caller) },
	Valid:    func(r *successorRequest) bool { return !slices.Contains(r.Reads, nil) },
	Reply:    call.Text()}

type successorRequest struct {
	Caller []byte
	ID     string // the client's
	// Declared is nil to ask whether the successor has committed.
	Declared *TransactionRequest
	Reads    []*readlog.Read
	Copies   int
	TimeLeft time.Duration
}

// successors moves interactive transactions to regions.
type successors struct{ service *Service }

func errHasSuccessor() *Error {
	return Fail(WrongScope, "the transaction writes a region, where this request cannot follow it").
		WithHelp("Begin the transaction with the header `Selvedge-Region`.")
}

// needsSuccessor reports whether the call has tried to write a placed row in an interactive transaction of the parent.
func (c *Call) needsSuccessor() bool {
	return c.joined != nil && c.joined.wanted != "" && c.joined.succession != nil
}

// begin gives the call's transaction a successor. It returns the error with which the request leaves the parent.
func (k successors) begin(ctx context.Context, c *Call) error {
	s, j := k.service, c.joined
	if j.state.Tx().HasWrites() || j.acks.Len() > 0 {
		return Fail(WrongScope, "a transaction writes one region, or only global collections, but this one writes global collections and region %s", j.wanted).
			WithHelp("Use one transaction for each.")
	}
	if err := ContinuationsOf(s).CheckPolicy(c, j.wanted); err != nil {
		return err
	}
	reads, complete := j.succession.reads.Of(j.wanted)
	if !complete {
		return Fail(TransactionTooLarge, "it has read too much before its first write to region %s", j.wanted).
			WithHelp("Write earlier, or begin the transaction with the header `Selvedge-Region`.")
	}
	if err := k.checkResidency(c, reads); err != nil {
		return err
	}
	caller := s.Scopes.callerOf(c)
	if j.newest {
		caller.Consistency = "strong"
	}
	id, err := k.call(ctx, c, j.wanted, &successorRequest{caller.Encode(), j.id, &j.succession.declared, reads, j.copies, j.until - s.Monotonic()})
	if err != nil {
		j.doom("it could not continue in region " + j.wanted)
		return err
	}
	j.succession.successor, c.successor = id, id
	return errHasSuccessor()
}

// checkResidency refuses to send searches of an index to another location if a join may have filled them with values that must not go there.
func (k successors) checkResidency(c *Call, reads []*readlog.Read) error {
	scopes, j := &k.service.Scopes, c.joined
	target, err := scopes.Find(c, j.wanted)
	if err != nil || target.Member || !slices.ContainsFunc(reads, func(r *readlog.Read) bool { return r.Kind == readlog.Entries }) {
		return err
	}
	regions, err := scopes.list(c.Tenant, c.FabricName)
	for _, info := range regions {
		isOutside := func(location string) bool { return !slices.Contains(info.Locations, location) }
		if read, _ := j.succession.reads.Of(info.Name); len(read) > 0 && !info.Releases(region.RowData) && slices.ContainsFunc(target.Locations, isOutside) {
			return Fail(WrongScope, "the transaction has read region %s, whose policy forbids it to continue in region %s", info.Name, j.wanted).
				WithHelp("Use one transaction for each.")
		}
	}
	return err
}

func (k successors) call(ctx context.Context, c *Call, name string, r *successorRequest) (string, error) {
	return successorCall.Over(*r, ContinuationsOf(k.service).Carrier(ctx, c, name, locationroute.Destination{}))
}

func (k successors) serve(ctx context.Context, c *Call, in call.Inbound, r successorRequest) (string, error) {
	s := k.service
	if r.Declared == nil {
		if _, ended, err := s.findEnding(ctx, c, r.ID); !ended && k.localID(c, r.ID) == r.ID {
			return "", orNil(err)
		}
		return r.ID + "." + in.Region + "." + s.Scopes.location, nil
	}
	if in.Outsider {
		c.via = in.From
	}
	leave, err := ContinuationsOf(s).AwaitHandover(ctx, c)
	if err != nil {
		return "", err
	}
	defer leave()
	s.tenants.BeginBackground(ctx, &c.work, c.Tenant) // the parent's location has counted the request
	defer s.tenants.End(&c.work)
	t := &transaction{copies: r.Copies, until: s.Monotonic() + r.TimeLeft, succession: &succession{clientID: r.ID}}
	return s.beginTransaction(ctx, c, r.Declared, t, func() error {
		view := guard.Region(in.Region).Transaction(t.state, c.Rights)
		for _, read := range r.Reads {
			same, err := read.Repeat(view)
			if t.hasStaleReads = !same; !same || err != nil || ctx.Err() != nil {
				return cmp.Or(err, ctx.Err())
			}
		}
		return nil
	})
}

// localID returns the id of the open successor that a client's id means in a region, and otherwise id.
func (k successors) localID(c *Call, id string) string {
	if name, _ := lease.ParseID(id); name != "" || c.Fabric == nil || c.Fabric.Scope.Region == "" {
		return id
	}
	book, owner := k.service.transactions, c.owner()
	for _, open := range book.List(owner) {
		if t, ok := book.Peek(owner, open); ok && t.idForClient(open) == id {
			return open
		}
	}
	return id
}

func (t *transaction) idForClient(id string) string {
	if t.succession == nil {
		return id
	}
	return cmp.Or(t.succession.clientID, id)
}

// follow releases a transaction that has a successor, and notes that in the call. It stays open until the end for its cursors.
func (k successors) follow(c *Call, h *lease.Held[*transaction]) bool {
	t := h.Item
	if t.succession == nil || t.succession.successor == "" || c.continuesCursor {
		return false
	}
	if c.successor = t.succession.successor; c.endsTx {
		k.service.finished.add(ending{id: h.ID, owner: t.owner, successor: c.successor})
		h.Drop()
	} else {
		h.Return()
	}
	return true
}

// search looks for the successor of a transaction that this machine has forgotten, because the client would take "not found" for
// a rollback.
func (k successors) search(ctx context.Context, c *Call, id string) error {
	s := k.service
	if c.Fabric.Scope.Region != "" || !c.findsScope() {
		return nil
	}
	regions, err := s.Scopes.list(c.Tenant, c.FabricName)
	for _, info := range regions {
		if ContinuationsOf(s).CheckPolicy(c, info.Name) != nil {
			continue
		}
		successor, failed := k.call(ctx, c, info.Name, &successorRequest{Caller: s.Scopes.EncodeCaller(c), ID: id})
		if err = cmp.Or(err, failed); failed == nil && successor != "" {
			c.successor = successor
			return errHasSuccessor()
		}
	}
	return err
}

// continuesCursor reports whether the request's Target.Lease is a cursor.
func (r *Request) continuesCursor() bool {
	return r.Operation.Scope == operation.OfOwn && r.Operation.Transaction == operation.TxJoined
}

// followTransaction runs a request that has failed in the parent again, if its transaction continues in a region.
func (s scopeRouter) followTransaction(err error, handler Verb) error {
	r, c := s.request, s.request.Call
	if !r.routed || r.replyHasBegun() || r.StreamsBody && c.joined != nil { // its body is spent
		return err
	}
	if c.needsSuccessor() {
		err = successors{s.service}.begin(r.context(), c)
	}
	if c.successor == "" {
		return err
	}
	name, location := lease.ParseID(c.successor)
	c.leaveTransaction()
	r.permit.Release()
	s.service.tenants.End(&c.work)
	r.visit.Leave()
	*c, r.Envelope.Routing.Redirect, r.scope.location, r.permit = Call{}, name, location, ratelimit.Permit{}
	return r.attempt(handler)
}

// leaveTransaction releases the client's open transaction for its next request.
func (c *Call) leaveTransaction() {
	if c.joined != nil {
		c.joined.releaseScopes()
		c.joined.held.Return()
		c.joined = nil
	}
}
