package http

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"runtime/debug"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/forwarding"
	"github.com/selvedge-db/selvedge/gateway/openapi"
)

// forwardSlack is how long after the deadline of a forwarded request its reply is waited for: the holder tells best what it has waited for.
const forwardSlack = 2 * time.Second

// routing says whether the request can run at another location, and what it names there.
func (q *request) routing() api.Routing {
	o := q.operation
	if q.relay != nil || o == nil || !o.forwardable {
		return api.Routing{Forwarded: q.relay != nil}
	}
	if o.lease >= 0 {
		return api.Routing{Forwardable: true, Lease: q.path.at(o.lease)}
	}
	return api.Routing{Forwardable: true, Lease: q.transaction()}
}

// forward answers with the reply of another location. It is false when the request is to run here after all.
func (q *request) forward() (done bool, err error) {
	if _, err := q.read(); err != nil {
		return true, err
	}
	q.cancel()
	within, err := q.context()
	if err != nil {
		return true, err
	}
	defer q.cancel()
	deadline, fixed := within.Deadline()
	if !fixed { // the operation visits a whole collection
		deadline = in(q.server.clock, q.server.service.Limits().DeadlineMax)
	}
	ctx, cancel := context.WithDeadline(q.hr.Context(), deadline.Add(forwardSlack))
	defer cancel()
	reads := q.hr.Method == http.MethodGet || q.hr.Method == http.MethodHead
	reply, err := api.Forward(ctx, &q.call, &forwarding.Request{Method: q.hr.Method, Target: q.hr.URL.RequestURI(), Host: q.hr.Host, Remote: q.hr.RemoteAddr,
		Header: q.hr.Header, Body: q.body, ReadOnly: q.operation.Right != openapi.Open && (reads || q.operation.onlyReads())})
	if reply == nil {
		return err != nil, err
	}
	maps.Copy(q.w.Header(), reply.Header)
	q.status, q.forwarded = reply.Status, true
	q.w.WriteHeader(reply.Status)
	q.sendBody(reply.Body)
	return true, nil
}

// onlyReads reports whether the operation is read-only, regardless of its HTTP method.
func (r *route) onlyReads() bool {
	return r.Right == openapi.Read && (r.Limit == openapi.Reads || r.Limit == openapi.Queries)
}

// relay keeps the reply to a request that another location has forwarded.
type relay struct {
	recorder
	reply  forwarding.Reply
	cancel context.CancelFunc
}

// Write ends the request once its reply is too long to be kept.
func (r *relay) Write(b []byte) (int, error) {
	n, err := r.recorder.Write(b)
	if r.over {
		r.cancel()
	}
	return n, err
}

// ServeForwarded answers a request that another location has forwarded. It gives nil, and does nothing, once the server shuts down.
func (s *Server) ServeForwarded(ctx context.Context, r *forwarding.Request) *forwarding.Reply {
	if !s.relays.lock.TryRLock() {
		return nil
	}
	defer s.relays.lock.RUnlock()
	target, err := url.ParseRequestURI(r.Target)
	if s.streams.Err() != nil || err != nil {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.relays.open, cancel)()
	w := &relay{recorder: recorder{header: http.Header{}, limit: forwarding.MaxReply}, cancel: cancel}
	s.serveRelay(w, (&http.Request{Method: r.Method, URL: target, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Header: r.Header, Host: r.Host,
		RemoteAddr: r.Remote, Body: io.NopCloser(bytes.NewReader(r.Body)), ContentLength: int64(len(r.Body))}).WithContext(ctx))
	if w.over {
		w.broken.Store(false) // Write has done that
	}
	if w.over && r.ReadOnly {
		e := api.Fail(api.ReadOnly, "the fabric is being copied to this location, and a reply of more than %d bytes cannot be forwarded; "+
			"repeat the request later, or use the first location that GET /nearest lists", forwarding.MaxReply)
		w.over, w.status, w.body = false, e.Status, e.AppendJSON(nil)
		w.header.Set("Retry-After", fmt.Sprint(e.RetryAfter))
	}
	w.finish()
	w.reply.Status, w.reply.Header, w.reply.Body = w.status, w.header, w.body
	return &w.reply
}

// serveRelay is ServeHTTP without a connection, where a panic would end the process.
func (s *Server) serveRelay(w *relay, hr *http.Request) {
	defer func() {
		if p := recover(); p != nil {
			s.log.Error("a forwarded request failed", "method", hr.Method, "path", hr.URL.Path, "panic", p, "stack", string(debug.Stack()))
			w.broken.Store(true)
		}
	}()
	s.ServeHTTP(w, hr)
}
