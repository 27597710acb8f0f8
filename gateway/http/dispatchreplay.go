package http

import (
	"bytes"
	"io"
	"net/http"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
)

// In a location of several machines, any of them may receive a request, but only one writes a given fabric. A request that was tried here
// may thus have to be sent on to that machine. An HTTP body can be read only once, so this file keeps a copy for the replay.

// hasShortBody reports whether a request's body is small, and is sent without waiting for 100 Continue.
func hasShortBody(hr *http.Request) bool {
	return hr.ContentLength >= 0 && hr.ContentLength <= maxShortBodyBytes && len(hr.Header["Expect"]) == 0
}

// maySpeculate reports whether the request is a query that this machine may first try on its read-only replica of the fabric.
// The body of such a request is buffered, so that it can be replayed on the machine that writes the fabric.
func (d *dispatch) maySpeculate() bool {
	switch d.w.(type) {
	case *relay, *recorder: // forwarded by another location, run in the background, or part of a batch
		return false
	}
	var p path
	if d.hr.Method != http.MethodPost || !hasShortBody(d.hr) || p.cut(d.hr.URL) != nil {
		return false
	}
	// The location's Raft leader writes every fabric that it has not assigned to a follower, and needs no replica for those.
	if routes := d.server.service.Routes; !routes.Follower() && !routes.AnyDelegated(p.fabric) {
		return false
	}
	op, _, _ := d.server.routes.find(&p, d.hr.Method, query(d.hr.URL.RawQuery))
	return op != nil && op.Machine == operation.OnAnyMachineIfShort
}

// bufferBody reads the body before the first attempt. Moving a fabric to another machine waits for running requests, and a slow client
// must not delay that. The buffer is not pooled, because the proxy in front of this handler forwards a request after the handler has
// returned.
func (d *dispatch) bufferBody() error {
	d.body = make([]byte, d.hr.ContentLength)
	if _, err := io.ReadFull(d.hr.Body, d.body); err != nil {
		return api.Fail(api.BadParameter, "the body ended early: %v", err)
	}
	_ = http.NewResponseController(d.w).SetReadDeadline(time.Time{}) // the reply reports a closed connection
	d.hr = d.hr.WithContext(d.hr.Context())                          // a handler must not change the server's request
	d.rewind()
	return nil
}

// saveBodyForReplay copies a body that an attempt has already read.
func (d *dispatch) saveBodyForReplay(body []byte) {
	d.body, d.hr = bytes.Clone(body), d.hr.Clone(d.hr.Context())
	d.hr.Body, d.hr.ContentLength, d.hr.TransferEncoding = http.NoBody, int64(len(body)), nil
	d.hr.Header.Del("Expect")
}

// rewind lets the next attempt, or another machine, read the buffered body.
func (d *dispatch) rewind() {
	if len(d.body) > 0 {
		d.hr.Body = io.NopCloser(bytes.NewReader(d.body))
	}
}
