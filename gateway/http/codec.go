package http

import (
	"bytes"
	"context"
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/value"
)

// All protocols pass their requests to api.Service.Do, which authenticates and authorizes them. This file is the adapter for opaque
// HTTP requests. It implements api.Codec, through which Do reads first the headers and later the body, so that it can refuse a caller before
// the upload. q.hr is the HTTP request, and q.api its protocol-independent form. Describe is in audit.go.

// noRoute is the operation of a request that matches no route. It requires authentication, so that anonymous callers cannot probe for routes.
var noRoute = operation.Spec{Right: operation.Authenticated, Scope: operation.OfNothing, Unmetered: true, OnAnySet: true}

// run answers a request with the handler of its route.
func (q *request) run(r *route) {
	q.operation = r
	q.do(&r.Spec, func() error {
		if err := q.refuseTransaction(); err != nil {
			return err
		}
		if err := q.checkStreamKind(); err != nil {
			return err
		}
		if err := q.checkStrongConsistency(); err != nil {
			return err
		}
		if key := q.api.Target.Key; key != "" { // Service.Do may have added a shard prefix to the key
			q.path.seg[r.rows.key] = key
		}
		if q.api.RecordsReply() && !r.Command {
			return q.handleOnce(r.handle)
		}
		q.warnOfUnsafeKey()
		return r.handle(q)
	})
}

// do runs handle inside Service.Do, which authenticates and authorizes the request, and records a trace span.
func (q *request) do(op *operation.Spec, handle func() error) {
	q.api.Operation = op
	span, hr := startSpan(q.server.service.Tracer, op, q.hr)
	q.hr = hr
	// On failure, Do has already replied through WriteError.
	err := q.server.service.Try(q.hr.Context(), &q.api, func(context.Context, *api.Request) error { return handle() })
	q.elsewhere = api.ElsewhereOf(err)
	if q.elsewhere == nil { // otherwise the attempt that answers exports the span
		endSpan(span, &q.call, q.status, err)
	}
}

// refuseTransaction refuses a write that names a transaction and cannot be part of one.
func (q *request) refuseTransaction() error {
	if q.api.Transaction == "" || q.operation.Transaction != operation.TxRefused || q.isReadMethod() {
		return nil
	}
	return api.Fail(api.TransactionOperation, "%s %s; send it without the header %s", q.hr.Method, quote(q.hr.URL.Path), transactionHeader)
}

// isReadMethod reports whether the method is one that changes nothing.
func (q *request) isReadMethod() bool {
	return q.hr.Method == http.MethodGet || q.hr.Method == http.MethodHead
}

// ReadHeader implements api.Codec.
func (q *request) ReadHeader() error {
	if q.operation != nil {
		if err := q.readOperation(); err != nil {
			return err
		}
	}
	if err := q.restartDeadline(); err != nil {
		return err
	}
	q.fill() // copies the credentials and options of the request into q.envelope
	return nil
}

// readOperation reads the parts of the URL and the headers whose meaning depends on the operation. The class Streams means long-lived requests.
func (q *request) readOperation() (err error) {
	if err := q.readStreamPath(); err != nil {
		return err
	}
	op := q.operation
	q.api.Resource, q.api.Transaction, q.api.Peer = q.resource(), q.transaction(), q.address()
	q.api.Target = op.rows.target(q)
	if q.api.NamesStream = op.Tag == "streams" && op.ID != "createStream" && op.resource < q.path.n; q.api.NamesStream {
		q.api.StreamKind, _ = q.streamKind() // checkStreamKind reports the error
	}
	if q.envelope.Region, err = op.rows.namedRegion(q); err != nil {
		return err
	}
	if op.ID == "getFile" || op.ID == "headFile" {
		return fileOf(q).redeemLink()
	}
	if op.Class != operation.Streams {
		return nil
	}
	if ticket := q.query.get("ticket"); ticket != "" && op.Data {
		// Browsers cannot set an Authorization header on a WebSocket or an EventSource, so they put a short-lived signed credential (a ticket)
		// in the URL.
		q.redeemed, err = q.api.RedeemTicket(ticket)
	}
	return err
}

// resource returns the name of the fabric, collection or saved query on which the caller needs the operation's right.
func (q *request) resource() string {
	op := q.operation
	switch {
	case op.resource < q.path.n: // a segment of the URL path names it
		return q.path.seg[op.resource]
	case op.Scope == operation.OfCollection || op.FeedTicket == operation.TicketOfCollection:
		return q.query.get("collection")
	case op.Scope == operation.OfFabric && q.path.fabric != "":
		return q.path.fabric
	case op.Scope == operation.OfFabric:
		return api.SystemFabric
	}
	return ""
}

// maxShortBodyBytes is the largest body, in bytes, that is expected to arrive with the headers or soon after. For a longer body the deadline
// restarts after the upload, because the time of the upload depends on the client's link.
const maxShortBodyBytes = 4 << 10

// ReadBody implements api.Codec.
func (q *request) ReadBody() error {
	if n := q.hr.ContentLength; n >= 0 && n <= maxShortBodyBytes {
		return nil
	}
	if q.operation.uploadsFile() { // its handler makes further checks first
		q.api.StreamsBody = !q.whole
		return nil
	}
	if q.streamsBody() {
		q.api.StreamsBody = true
		q.bodyStream()
		return nil
	}
	if _, err := q.read(); err != nil {
		return err
	}
	return q.restartDeadline()
}

// Object implements api.Codec. It returns the body if that is a JSON object.
func (q *request) Object() (value.Value, error) {
	text, err := q.read()
	if err == nil {
		err = q.restartDeadline()
	}
	if err == nil && bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		q.parsed, err = q.json()
	}
	return q.parsed, err
}

// restartDeadline gives the request a new context with its whole time limit.
func (q *request) restartDeadline() error {
	if q.cancel != nil {
		q.cancel()
	}
	_, err := q.context()
	return err
}

// Context implements api.Codec.
func (q *request) Context() context.Context { return q.ctx }

// Status implements api.Codec.
func (q *request) Status() int { return q.status }

// confirm waits for other locations to acknowledge the request, if the caller asked for that. It must be called before the
// status of a successful reply is written.
func (q *request) confirm() error {
	if q.isCommand { // its result is confirmed
		return nil
	}
	return q.api.Confirm(q.ctx, !q.isReadMethod())
}
