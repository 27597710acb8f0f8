package http

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"runtime/debug"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/gateway/http/peer"
)

// routing reports whether the request can be, or has been, forwarded to another location. A location forwards while it is still
// copying the fabric, or if the rows are restricted to a set of locations (a region, such as "eu") to which it does not belong.
// Server.region is unrelated: it holds the name of this location.
func (q *request) routing() api.Routing {
	o := q.operation
	canRunElsewhere := o != nil && o.forwardable
	if q.relay != nil {
		sent, thisLocation := q.relay.request, q.server.region[0]
		return api.Routing{Forwarded: sent.From != thisLocation, RegionForwardable: canRunElsewhere, From: sent.From, RegionChosen: sent.Region != "",
			Redirect: sent.Redirect, MigratedAt: sent.MigratedAt, Outsider: sent.Outsider} // set if the sender does not store the region
	}
	if !canRunElsewhere {
		return api.Routing{}
	}
	if o.leaseSegment >= 0 { // the path names a cursor or transaction
		return api.Routing{Forwardable: true, RegionForwardable: true, Lease: q.path.at(o.leaseSegment)}
	}
	return api.Routing{Forwardable: true, RegionForwardable: true, Lease: q.transaction()}
}

// relay buffers the reply to a request that another location has forwarded.
type relay struct {
	recorder
	reply  peer.Reply
	cancel context.CancelFunc

	request       *peer.Request
	delegated     bool        // the fabric runs on another machine
	delegateReply *peer.Reply // that machine's reply; nil if the request has had no effect
}

// Write cancels the request once its reply is too long to buffer.
func (r *relay) Write(b []byte) (int, error) {
	n, err := r.recorder.Write(b)
	if r.over { // the reply has exceeded recorder.limit
		r.cancel()
	}
	return n, err
}

// ServeForwarded answers a request that another location has forwarded. During shutdown it returns nil without effect.
func (s *Server) ServeForwarded(ctx context.Context, r *peer.Request) *peer.Reply {
	target, err := url.ParseRequestURI(r.Target)
	if s.streams.Err() != nil || err != nil { // s.streams ends at shutdown
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.backend.Lifetime(), cancel)()
	w := &relay{recorder: recorder{header: http.Header{}, limit: peer.MaxReply}, cancel: cancel, request: r}
	if r.From == s.region[0] { // this location sent the request, so the reply is not limited by a link between locations
		w.limit = math.MaxInt64
	}
	s.serveRelay(w, (&http.Request{Method: r.Method, URL: target, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Header: r.Header, Host: r.Host,
		RemoteAddr: r.Remote, Body: io.NopCloser(bytes.NewReader(r.Body)), ContentLength: int64(len(r.Body))}).WithContext(ctx))
	if w.delegated {
		return w.delegateReply
	}
	if w.over {
		w.broken.Store(false) // the cancellation by Write is not a broken reply
	}
	if w.over && r.ReadOnly {
		e := api.ReplyTooLarge(r.Region)
		if e.RetryAfter > 0 {
			w.header.Set("Retry-After", fmt.Sprint(e.RetryAfter))
		}
		w.over, w.status, w.body = false, e.Status, e.AppendJSON(nil)
		w.header.Set("Content-Type", "application/json; charset=utf-8")
		for _, name := range []string{"Content-Length", "Content-Range", "Etag"} { // they describe the discarded body
			w.header.Del(name)
		}
	}
	w.finish() // sets an error status if the reply was too long or broke off
	w.reply.Status, w.reply.Header, w.reply.Body = w.status, w.header, w.body
	return &w.reply
}

// serveRelay recovers from a panic, which would end the process outside an HTTP server.
func (s *Server) serveRelay(w *relay, hr *http.Request) {
	defer func() {
		if p := recover(); p != nil {
			s.log.Error("a forwarded request failed", "method", hr.Method, "path", s.regions.loggedPath(hr), "panic", p, "stack", string(debug.Stack()))
			w.broken.Store(true)
		}
	}()
	serveOpaque(s.backend.Dispatcher, s, w, hr, max(peer.Relays(hr.Context())-1, 0))
}
