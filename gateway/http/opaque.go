package http

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/api/site"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/gateway/http/peer"
	"github.com/selvedge-db/selvedge/gateway/openapi"
	"github.com/selvedge-db/selvedge/internal/tracing"
)

// opaque takes a request that is no command through dispatch.Dispatcher.Route.
type opaque struct {
	w      http.ResponseWriter
	hr     *http.Request
	trip   dispatch.Trip
	server *Server       // of the last attempt; nil on a machine that has none
	route  *route        // nil until the request travels, or if it has none
	whole  *peer.Request // set once it must go to another location

	tenant, user string // as the last attempt has authenticated them, for the access log
	redeemed     string // for fileRelay
}

// serveOpaque answers a request wherever it belongs. The server may be nil.
func serveOpaque(d *dispatch.Dispatcher, s *Server, w http.ResponseWriter, hr *http.Request, hops int) {
	o := opaque{w: w, hr: hr, server: s, trip: dispatch.Trip{Deadline: hr.Header.Get(deadlineHeader), Hops: hops}}
	if err := d.Route(hr.Context(), &o.trip, o.attempt, o.forward); errors.Is(err, errNeedsPieces) {
		relayFile(&o)
	} else if err != nil {
		o.refuse(err)
	}
}

func (o *opaque) refuse(err error) {
	if o.server == nil {
		writeBareError(o.w, api.AsError(err))
		return
	}
	q := o.beginReply()
	defer q.end()
	q.WriteError(err)
}

// beginReply returns the request that writes, counts and logs a reply which no handler here has made.
func (o *opaque) beginReply() *request {
	q := o.server.begin(o.w, o.hr)
	q.operation, q.call.Tenant, q.call.Identity.User = o.route, o.tenant, o.user
	return q
}

// allRoutes finds operations for a machine that has no Server. New reports an error of the table.
var allRoutes = sync.OnceValues(func() (*routes, error) { return newRoutes(openapi.All(), nil) })

// describe completes the trip. A request that is answered at its first attempt does not need that.
func (o *opaque) describe() {
	q := request{hr: o.hr}
	table, err := allRoutes()
	if o.server != nil {
		table = o.server.routes
	}
	isSite := strings.HasPrefix(o.hr.URL.Path, site.Prefix)
	if !isSite && o.server != nil {
		_, isSite = o.server.siteOfHost(o.hr)
	}
	if o.route == nil && err == nil && !isSite && q.path.cut(o.hr.URL) == nil {
		o.route, _, _ = table.find(&q.path, o.hr.Method, query(o.hr.URL.RawQuery))
	}
	t := &o.trip
	t.Operation, t.Keyed, t.InTransaction = &noRoute, q.header("Idempotency-Key") != "", q.transaction() != ""
	if o.route != nil {
		t.Operation = &o.route.Spec
	} else if isSite && err == nil { // only the owner knows whether a handler answers
		t.Operation = &table.byID["visitFunction"].Spec
	}
	// A function may write on GET.
	t.Repeatable = q.isReadMethod() && o.hr.ContentLength == 0 && q.header("Upgrade") == "" && (o.route == nil || o.route.Retry == operation.Safe)
}

// updateDeadline passes on the time that is left after a wait.
func (o *opaque) updateDeadline() {
	if o.trip.Deadline != o.hr.Header.Get(deadlineHeader) {
		o.hr = o.hr.Clone(o.hr.Context())
		o.hr.Header.Set(deadlineHeader, o.trip.Deadline)
	}
}

// attempt implements dispatch.Attempt.
func (o *opaque) attempt(b *dispatch.Backend, fence dispatch.Fence) (err error) {
	o.server = b.Gateway(peer.Protocol).(*Server)
	o.updateDeadline()
	_, relayed := o.w.(*relay)
	if !relayed { // a machine without a Server forwards requests unchanged
		o.hr = o.server.fromSiteToAPI(o.hr)
	}
	switch routes := b.Service.Routes; {
	case routes == nil:
		err = o.answer(o.server.begin(o.w, o.hr))
	case !relayed && o.hr.Header.Get(peer.RelayHeader) != "":
		fromSet := o.trip.Hops > 0 && b.Service.Sets.Several() // a part of a batch has no hops
		err = peer.ServeRelayed(o.w, o.hr, routes.Follower() || fromSet, o.server.ServeForwarded)
	case routes.Follower() && !(o.server.followerMayAnswer(o.hr) && b.Dispatcher.CatchUp(o.hr.Context(), &o.trip, b)):
		err = new(api.Elsewhere)
	default:
		err = o.answerFenced(b, fence)
	}
	if err != nil {
		clear(o.w.Header())
		o.describe()
	}
	return err
}

func (o *opaque) answerFenced(b *dispatch.Backend, fence dispatch.Fence) error {
	ctx, cancel := context.WithCancel(o.hr.Context())
	defer cancel()
	reply := &fencedReply{ResponseWriter: o.w, fence: fence, cancel: cancel}
	defer reply.end()
	defer context.AfterFunc(b.Lifetime(), reply.abort)()
	q := o.server.begin(o.w, o.hr.WithContext(ctx))
	q.sent.ResponseWriter, q.fenced, q.api.Abort = reply, reply, reply.abort
	if err := o.answer(q); reply.err == nil {
		return err
	}
	return dispatch.ErrInDoubt
}

// answer serves the request here, or prepares it for the place that it returns.
func (o *opaque) answer(q *request) error {
	defer q.end()
	q.envelope.Routing.Redirect = peer.RedirectOf(o.hr.Context())
	o.server.answer(q)
	to := q.elsewhere
	if to == nil {
		return nil
	}
	q.rerouted, o.route = true, q.operation
	o.tenant, o.user = q.caller()
	if to.IsLocation() {
		if needsPieces(q) {
			o.redeemed = q.redeemed
			return errNeedsPieces
		}
		if _, err := q.read(); err != nil {
			return err
		}
		q.api.DeferAudit(to)
		o.whole = &peer.Request{Method: q.hr.Method, Target: q.hr.URL.RequestURI(), Host: q.hr.Host, Remote: q.hr.RemoteAddr, Header: q.hr.Header,
			Redirect: to.Redirect, MigratedAt: to.MigratedAt, Body: bytes.Clone(q.body),
			ReadOnly: q.operation.Retry == operation.Safe && (q.isReadMethod() || q.operation.ReadOnly())}
	}
	if o.hr = q.replay(o.hr); q.mount.function != "" || to.Place == api.OnMachine && q.operation == o.server.routes.byID["visitSite"] {
		o.hr = q.withHandler(o.hr)
	}
	if q.redeemed != "" && q.path.at(0) == "_ws" && q.query.get("otp") != "" {
		o.replaceOneTimePassword(q.redeemed)
	}
	return to
}

// replaceOneTimePassword replaces a one-time password, which the attempt has used up, by the credential that it stands for.
func (o *opaque) replaceOneTimePassword(authorization string) {
	o.hr = o.hr.Clone(o.hr.Context())
	o.hr.Header.Set("Authorization", authorization)
	others := slices.DeleteFunc(strings.Split(o.hr.URL.RawQuery, "&"), func(part string) bool { return strings.HasPrefix(part, "otp=") })
	o.hr.URL.RawQuery = strings.Join(others, "&")
}

// followerMayAnswer reports whether a follower should try to serve a request, rather than forward it to the owner. It does not authenticate.
func (s *Server) followerMayAnswer(hr *http.Request) bool {
	q := request{hr: hr, query: query(hr.URL.RawQuery)}
	switch {
	case s.delegatedHandler(hr) != "":
		return !s.backend.Starting.Load()
	case s.backend.Starting.Load() || hr.Method == http.MethodOptions || q.async() != "" || s.pages.at(hr.URL.Path) != nil || q.path.cut(hr.URL) != nil:
		return false
	case !api.IsViaOwner(hr.Context()) && (q.basic() || !s.hostServed(hr.Host)): // only the owner throttles passwords
		return false
	}
	op, _, _ := s.routes.find(&q.path, hr.Method, q.query)
	if op != nil && op.Machine == operation.OnFabricMachine && q.path.at(0) == "_ws" { // the fabric comes later in the path; see readStreamPath
		return q.query.get("otp") == "" // the owner knows which one-time passwords were used
	}
	return op != nil && s.service.FollowerMayRun(&op.Spec, q.path.fabric, false)
}

// forward implements dispatch.Forward.
func (o *opaque) forward(ctx context.Context, to dispatch.Destination) (err error) {
	o.describe()
	if to.Peer == nil {
		return o.toLocation(ctx, to.Location)
	}
	o.updateDeadline()
	switch w := o.w.(type) {
	case *relay:
		if to.ViaOwner { // otherwise there is no reply, and the sending location routes the request again
			w.delegateReply, err = peer.Relay(ctx, to, w.request)
		}
		w.delegated = err == nil
		return err
	case *recorder:
		return o.forwardRecorded(w, to)
	}
	return peer.ToMachine(o.w, o.hr, to, o.trip.Hops, o.patience(to))
}

// patience returns how long a machine may take to begin its reply. The deadline of an import or a batch counts for each of its parts, a
// backup has none, and a feed may wait for events, so these go on while the machine is alive.
func (o *opaque) patience(to dispatch.Destination) peer.Patience {
	op := o.trip.Operation
	if to.Timeout == 0 || op.Class == operation.Streams || op.Regional == operation.ByParts || op.LongRunning && op.Class == operation.Writes || op.ID == "backUp" {
		return peer.Patience{Timeout: to.Timeout, WhileAlive: true}
	}
	wait, _ := query(o.hr.URL.RawQuery).pollTime() // the peer refuses a malformed one
	return peer.Patience{Timeout: to.Timeout + wait}
}

func (o *opaque) toLocation(ctx context.Context, to *api.Elsewhere) error {
	q := o.beginReply()
	defer q.end()
	q.relay = nil
	span, _ := startSpan(o.server.service.Tracer, &o.route.Spec, o.hr)
	reply, err := dispatch.SendToLocation(tracing.NewContext(ctx, span), to, o.whole)
	if q.rerouted = err != nil; err == nil {
		maps.Copy(q.w.Header(), reply.Header)
		q.status = reply.Status
		q.w.WriteHeader(reply.Status)
		q.sendBody(reply.Body)
	}
	endSpan(span, &q.call, q.status, err)
	return err
}

// forwardRecorded forwards a request that has no connection of its own, such as a background job or a part of a batch.
func (o *opaque) forwardRecorded(w *recorder, to dispatch.Destination) error {
	// httputil.ReverseProxy reports a truncated reply only with a panic, and only if the context has an http.Server.
	hr := o.hr.Clone(context.WithValue(o.hr.Context(), http.ServerContextKey, o.server.http))
	defer func() {
		if p := recover(); p != nil {
			o.server.log.Warn("the reply from another machine was interrupted", "machine", to.Peer.Name(), "path", o.server.regions.loggedPath(hr), "cause", p)
			w.broken.Store(true)
		}
		w.header.Del("Date")
		w.header.Del("Content-Length")
	}()
	hr.Proto, hr.ProtoMajor, hr.ProtoMinor = "HTTP/1.1", 1, 1 // a recorder has no stream to flush
	for name, values := range hr.Header {
		if isInvalidHeader(name, values) {
			return api.Fail(api.BadParameter, "header %s has characters that HTTP forbids", quote(name))
		}
	}
	hr.Header.Del("Expect")
	hr.Header.Del("Upgrade")
	return peer.ToMachine(w, hr, to, o.trip.Hops, o.patience(to))
}

// isInvalidHeader reports whether a header has characters that HTTP forbids. The parts of a batch request can have such headers.
func isInvalidHeader(name string, values []string) bool {
	return name == "" || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`"(),/:;<=>?@[\]{}`, r) }) ||
		strings.ContainsFunc(strings.Join(values, ""), func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f })
}
