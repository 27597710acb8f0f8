package http

import (
	"bytes"
	"io"
	"net/http"

	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/gateway/http/peer"
	"github.com/selvedge-db/selvedge/internal/tracing"
)

// The handler of an operation with Spec.Command decodes a command, calls run once, and encodes the result. A request with a short body
// does so at once, and the command travels. Any other request is opaque: it travels as HTTP, and its handler runs after authorisation.

// run runs the command of a request.
func run[C command.Command[C, R], R any](q *request, cmd C) (R, error) {
	b := q.server.backend
	if !q.isCommand {
		return dispatch.Execute(q.ctx, b, &q.api, cmd)
	}
	q.session, q.dispatched = b.Dispatcher.SessionOf(&q.api), true
	return dispatch.Run(q.hr.Context(), &q.session, cmd)
}

// serveCommand answers a request as a command. Otherwise it has no effect, and returns the request to serve as an opaque one.
func (s *Server) serveCommand(w http.ResponseWriter, hr *http.Request) (opaque *http.Request) {
	if hr.ContentLength < 0 || hr.ContentLength > min(maxShortBodyBytes, s.bodyBytes) || len(hr.Header["Expect"]) > 0 || s.backend.Starting.Load() {
		return hr
	}
	q := s.begin(w, hr)
	defer q.end()
	if !q.readCommandHeader() {
		q.rerouted = true
		return hr
	}
	if hr.ContentLength > 0 {
		if _, err := q.read(); err != nil {
			q.WriteError(err)
			return nil
		}
	}
	var span *tracing.Span
	span, q.hr = startSpan(s.service.Tracer, &q.operation.Spec, hr)
	q.warnOfUnsafeKey()
	err := q.operation.handle(q)
	// A malformed request fails again as an opaque one, but only after the checks whose errors come first.
	if q.rerouted = !q.dispatched; q.rerouted {
		clear(w.Header())
		return q.replay(hr)
	}
	if err != nil {
		q.WriteError(err)
	}
	endSpan(span, &q.call, q.status, err)
	return nil
}

// readCommandHeader reports whether the request is a plain call of an operation with a command.
func (q *request) readCommandHeader() bool {
	s, hr := q.server, q.hr
	if hr.Method == http.MethodOptions || q.path.cut(hr.URL) != nil {
		return false
	}
	r, _, _ := s.routes.find(&q.path, hr.Method, q.query)
	if r == nil || !r.Command || s.routes.lacksName(&q.path, hr.Method, r) || !s.hostServed(hr.Host) || q.async() != "" || q.header(peer.RelayHeader) != "" {
		return false
	}
	if strong, err := q.query.flag("strongConsistency", false); strong || err != nil { // see checkStrongConsistency
		return false
	}
	q.operation, q.api.Operation, q.isCommand = r, &r.Spec, true
	if q.readOperation() != nil || q.refuseTransaction() != nil {
		return false
	}
	q.fill()
	return true
}

// replay returns hr, or a copy that has the body again if q has read it.
func (q *request) replay(hr *http.Request) *http.Request {
	if !q.whole {
		return hr
	}
	hr = hr.Clone(hr.Context())
	hr.Body, hr.ContentLength, hr.TransferEncoding = http.NoBody, int64(len(q.body)), nil
	if len(q.body) > 0 {
		hr.Body = io.NopCloser(bytes.NewReader(bytes.Clone(q.body)))
	}
	hr.Header.Del("Expect")
	return hr
}

// caller returns the tenant and the user of the request, which another machine may have authenticated.
func (q *request) caller() (tenant, user string) {
	if remote := q.session.Remote(); remote != nil {
		return remote.Tenant, remote.User
	}
	return q.call.Tenant, q.call.Identity.User
}
