package http

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/api/routing"
)

// A location can consist of several machines, and a request may arrive at any of them. One machine is the leader, called the owner, and the
// others are followers. Each fabric has one writer in the location, the machine that runs it: the owner, or a follower to which the owner
// has delegated it. The others have read-only replicas. A fabric moves when another machine becomes its writer.
//
// This file serves a request here if it can. Otherwise it forwards the request, or waits for the move to end and tries again.

// routeTimeout is how long a request without a deadline of its own waits for its fabric to move, or for a machine that does not answer.
const routeTimeout = 30 * time.Second

// MayAnswer reports whether a follower should try to serve a request, rather than forward it to the owner. It does not authenticate.
func (s *Server) MayAnswer(hr *http.Request) bool {
	viaOwner := routing.IsViaOwner(hr.Context())
	q := request{hr: hr, query: query(hr.URL.RawQuery)}
	switch {
	case s.starting.Load() || s.streams.Err() != nil: // starting, or shutting down, which cancels the context s.streams
		return false
	case q.header(relayHeader) != "": // the owner passes on a request that another location has forwarded
		return viaOwner
	case hr.Method == http.MethodOptions || q.async() != "" || s.pages.at(hr.URL.Path) != nil || q.path.cut(hr.URL) != nil:
		return false
	case !viaOwner && (q.basic() || !s.hostServed(hr.Host)): // only the owner checks Basic passwords, because it throttles the attempts
		return false
	}
	op, _, _ := s.routes.find(&q.path, hr.Method, q.query)
	// op.Machine says where an operation can run. OnAnyMachineIfShort marks queries, which may be tried on a read-only replica.
	if op != nil && op.Machine == operation.OnAnyMachineIfShort {
		return hasShortBody(hr) && q.transaction() == "" || s.service.Routes.AnyDelegated(cmp.Or(q.path.fabric, api.SystemFabric))
	}
	if op == nil || op.Machine != operation.OnFabricMachine {
		return op != nil && op.Machine == operation.OnAnyMachine
	}
	if q.path.at(0) == "_ws" { // a WebSocket address may name its fabric after the prefix; see readStreamPath
		return q.query.get("otp") == "" // the owner knows which one-time passwords were used
	}
	return s.service.Routes.AnyDelegated(cmp.Or(q.path.fabric, api.SystemFabric))
}

// dispatch routes one request to the machine that can serve it, in a location with several machines.
type dispatch struct {
	server  *Server
	w       http.ResponseWriter
	hr      *http.Request
	cancel  context.CancelFunc
	visit   routing.Visit // registers the request, so that a move of its fabric waits for it
	aborted bool          // written under the lock of the routing table, and read once the request is unregistered
	body    []byte        // non-nil if the request can be replayed

	cancelDetached atomic.Pointer[context.CancelFunc] // cancels work that request.detach has moved to another context

	// The outcome of the last attempt:
	detour error // why this machine did not serve the request, so that it must be routed again; see api.Request.Detour
	fabric routing.Fabric
}

// run answers the request here or forwards it, and retries while its fabric moves. It reports whether it forwarded the request.
func (d *dispatch) run() (forwarded bool) {
	s := d.server
	// Unwrap another location's request, which the owner has passed on. It is then served with a *relay as its writer.
	if _, relayed := d.w.(*relay); !relayed && d.hr.Header.Get(relayHeader) != "" {
		d.acceptRelayed()
		return false
	}
	if d.maySpeculate() { // a query may be tried on the read-only replica first, and then replayed at the writer
		if err := d.bufferBody(); err != nil {
			d.refuse(err)
			return false
		}
	}
	began := s.service.Monotonic()
	if d.attempt(); d.detour == nil {
		return false
	}
	timeout, err := time.ParseDuration(d.hr.Header.Get("Selvedge-Deadline"))
	explicit := err == nil && timeout > 0
	if !explicit {
		timeout = routeTimeout
	}
	remaining := func() time.Duration { return began + timeout - s.service.Monotonic() }
	if explicit && d.body != nil {
		d.setDeadline(remaining())
	}
	for d.detour != nil && !d.forward() {
		ctx, cancel := context.WithTimeout(d.hr.Context(), remaining())
		stop := context.AfterFunc(s.streams, cancel)
		err := errors.Join(s.service.Routes.AwaitMove(ctx, d.fabric), ctx.Err(), s.streams.Err())
		stop()
		cancel()
		if err != nil {
			return d.giveUp()
		}
		if explicit {
			d.setDeadline(remaining())
		}
		d.attempt()
	}
	return d.detour != nil
}

func (d *dispatch) setDeadline(remaining time.Duration) {
	d.hr = d.hr.Clone(d.hr.Context())
	d.hr.Header.Set("Selvedge-Deadline", max(remaining, time.Millisecond).Truncate(time.Millisecond).String())
}

// attempt serves the request on this machine, or sets d.detour without any other effect.
func (d *dispatch) attempt() {
	s, routes := d.server, d.server.service.Routes
	// Sync waits until this follower has every write that the location has acknowledged.
	if routes.Follower() && (!s.MayAnswer(d.hr) || routes.Sync(d.hr.Context()) != nil) {
		d.detour = &routing.WrongMachineError{Machine: routing.Owner}
		return
	}
	var ctx context.Context
	ctx, d.cancel = context.WithCancel(d.hr.Context())
	defer d.cancel()
	q := s.pool.Get().(*request)
	q.start(s, d.w, d.hr.WithContext(ctx))
	d.visit, d.aborted = routing.Visit{Abort: d.abort}, false
	q.dispatch, q.api.Visit, q.api.Replayable = d, &d.visit, d.body != nil
	defer q.end()
	defer d.finishVisit(q)
	s.answer(q)
	d.detour, d.fabric = q.api.Detour, routing.Fabric{Tenant: q.call.Tenant, Name: q.call.FabricName}
	if d.detour != nil {
		if q.whole && d.body == nil { // the attempt has read the whole body to find the geo-partition of its rows
			d.saveBodyForReplay(q.body)
		}
		d.rewind()
	}
	if d.detour != nil && q.redeemed != "" && q.path.at(0) == "_ws" && q.query.get("otp") != "" {
		d.replaceOneTimePassword(q.redeemed) // redeemed is the Authorization header that the password was exchanged for
	}
}

// abort cuts the request off as a shutdown does. It sets the connection's deadlines to a time in the past (brokenOff).
func (d *dispatch) abort() {
	d.aborted = true
	control := http.NewResponseController(d.w)
	_, _ = control.SetReadDeadline(brokenOff), control.SetWriteDeadline(brokenOff)
	d.cancel()
	if cancel := d.cancelDetached.Load(); cancel != nil {
		(*cancel)()
	}
}

// workPerByte is the estimated processing time for each byte of a request's body.
const workPerByte = 20 * time.Nanosecond

// finishVisit unregisters the request from the routing table, and reports its estimated load. A write spends most of its time
// waiting for its commit, so its size counts instead of its duration.
func (d *dispatch) finishVisit(q *request) {
	switch op := q.api.Operation; {
	case q.call.Fabric == nil:
		d.visit.Leave()
	case d.visit.OnReadReplica || op.Machine != operation.OnFabricMachine && op.Machine != operation.OnAnyMachineIfShort:
		// Report no load if another machine runs the fabric (OnReadReplica), or if the operation is not tied to the machine that runs it.
		d.visit.Finish(0)
	case op.Class == operation.Queries || q.upload != nil:
		d.visit.Finish(routing.RequestWork + d.server.service.Monotonic() - q.started)
	default:
		d.visit.Finish(routing.RequestWork + time.Duration(q.api.BodyBytes)*workPerByte)
	}
	if d.aborted {
		d.abort() // the handler may have extended the deadlines, and an empty reply would mean success
	}
}

// replaceOneTimePassword replaces a one-time password, which the attempt has used up, by the credential that it stands for.
func (d *dispatch) replaceOneTimePassword(authorization string) {
	d.hr = d.hr.Clone(d.hr.Context())
	d.hr.Header.Set("Authorization", authorization)
	others := slices.DeleteFunc(strings.Split(d.hr.URL.RawQuery, "&"), func(part string) bool { return strings.HasPrefix(part, "otp=") })
	d.hr.URL.RawQuery = strings.Join(others, "&")
}

// giveUp ends the wait for a fabric and refuses the request. If this machine is shutting down, it first tries to forward it to the next owner.
func (d *dispatch) giveUp() (forwarded bool) {
	code := api.DeadlineExceeded
	if d.server.streams.Err() != nil {
		if d.detour = (&routing.WrongMachineError{Machine: routing.Owner}); d.forward() {
			return true
		}
		code = api.ShuttingDown
	}
	d.refuse(api.Fail(code, "the fabric is moving to another machine, or its machine does not answer").WithHelp("Nothing was written. Repeat the request."))
	return false
}

func (d *dispatch) refuse(err error) {
	q := d.server.pool.Get().(*request)
	q.start(d.server, d.w, d.hr)
	defer q.end()
	q.WriteError(err)
}

// forward lets another machine answer. It returns false if the request must be routed again.
func (d *dispatch) forward() bool {
	var to *routing.WrongMachineError
	if !errors.As(d.detour, &to) {
		return false
	}
	switch w := d.w.(type) {
	case *relay:
		return d.forwardRelayed(w, to.Machine)
	case *recorder:
		return d.forwardRecorded(w, d.hr, to.Machine)
	}
	return d.server.service.Routes.Peers().ForwardHTTP(d.w, d.hr, to.Machine)
}

// forwardRecorded forwards a request that has no connection of its own, such as a background job or a part of a batch. w buffers the reply.
func (d *dispatch) forwardRecorded(w *recorder, hr *http.Request, machine string) (answered bool) {
	// httputil.ReverseProxy reports a truncated reply only with a panic, and only if the context has an http.Server.
	hr = hr.Clone(context.WithValue(hr.Context(), http.ServerContextKey, d.server.http))
	defer func() {
		if p := recover(); p != nil {
			d.server.log.Warn("the reply from another machine was interrupted", "machine", machine, "path", d.server.regions.loggedPath(hr), "cause", p)
			answered = true
			w.broken.Store(true)
		}
		w.header.Del("Date")
		w.header.Del("Content-Length")
	}()
	hr.Proto, hr.ProtoMajor, hr.ProtoMinor = "HTTP/1.1", 1, 1 // a recorder has no stream to flush
	for name, values := range hr.Header {
		if isInvalidHeader(name, values) {
			d.refuse(api.Fail(api.BadParameter, "header %s has characters that HTTP forbids", quote(name)))
			return true
		}
	}
	hr.Header.Del("Expect")
	hr.Header.Del("Upgrade")
	return d.server.service.Routes.Peers().ForwardHTTP(w, hr, machine)
}

// isInvalidHeader reports whether a header has characters that HTTP forbids. The parts of a batch request can have such headers.
func isInvalidHeader(name string, values []string) bool {
	return name == "" || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`"(),/:;<=>?@[\]{}`, r) }) ||
		strings.ContainsFunc(strings.Join(values, ""), func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f })
}

// onStop calls cancel when a long-lived request must end: at a shutdown, which cancels the context e.streams, and when its
// fabric moves. visit is the request's registration in the routing table, or nil.
func (e *ending) onStop(visit *routing.Visit, cancel func()) (undo func()) {
	undoShutdown := context.AfterFunc(e.streams, cancel)
	if visit == nil {
		return func() { undoShutdown() }
	}
	undoMove := context.AfterFunc(visit.MarkLongLived(), cancel)
	return func() { undoShutdown(); undoMove() }
}

// stopped reports whether the server is shutting down or the visit's fabric is moving.
func (e *ending) stopped(visit *routing.Visit) bool { return e.streams.Err() != nil || visit.Drained() }
