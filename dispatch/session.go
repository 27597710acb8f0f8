package dispatch

import (
	"cmp"
	"context"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/dispatch/command"
)

// Session holds what a client keeps between commands. It outlives the backend. The gateway may change the exported fields between
// commands. A session runs one command at a time.
type Session struct {
	// Envelope has the credential, the fabric and the options. On a connection Run renews the session token, and clears the
	// idempotency key and BodyBytes, which belong to one command.
	api.Envelope
	Client     string // the client's IP address
	RegionHint string // like Region, but a fabric without regions ignores it
	BodyBytes  int    // the size of the command as the client has sent it
	// Transaction is the open transaction that commands join. On a connection Begin sets it, and Commit and Abort clear it. It stays
	// after a Commit that should be repeated, such as one in doubt.
	Transaction string
	// Operation, unless nil, replaces the operation of the command for rights, limits and the audit log.
	Operation *operation.Spec
	// PasswordAccepted exempts the session from the throttle, so that wrong passwords from the same address do not block it. The gateway
	// must clear it with a new credential, and when the password is refused.
	PasswordAccepted bool
	// Chained lets the next command of a connection go without a session token, if it runs where the last one has. Its verb must stay
	// within the fabric. Run clears it. Afterwards the Envelope may lack the token until RenewToken.
	Chained bool

	dispatcher *Dispatcher
	request    *api.Request // the last attempt on this machine
	trip       Trip
	remote     *Remote
	member     *api.Elsewhere // of a part whose region this location does not store
	hint       *readHint      // that the last attempt has followed, or nil
	leases     []lease
	position   *api.Position // stands for the token between chained commands; nil before the first
	passage
	connection bool
	borrowed   bool // the gateway ends the context of its commands when it shuts down
}

// NewSession begins the session of a connection. The gateway must call Close.
func (d *Dispatcher) NewSession(client string) *Session {
	s := d.newSession()
	s.Client, s.connection = client, true
	return s
}

func (d *Dispatcher) newSession() *Session {
	all := &struct { // one allocation for all four
		session  Session
		request  api.Request
		envelope api.Envelope
		call     api.Call
	}{}
	all.request.Envelope, all.request.Call = &all.envelope, &all.call
	all.session.dispatcher, all.session.request = d, &all.request
	return &all.session
}

// SessionOf returns a session for the one command that r describes. Afterwards r holds the last attempt on this machine.
func (d *Dispatcher) SessionOf(r *api.Request) Session {
	return Session{Envelope: *r.Envelope, Client: r.Peer, Transaction: r.Transaction, RegionHint: r.Target.Region, BodyBytes: r.BodyBytes,
		Operation: r.Operation, dispatcher: d, request: r, borrowed: true}
}

// Remote describes the peer that has answered the last command. It is nil if that was this machine, or nobody.
func (s *Session) Remote() *Remote { return s.remote }

// Sent charges the tenant for the reply to the last command.
func (s *Session) Sent(bytes int) { s.request.Call.EndSend(context.Background(), bytes, 0) }

// Run runs a command wherever it belongs. The context needs no deadline. Every error is one for errcode.From.
func Run[C command.Command[C, R], R any](ctx context.Context, s *Session, cmd C) (R, error) {
	var result, none R
	address := cmd.Address()
	s.begin(&address)
	here := func(b *Backend, fence Fence) error {
		return s.runHere(ctx, b, fence, &address, func(ctx context.Context, r *api.Request) (err error) {
			if err = s.position.Resume(ctx, r.Call); err == nil {
				result, err = Execute(ctx, b, r, cmd)
			}
			return err
		})
	}
	forward := func(ctx context.Context, to Destination) (err error) {
		s.RenewToken()
		result, err = send(ctx, s, to, cmd)
		if to.Location != nil {
			return s.checkHint(err)
		}
		return err
	}
	err := s.dispatcher.Route(ctx, &s.trip, here, forward)
	s.end(err)
	if s.connection {
		s.trackLeases(cmd, result, err)
	}
	if err != nil {
		return none, err
	}
	return result, nil
}

func (s *Session) begin(a *command.Address) {
	op := s.Operation
	if op == nil {
		op = operation.Find(a.Operation)
	}
	if !s.Chained {
		s.RenewToken()
	}
	s.remote, s.hint = nil, nil
	s.trip = Trip{Operation: op, Repeatable: op.ReadOnly() && op.Retry == operation.Safe, Keyed: s.Idempotency != "", InTransaction: s.Transaction != "",
		Deadline: s.Deadline, Hops: s.hops, query: a.Query, level: a.Level}
	s.Routing.Forwardable, s.Routing.RegionForwardable, s.Routing.Lease = s.Routing.From == "", true, cmp.Or(a.Target.Lease, s.Transaction)
	a.Target.Region = s.RegionHint
	if op.Transaction == operation.TxJoined {
		a.Target.Lease = s.Routing.Lease
	}
	if s.connection {
		*s.request.Call, s.Address = api.Call{}, s.throttledAddress()
	}
}

// throttledAddress returns the address by which wrong passwords are counted, or "" for another credential.
func (s *Session) throttledAddress() string {
	if scheme, _, _ := strings.Cut(s.Authorization, " "); !s.PasswordAccepted && strings.EqualFold(scheme, "basic") {
		return s.Client
	}
	return ""
}

// firstServerError is the lowest status after which a token may lack what the session had seen, because the wait for that has failed.
const firstServerError = 500

func (s *Session) end(err error) {
	if !s.connection {
		return
	}
	kept := s.Chained && err == nil && s.remote == nil && s.keepPosition()
	s.Idempotency, s.BodyBytes, s.Routing, s.Chained = "", 0, api.Routing{}, false
	if kept {
		s.Session = ""
		return
	}
	s.RenewToken()
	if err == nil || api.AsError(err).Status < firstServerError {
		s.Session = cmp.Or(s.answerer().Token, s.Session)
	}
}

func (s *Session) keepPosition() bool {
	if s.position == nil {
		s.position = new(api.Position)
	}
	return s.position.Keep(s.request.Call)
}

// RenewToken puts what chained commands have seen into the token of the Envelope.
func (s *Session) RenewToken() {
	if token := s.position.Take(); token != "" {
		s.Session = token
	}
}

// runHere is the Attempt of a command.
func (s *Session) runHere(ctx context.Context, b *Backend, fence Fence, a *command.Address, verb api.Verb) error {
	if b.Starting.Load() {
		return errStarting()
	}
	if s.member != nil {
		return s.member
	}
	hintKey, usesHints := s.hintKey(b, &a.Target)
	if usesHints {
		if to := s.followHint(b, hintKey); to != nil {
			return to
		}
	}
	s.hint = nil
	if b.Service.Routes.Follower() && !s.mayRunOnFollower(ctx, b) {
		return &api.Elsewhere{Machine: machineroute.Owner}
	}
	r := s.newAttempt(a)
	if s.viaOwner {
		ctx = api.ViaOwner(ctx)
	}
	attempt, polled := ctx, a.Brief && s.hasPlainDeadline(b)
	if !polled && (!s.borrowed || b.Service.Routes != nil) {
		attempt, r.Abort = context.WithCancel(ctx)
		defer r.Abort()
		defer context.AfterFunc(b.lifetime, r.Abort)()
	}
	timed, cancel, err := s.withDeadline(attempt, b, polled)
	if err != nil {
		return err
	}
	defer cancel()
	err = b.Service.Try(timed, r, verb)
	if to := api.ElsewhereOf(err); to != nil {
		if usesHints {
			b.readHints.put(hintKey, r.CacheRoute(to, hintKey.region), s.trip.began)
		}
		s.Routing.Redirect = to.Redirect
		return to
	}
	if aborted := err != nil && (attempt.Err() != nil || polled && b.lifetime.Err() != nil) && ctx.Err() == nil; aborted || fence.Err() != nil {
		*r.Call = api.Call{} // its session token could name writes that the takeover has lost
		return ErrInDoubt
	}
	return err
}

// hasPlainDeadline reports whether a client's command ends only with the default deadline, its context or the backend. Then a
// timeout.Poller can watch it, which costs a fraction of a timer and two registrations.
func (s *Session) hasPlainDeadline(b *Backend) bool {
	op := s.trip.Operation
	return (s.connection || s.borrowed) && b.Service.Routes == nil && s.trip.Deadline == "" && !op.LongRunning && !op.Stepwise
}

func (s *Session) withDeadline(ctx context.Context, b *Backend, polled bool) (context.Context, context.CancelFunc, error) {
	if !polled {
		return b.Service.WithDeadline(ctx, s.trip.Operation, s.trip.Deadline)
	}
	d, err := b.Service.TimeoutOf(s.trip.Operation, "")
	if err != nil {
		return nil, nil, err
	}
	timed, cancel := b.timeouts.Coarse(ctx, d)
	return api.FailFast(timed), cancel, nil
}

// newAttempt resets the request of the session.
func (s *Session) newAttempt(a *command.Address) *api.Request {
	r := s.request
	*r.Call, *r.Envelope = api.Call{}, s.Envelope
	*r = api.Request{Operation: s.trip.Operation, Envelope: r.Envelope, Call: r.Call, Resource: cmp.Or(a.Resource, a.Target.Collection),
		NamesStream: a.NamesStream, StreamKind: a.StreamKind,
		Transaction: s.Transaction, Peer: s.Client, BodyBytes: s.BodyBytes, Target: a.Target, Admitted: s.admitted, NotFoundIsRefusal: a.NotFoundIsRefusal}
	return r
}

func (s *Session) mayRunOnFollower(ctx context.Context, b *Backend) bool {
	if s.Address != "" && !s.viaOwner { // only the owner throttles passwords
		return false
	}
	return b.Service.FollowerMayRun(s.trip.Operation, s.Fabric, s.Transaction == "") && s.dispatcher.CatchUp(ctx, &s.trip, b)
}
