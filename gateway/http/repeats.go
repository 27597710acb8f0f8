package http

import (
	"crypto/sha256"
	"fmt"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
)

// retryHeader tells a client that its idempotency key cannot protect the operation. The request is not refused, because some clients
// send a key with every call.
const retryHeader = "Selvedge-Retry"

// handleOnce runs a handler whose reply is recorded under its idempotency key, or sends the recorded reply.
func (q *request) handleOnce(handle func(*request) error) error {
	var body []byte
	uploads := q.upload != nil
	if !uploads {
		var err error
		if body, err = q.read(); err != nil {
			return err
		}
	}
	content := fmt.Sprintf("%s %s %q %x", q.hr.Method, q.hr.URL.RequestURI(), q.header("If-Match"), sha256.Sum256(body))
	first, err := q.api.RunOnce(q.ctx, content, func(record func(*api.RecordedReply) error) error {
		defer func() { q.record = nil }()
		q.record = func(status int, text []byte) error {
			if uploads { // the body is not compared, so the reply might be given to another request
				return record(nil)
			}
			h := q.w.Header()
			return record(&api.RecordedReply{Status: status, Body: string(text),
				Header: map[string]string{"Etag": h.Get("Etag"), "Location": h.Get("Location"), "X-C8-Error-Codes": h.Get("X-C8-Error-Codes")}})
		}
		return handle(q)
	})
	if first == nil || err != nil {
		return err
	}
	for name, text := range first.Header {
		if text != "" {
			q.w.Header().Set(name, text)
		}
	}
	return q.send(first.Status, []byte(first.Body))
}

func (q *request) warnOfUnsafeKey() {
	if q.operation.Retry == operation.Unsafe && q.envelope.Idempotency != "" {
		q.w.Header().Set(retryHeader, string(operation.Unsafe))
	}
}
