package api

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/metering"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/api/ratelimit"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/tracing"
	"github.com/selvedge-db/selvedge/value"
)

// Request is one operation that a client asks for. Its caller sets the exported fields, and passes it to Service.Try, or to Service.Do
// or Service.Open if it cannot travel.
type Request struct {
	Operation *operation.Spec
	Envelope  *Envelope // the credential and the options that every request carries
	Call      *Call     // empty at first; Do fills in the caller and the open fabric for the handler
	Codec     Codec     // nil if the gateway has decoded the whole request and writes the reply after Do

	Resource    string // the fabric, collection or saved query for which the caller needs permission
	Transaction string // the id of the transaction that the client names
	Peer        string // the client's address, for the audit log
	BodyBytes   int    // received before admission, which charges them to the tenant

	// NamesStream says that Resource is the name of a stream of the kind StreamKind. Do replaces it by the stored name.
	NamesStream bool
	StreamKind  StreamKind

	Target Target // used to choose a region: a geo-partition of the fabric that only some locations store
	// NotFoundIsRefusal is for protocols that answer "not authorised" when a fabric or collection is missing or hidden from the
	// caller. The audit log then records a refusal too.
	NotFoundIsRefusal bool

	// Abort, unless nil, cuts the request off when its fabric is forced to move. It must not block.
	Abort func()
	// StreamsBody says that the handler reads the body as it arrives, so that BodyBytes is no measure of its work.
	StreamsBody bool
	// Admitted says that the request is part of one that has been counted, and has passed the limits of the caller and the tenant.
	Admitted bool

	service       *Service
	ctx           context.Context // the context passed to Do; it has no deadline if there is a Codec
	started       time.Duration
	scope         scopeChoice        // whether the request runs in the fabric itself or in one of its regions
	permit        ratelimit.Permit   // held against the rate limits of the end user or public function
	hasFeedTicket bool               // the credential is a feed ticket: a short-lived token that only opens change feeds
	ticketPurpose string             // the feeds that the ticket covers
	routed        bool               // it was passed to Try, so it may be sent elsewhere
	visit         machineroute.Visit // makes a move of the fabric wait for it
	tentative     bool               // set by TryWrites: a refusal is not audited, because the gateway then repeats each write alone
	unfinished    bool               // Do has not returned, so a Close comes from a panic
	auditedErr    error              // the error of a nested operation whose audit entry covers the whole request
}

// Verb is the handler of a request. It runs once the caller is authorised and admitted.
type Verb func(ctx context.Context, r *Request) error

// Codec lets Do read a request and write its reply in stages, so that no body is read for a caller who is refused. With a Codec the
// handler writes the reply itself, after it has called Request.Confirm.
type Codec interface {
	// ReadHeader fills in the Request and its Envelope, and starts the deadline. It is not called for public operations.
	ReadHeader() error
	// ReadBody is called after authorisation in a fabric and before admission, so that a slow upload holds no share of the processor.
	ReadBody() error
	// Context returns the context with the current deadline. Reading the body and the handler may renew it.
	Context() context.Context
	// Object returns the body, or null if it is not a JSON object, and renews the deadline.
	Object() (value.Value, error)
	// WriteError writes the reply of a failed request.
	WriteError(error)
	// Status returns the HTTP status of the reply.
	Status() int
	// Describe adds to an audit entry what only the gateway knows.
	Describe(*AuditEntry)
}

// Do is the request path of every gateway. It authenticates the caller, finds the fabric, authorises the operation, admits it under the
// tenant's limits, runs the handler, waits for the durability that the caller asked for, and writes the audit log.
func (s *Service) Do(ctx context.Context, r *Request, handler Verb) (err error) {
	r.service, r.ctx, r.started = s, ctx, s.Monotonic()
	defer func() { r.Close(err) }()
	r.unfinished = true
	err = r.execute(handler)
	r.unfinished = false
	return err
}

// Try is Do for a request that can travel. It returns an *Elsewhere if the request cannot run here.
func (s *Service) Try(ctx context.Context, r *Request, handler Verb) error {
	r.routed = true
	return s.Do(ctx, r, handler)
}

func (r *Request) execute(handler Verb) error {
	err := r.attempt(handler)
	for n := 0; err != nil && n < maxRedirects && r.router().prepareRedirect(err); n++ { // a query or script turned out to need a region
		err = r.attempt(handler)
	}
	if err != nil {
		err = r.router().followTransaction(err, handler)
	}
	if err == nil {
		return nil
	}
	if to := ElsewhereOf(err); to != nil && r.routed {
		to.Redirect = r.Envelope.Routing.Redirect
		return to
	}
	err = r.confirmFailure(err)
	if r.routed {
		err = r.advise(err)
	}
	if r.Codec != nil {
		r.Codec.WriteError(err)
	}
	return err
}

// attempt runs the request, and turns the failures that another place would not have into an *Elsewhere.
func (r *Request) attempt(handler Verb) error {
	err := r.run(handler)
	if err == nil {
		return nil
	}
	to := ElsewhereOf(err)
	switch {
	case r.Call.speculative: // the fabric's machine also reports the errors of a query
		return &Elsewhere{Machine: r.visit.Machine}
	case to != nil && to.Place == AtHolder && !r.router().mayRelay():
		return StillCopying(r.Call.FabricName, "the request may concern a region that allows no forwarding")
	case to == nil:
		return r.router().tryOtherMember(err)
	}
	return err
}

// Service returns the service in which the request runs.
func (r *Request) Service() *Service { return r.service }

// Open is the part of Do before the handler, for a request that lasts as long as a connection. The caller must call Request.Close
// even if Open fails.
func (s *Service) Open(ctx context.Context, r *Request) error {
	r.service, r.ctx, r.started = s, ctx, s.Monotonic()
	return r.preflight()
}

// Adopt lets DoWrite run on a request that was never opened, because its connection has ended with an earlier process.
func (r *Request) Adopt(s *Service) { r.service = s }

// Close releases what the request holds and writes its audit entry. The error says why the request ended.
func (r *Request) Close(err error) {
	if r.service == nil {
		return
	}
	c := r.Call
	defer r.finishVisit()
	c.billed = c.work.Tenant
	r.service.tenants.End(&c.work)
	r.permit.Release()
	if c.advanced != "" && errors.Is(r.ctx.Err(), context.Canceled) { // the caller has gone
		_ = r.service.cursors.Drop(c.owner(), c.advanced) // it may have expired
	}
	c.leaveTransaction()
	if to := ElsewhereOf(err); to != nil && r.routed {
		c.billed = nil
		r.DeferAudit(to)
		return
	}
	r.audit(err)
}

// DoNested authorises, runs and audits an operation that is part of a request. It uses the request's caller and admission.
func (r *Request) DoNested(op *operation.Spec, resource string, handler func() error) error {
	err := r.authorize(op, resource)
	if err == nil {
		err = handler()
	}
	if status := r.statusOf(err); r.isAudited(op, status) {
		e := r.auditEntry(op, resource, status)
		e.Coalesce = err != nil // an implicit operation that fails is tried again for every message
		r.service.audit.Record(r.router().redact(e))
		r.auditedErr = err
	}
	return err
}

// DoWrite runs a write that arrives over an open request, such as a message on a WebSocket, as a request of its own. The credential,
// the rights and the limits are therefore the current ones. The handler must authorise what it writes. DoWrite may be called from any
// goroutine; the id and the resource are for the audit log.
func (r *Request) DoWrite(ctx context.Context, id, resource string, handler Verb) error {
	return r.doWrite(ctx, id, resource, false, handler)
}

// TryWrites is DoWrite for several writes in one transaction. It does not audit an error with a status below 500, because the caller must
// then pass the writes to DoWrite.
func (r *Request) TryWrites(ctx context.Context, id string, handler Verb) error {
	return r.doWrite(ctx, id, "", true, handler)
}

func (r *Request) doWrite(ctx context.Context, id, resource string, tentative bool, handler Verb) error {
	if routes := r.service.Routes; routes != nil {
		if err := routes.Sync(ctx); err != nil { // the machine that leads this location may just have revoked a right
			return Wrap(ShuttingDown, err)
		}
		routes.Charge(machineroute.Fabric{Tenant: r.Call.Tenant, Name: r.Call.FabricName}, machineroute.RequestWork)
	}
	w := &struct { // one allocation for all four
		request  Request
		spec     operation.Spec
		envelope Envelope
		call     Call
	}{envelope: *r.Envelope}
	w.spec = operation.Spec{ID: id, Right: operation.Authenticated, Scope: operation.OfNothing, Class: operation.Writes, Fabric: true, Data: true,
		Regional: operation.ByHeader}
	w.envelope.Session, w.envelope.Consistency, w.envelope.Idempotency = "", "", ""
	w.envelope.Address = "" // the password was accepted, so wrong ones from the same address must not block it
	w.request = Request{Operation: &w.spec, Envelope: &w.envelope, Call: &w.call, Resource: resource, Peer: r.Peer, NotFoundIsRefusal: r.NotFoundIsRefusal, tentative: tentative}
	span := r.service.Tracer.Request(ctx, "", id)
	err := r.service.Do(tracing.NewContext(ctx, span), &w.request, handler)
	span.SetFabric(w.call.Tenant, w.call.FabricName)
	errcode.EndServerSpan(span, err)
	return err
}

func (r *Request) context() context.Context {
	if r.Codec != nil {
		return r.Codec.Context()
	}
	return r.ctx
}

func (r *Request) run(handler Verb) error {
	defer r.Call.leaveHandover()
	if err := r.preflight(); err != nil {
		return err
	}
	r.Call.request = r
	if err := r.router().runHandler(handler); err != nil || r.Codec != nil {
		return err
	}
	return r.Confirm(r.ctx, !r.Operation.ReadOnly())
}

// preflight runs the checks before the handler. Their order decides which error a client gets, so it is part of the public interface.
func (r *Request) preflight() error {
	op := r.Operation
	if r.routed && !op.Fabric && !op.OnAnySet && !r.service.Routes.InFirstSet() {
		return &Elsewhere{Machine: machineroute.OwnerOf(machineroute.FirstSet)}
	}
	if op.Right == operation.Public {
		return nil
	}
	if err := r.authenticate(); err != nil {
		return err
	}
	r.resolveStream()
	if err := r.router().holdWrite(); err != nil {
		return err
	}
	if !op.Fabric { // for operations in a fabric, openFabric has checked revocations
		if err := (EndUsers{r.service, r.Call}).checkRevocation(); err != nil {
			return err
		}
	}
	if op.Scope != operation.OfNothing { // the operation needs permission on some resource
		if err := r.Recheck(); err != nil {
			return err
		}
		if err := r.authorize(op, r.Resource); err != nil {
			return err
		}
		if err := r.service.endUsers.Authorize(&r.Call.Identity, op); err != nil {
			return err
		}
	}
	if err := r.router().checkCollection(); err != nil { // refuses a collection that the region does not store
		return err
	}
	if op.Fabric && r.Codec != nil {
		if err := r.Codec.ReadBody(); err != nil {
			return err
		}
	}
	if err := r.checkTicket(); err != nil {
		return err
	}
	if err := r.parseSystemDurability(); err != nil {
		return err
	}
	if err := r.admit(r.context()); err != nil {
		return err
	}
	r.Call.SpansRegions = op.Spans
	r.Call.namesTx, r.Call.continuesCursor = r.Transaction != "", r.continuesCursor()
	if r.Transaction != "" && op.Transaction == operation.TxJoined {
		return r.service.joinTransaction(r.context(), r.Call, r.Transaction)
	}
	if r.Transaction != "" && op.Transaction == operation.TxRefused && r.Codec == nil && !op.ReadOnly() {
		return Fail(TransactionOperation, "%s; commit or abort the transaction first", op.ID)
	}
	return nil
}

// authenticate identifies the caller. For an operation in a fabric, it opens that and waits for the writes in the session token.
func (r *Request) authenticate() error {
	if r.Codec != nil {
		if err := r.Codec.ReadHeader(); err != nil {
			return r.deferToOwner(err) // a follower forwards the request to the leader, which counts failed logins
		}
	}
	r.Envelope.Data, r.Envelope.metrics = r.Operation.Data, r.Operation.Metrics
	err := r.identifyAndOpen()
	if err == nil && r.Operation.Fabric && r.Envelope.Session != "" && !r.scope.chosen && r.router().needsRouting() {
		// The fabric became geo-partitioned during that wait, so the request must be routed again.
		*r.Call = Call{}
		r.visit.Leave()
		return r.identifyAndOpen()
	}
	return err
}

func (r *Request) identifyAndOpen() error {
	if r.Operation.Fabric && r.amongMachines() {
		return r.authenticateAndRoute(r.context())
	}
	if err := r.service.identify(r.context(), r.Call, r.Envelope); err != nil {
		return err
	}
	if !r.Operation.Fabric {
		return r.router().checkRegionHeader()
	}
	if err := r.router().choose(); err != nil {
		return err
	}
	return r.service.openFabric(r.context(), r.Call, r.Envelope)
}

// RedeemTicket returns the Authorization that a feed ticket stands for, and limits the request to the feeds of the ticket.
func (r *Request) RedeemTicket(ticket string) (authorization string, err error) {
	authorization, r.ticketPurpose, err = r.service.access.Redeem(ticket)
	r.hasFeedTicket = true
	return authorization, orNil(err)
}

// checkTicket refuses a feed ticket that does not cover the operation.
func (r *Request) checkTicket() error {
	if !r.hasFeedTicket {
		return nil
	}
	switch r.Operation.FeedTicket {
	case operation.TicketOfCollection:
		return r.Call.withinTicket(r.ticketPurpose, r.Resource)
	case operation.TicketOfFabric:
		return r.Call.withinTicket(r.ticketPurpose, "")
	default:
		return refuseFeedTicket(r.ticketPurpose)
	}
}

// parseSystemDurability applies the header Selvedge-Durability to the installation's metadata database, if the operation writes there.
func (r *Request) parseSystemDurability() error {
	if !r.Operation.WritesSystem || r.Envelope.Durability == "" {
		return nil
	}
	operatorTenant, c := r.service.access.Home(), r.Call
	system, err := r.service.planet.Fabric(operatorTenant, SystemFabric)
	if err != nil {
		return AsError(err)
	}
	c.system, c.copies = &Call{Tenant: operatorTenant, FabricName: SystemFabric, Fabric: system}, 0
	return c.system.parseCopies(r.Envelope.Durability)
}

// admit refuses a write to an overloaded fabric, except in a transaction. It applies the limits of the caller, and then those of its tenant.
func (r *Request) admit(ctx context.Context) error {
	if err := checkCopyRun(r.Call, r.Operation.ID); err != nil || r.Operation.Unmetered {
		return err
	}
	if f := r.Call.Fabric; f != nil && r.Operation.Class == operation.Writes && (r.Transaction == "" || r.Operation.Transaction != operation.TxJoined) {
		if err := f.Admission.Check(); err != nil {
			return AsError(err)
		}
	}
	if r.Admitted {
		return nil
	}
	if err := r.admitSubject(ctx); err != nil { // the rate limits of an end user
		return err
	}
	return r.admitTenant(ctx)
}

// admitTenant counts the request, and refuses it beyond its tenant's limits. When all cores are busy, it waits for the tenant's turn.
func (r *Request) admitTenant(ctx context.Context) error {
	op, c := r.Operation, r.Call
	if c.speculative {
		return r.admitSpeculative(ctx)
	}
	err := r.service.tenants.Begin(ctx, &c.work, c.Tenant, op.Class)
	if r.permit.Account != nil {
		c.work.Budget = r.permit.Account
	}
	if err == nil && op.MayGrowStorage() {
		err = c.work.CheckStorage()
	}
	if r.BodyBytes > 0 {
		c.Received(r.BodyBytes)
	}
	if err == nil || op.Class == operation.Calls && c.Identity.Admin() && errors.As(err, new(*metering.LimitError)) {
		return nil // no limit keeps the operator from managing the installation
	}
	return limitError(c, err)
}

// Confirm waits until the reply may be sent. If the caller asked for it, other locations must first have the data that the request read or wrote.
func (r *Request) Confirm(ctx context.Context, wrote bool) error {
	c := r.Call
	if c.needsSuccessor() { // an item of a bulk write has failed for that reason
		return errHasSuccessor()
	}
	if err := c.joined.settleScopes(); err != nil {
		return err
	}
	if c.speculative {
		return r.acceptSpeculative() // its consistency level needs no wait for other locations
	}
	if !wrote {
		if err := c.checkStrongRead(); err != nil {
			return err
		}
	}
	if c.needsOtherLocations() {
		if err := r.service.awaitDurability(ctx, c, wrote); err != nil {
			return err
		}
	}
	if wrote {
		return nil // the write is committed, so the reply must not be a refusal
	}
	return r.Recheck()
}

// confirmFailure is Confirm for an error reply: if the caller reads only fully replicated data, "not found" must hold everywhere too.
func (r *Request) confirmFailure(err error) error {
	if !r.Call.needsOtherLocations() || r.context().Err() != nil && !r.Call.needsDeputy() || AsError(err).Status >= http.StatusInternalServerError {
		return err
	}
	if waitErr := r.service.awaitDurability(r.context(), r.Call, AsError(err).Committed); waitErr != nil {
		return waitErr
	}
	return err
}

const (
	recheckAfter   = time.Second // a request younger than this is not authenticated again
	recheckTimeout = 3 * time.Minute
)

// Recheck authenticates the caller again if the request has waited, for example for another location or for its own body. It refuses
// a credential that was revoked or has expired in that time, and rights that have changed.
func (r *Request) Recheck() error {
	op := r.Operation
	if op == nil || op.Right == operation.Public || !op.Fabric || r.Call.Fabric == nil || r.scope.passedOn || r.service.Monotonic()-r.started < recheckAfter {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.ctx, recheckTimeout)
	defer cancel()
	return r.router().explainLostParent(reauthenticate(ctx, r.service, r.Call, *r.Envelope, r.Operation.Class == operation.Streams))
}
