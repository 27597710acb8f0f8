package http

import (
	"bytes"
	"encoding/gob"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/forwarding"
	"github.com/selvedge-db/selvedge/api/routing"
	"github.com/selvedge-db/selvedge/internal/env"
)

// A location that lacks the data for a client's request forwards it to one that has it. If that location is a Raft group of several
// machines, the request arrives at the leader (the owner). The owner may have delegated the fabric to a follower, so the request needs
// a second hop, which this file implements. The owner relays the whole forwarding.Request, because that request and its reply have
// fields that plain HTTP cannot carry.

// relayHeader marks a request whose body is a forwarding.Request in gob. Only a follower accepts it, and only from the owner.
const relayHeader = "Selvedge-Machine-Relay"

// relayRetryInterval is how long the owner waits before it retries a request that a follower has refused.
const relayRetryInterval = 20 * time.Millisecond

// forwardRelayed sends another location's request to machine, and leaves the reply in w. It returns false if the caller must look up
// the fabric's machine again and retry.
func (d *dispatch) forwardRelayed(w *relay, machine string) bool {
	var body bytes.Buffer
	if d.server.service.Routes.Follower() || gob.NewEncoder(&body).Encode(w.request) != nil {
		w.delegated = true // without a reply, so that the sending location routes it again
		return true
	}
	hr := &http.Request{Method: http.MethodPost, URL: &url.URL{Path: "/"}, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Host: "localhost",
		Header: http.Header{relayHeader: {"1"}}, RemoteAddr: d.hr.RemoteAddr, Body: io.NopCloser(&body), ContentLength: int64(body.Len())}
	answer := &recorder{header: http.Header{}, limit: 2 * forwarding.MaxReply}
	if !d.forwardRecorded(answer, hr.WithContext(d.hr.Context()), machine) {
		return false
	}
	if answer.status == http.StatusMisdirectedRequest {
		_ = env.Sleep(d.hr.Context(), d.server.clock, relayRetryInterval) // the caller checks the context
		return false
	}
	w.delegated, w.delegateReply = true, new(forwarding.Reply)
	if answer.status == http.StatusOK && gob.NewDecoder(bytes.NewReader(answer.body)).Decode(w.delegateReply) != nil {
		answer.broken.Store(true)
	}
	if answer.finish(); answer.status != http.StatusOK {
		*w.delegateReply = forwarding.Reply{Status: answer.status, Header: answer.header, Body: answer.body}
	}
	return true
}

// acceptRelayed answers a request with relayHeader. The status 421 means that it has had no effect.
func (d *dispatch) acceptRelayed() {
	var request forwarding.Request
	var reply *forwarding.Reply
	if ctx := d.hr.Context(); d.server.service.Routes.Follower() && routing.IsViaOwner(ctx) && gob.NewDecoder(d.hr.Body).Decode(&request) == nil {
		delete(request.Header, relayHeader)
		reply = d.server.ServeForwarded(ctx, &request)
	}
	if reply == nil {
		d.refuse(api.Fail(api.Misdirected, "the header %s is reserved for the machines of a location", relayHeader).
			WithTitle("reserved header").WithHelp("Send the request without this header."))
		return
	}
	_ = gob.NewEncoder(d.w).Encode(reply) // the owner detects a truncated reply
}
