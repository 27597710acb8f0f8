package http

import (
	"log/slog"
	"net/http"
	"strconv"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// levelAccess is where the access log goes.
const levelAccess = slog.LevelDebug

func accessAttrs(q *request, took time.Duration) []slog.Attr {
	name := ""
	if q.operation != nil {
		name = q.operation.ID
	}
	path, client := q.server.regions.logged(q)
	tenant, user := q.caller()
	return []slog.Attr{slog.String("operation", name), slog.String("method", q.hr.Method), slog.String("path", path), slog.Int("status", q.status),
		slog.Duration("took", took), slog.String("tenant", tenant), slog.String("user", user),
		slog.String("remote", client)}
}

// send answers with a JSON text. A long one goes out in parts, for as long as the reader takes them.
func (q *request) send(status int, text []byte) error {
	if q.record != nil {
		if err := q.record(status, text); err != nil {
			return err
		}
	}
	if err := q.confirm(); err != nil {
		return err
	}
	q.finalHeaders()["Content-Type"] = q.server.metrics.fixed.json
	q.status = status
	q.w.WriteHeader(status)
	q.sendBody(text)
	return nil
}

// sendBody writes what follows the headers.
func (q *request) sendBody(text []byte) {
	if q.hr.Method == http.MethodHead {
		return
	}
	control := http.NewResponseController(q.w)
	for len(text) > chunk {
		q.extendWriteDeadline(control)
		if _, err := q.w.Write(text[:chunk]); err != nil {
			return // a caller that is gone cannot be told
		}
		text = text[chunk:]
	}
	q.extendWriteDeadline(control)
	_, _ = q.w.Write(text)
}

// ok answers with a value that gets the members error and code.
func (q *request) ok(status int, members ...value.Member) error {
	members = append(members, member("error", value.Bool(false)), member("code", value.Int(int64(status))))
	q.out = value.AppendJSON(q.out[:0], value.Object(members...))
	return q.send(status, q.out)
}

// plain answers with a value as it is.
func (q *request) plain(status int, v value.Value) error {
	q.out = value.AppendJSON(q.out[:0], v)
	return q.send(status, q.out)
}

// result answers {result, error, code}.
func (q *request) result(status int, v value.Value) error { return q.ok(status, member("result", v)) }

// WriteError answers with the error envelope.
func (q *request) WriteError(err error) {
	e := api.AsError(err)
	if q.upload != nil && e.Code != api.BodyTooLarge {
		q.upload.discard()
	} else if q.operation.uploadsFile() {
		discardPiece(q)
	}
	h := q.headers()
	if q.operation.readsPublicFile() {
		e = q.publicFileError(e, h)
	}
	if e.RetryAfter > 0 {
		h["Retry-After"] = []string{strconv.Itoa(e.RetryAfter)}
	}
	if e.Rev != "" {
		h["Etag"] = []string{`"` + e.Rev + `"`}
	}
	if e.MovedTo != "" && q.operation != nil {
		if to := q.operation.rows.movedLocation(q, e.MovedTo); to != "" {
			h["Location"] = []string{to}
		}
	}
	if e.Code == api.Unauthorized {
		h["Www-Authenticate"] = []string{`Basic realm="selvedge", Bearer realm="selvedge"`}
		if q.header("Sec-Fetch-Mode") != "" { // a browser would ask for a password, and then send it unasked
			h["Www-Authenticate"] = []string{`Bearer realm="selvedge"`}
		}
	}
	if e.Code == api.BodyTooLarge && q.hr.ProtoMajor < 2 { // over HTTP/2 the stream ends alone
		h["Connection"] = []string{"close"} // the rest of the body is not read
	}
	if e.Code == api.Internal {
		path, _ := q.server.regions.logged(q)
		q.server.log.Error("internal error", "requestid", h.Get("X-Gdn-Requestid"), "path", path, "err", err)
	}
	h["Content-Type"] = q.server.metrics.fixed.json
	q.status = e.Status
	q.w.WriteHeader(e.Status)
	if q.hr.Method != http.MethodHead {
		q.out = e.AppendJSON(q.out[:0])
		if end := len(q.out) - 1; len(q.errorMembers) > 0 { // the two objects become one
			q.out = value.AppendJSON(q.out[:end], value.Object(q.errorMembers...))
			q.out[end] = ','
		}
		_, _ = q.w.Write(q.out)
	}
}

// preflight answers a browser that asks before it calls.
func (q *request) preflight() {
	h := q.w.Header()
	h.Set("Access-Control-Allow-Origin", "*")
	h.Set("Access-Control-Allow-Methods", "DELETE, GET, HEAD, OPTIONS, PATCH, POST, PUT")
	headers := allowedHeaders
	if q.path.cut(q.hr.URL) == nil && q.path.at(0) == publicPrefix { // functions take any
		headers += ", *"
	}
	h.Set("Access-Control-Allow-Headers", headers)
	h.Set("Access-Control-Max-Age", "86400")
	q.status = http.StatusNoContent
	q.w.WriteHeader(http.StatusNoContent)
}

func member(name string, v value.Value) value.Member { return value.Member{Name: name, Value: v} }

func str(name, s string) value.Member { return member(name, value.String(s)) }

func textArray(list []string) value.Value {
	out := make([]value.Value, len(list))
	for i, s := range list {
		out[i] = value.String(s)
	}
	return value.Array(out...)
}

// each makes an array of a list.
func each[T any](list []T, one func(*T) value.Value) value.Value {
	out := make([]value.Value, len(list))
	for i := range list {
		out[i] = one(&list[i])
	}
	return value.Array(out...)
}
