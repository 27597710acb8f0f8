package http

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/files"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/gateway/listen"
	"github.com/selvedge-db/selvedge/value"
)

// chunk is how much of a listing is gathered before it goes out.
const chunk = 64 << 10

// listing answers {error, code, result: [...]}, however long the list is, in
// the memory of a chunk and one document. One that fits into a chunk is sent
// like any reply. The deadline of the request counts until the first chunk;
// from then on the reader has to take one every so often (see stalled). What
// goes wrong after the first chunk breaks the connection, so that nobody takes
// a part for the whole.
func (q *request) listing(cmd command.List, one func(*api.Document, []byte) []byte) error {
	list, err := dispatch.OpenListing(q.ctx, q.server.backend, &q.api, cmd)
	if err != nil {
		return err
	}
	defer list.Close()
	return q.chunks(q.ctx, cmd.Detail == command.WithoutRevisions, func(ctx context.Context, emit func(func([]byte) []byte) error) error {
		return list.Each(ctx, func(d *api.Document) error { return emit(func(dst []byte) []byte { return one(d, dst) }) })
	})
}

// exportRows is listing for the rows of a query.
func (q *request) exportRows(deadline context.Context, rows *api.ExportRows) error {
	return q.chunks(deadline, true, func(ctx context.Context, emit func(func([]byte) []byte) error) error {
		return rows.Each(ctx, func(v value.Value) error {
			if v.Kind() == value.KindObject {
				v = v.Without("_id").Without("_rev")
			}
			return emit(func(dst []byte) []byte { return value.AppendJSON(dst, v) })
		})
	})
}

// chunks answers a list whose elements come one by one. An export ends with a warning if they have files.
func (q *request) chunks(deadline context.Context, isExport bool, each func(ctx context.Context, emit func(func([]byte) []byte) error) error) error {
	ctx, cancel := api.CancelOnErasure(q.hr.Context())
	defer cancel()
	defer context.AfterFunc(q.server.streams, cancel)()
	f := flow{q: q, ctx: ctx, media: q.server.metrics.fixed.json, control: http.NewResponseController(q.w), inTime: context.AfterFunc(deadline, cancel)}
	defer f.end()
	q.out = append(q.out[:0], `{"error":false,"code":200,"result":[`...)
	first, hasFiles := true, false
	err := each(ctx, func(one func([]byte) []byte) error {
		if !first {
			q.out = append(q.out, ',')
		}
		first = false
		start := len(q.out)
		q.out = one(q.out)
		hasFiles = hasFiles || isExport && files.HasDescriptors(q.out[start:])
		if len(q.out) < chunk {
			return nil
		}
		return f.push()
	})
	if err == nil {
		if hasFiles {
			q.out = append(q.out, `],"warnings":["`+lacksFilesWarning+`"`...)
		}
		q.out = append(q.out, "]}"...)
		if !f.begun() && deadline.Err() == nil {
			return q.send(http.StatusOK, q.out)
		}
		err = f.push()
	}
	switch {
	case err != nil && f.begun():
		f.breakOff()
		return nil
	case err != nil && deadline.Err() != nil:
		return q.timeoutError(deadline, err)
	}
	return err
}

// timeoutError replaces the error of work that a deadline has cancelled. It keeps what that says about a region that did not answer.
func (q *request) timeoutError(deadline context.Context, err error) error {
	cause, e := api.AsError(err), *api.AsError(deadline.Err())
	if cause.Status == http.StatusServiceUnavailable && cause.Region != "" && q.server.backend.Service.Scopes.InOtherSet(q.api.Call, cause.Region) {
		return cause
	}
	if cause.Region != "" || cause.Code == api.RegionUnreachable {
		e.Message, e.Region = cause.Message, cause.Region
	}
	return &e
}

// flow is a reply that goes out in chunks.
type flow struct {
	q        *request
	ctx      context.Context
	media    []string // the Content-Type
	control  *http.ResponseController
	inTime   func() bool // ends the deadline of the beginning; false when it was over
	cut      func()      // takes the end of ctx off the connection, once begun
	unframed net.Conn    // the connection, once begun, if closing it marks the end of the reply
	aborted  bool
	warned   bool // the header has api.LateRowsWarning
}

func (f *flow) begun() bool { return f.cut != nil }

// breakOff aborts the reply, so that the client cannot take it for a complete one.
func (f *flow) breakOff() {
	f.aborted = true
	_ = f.control.SetWriteDeadline(brokenOff)
}

// brokenOff is a deadline that has been over for ever.
var brokenOff = time.UnixMilli(1)

// push sends what is gathered, to a reader that takes it in time.
func (f *flow) push() error {
	if !f.begun() {
		if err := f.q.confirm(); err != nil {
			return err
		}
		if !f.inTime() {
			return context.DeadlineExceeded
		}
		f.cut = abortWhenDone(f.ctx, f.control)
		// HTTP/1.0, which nginx speaks by default, has no chunks: after an orderly close, a part would look like the whole.
		if !f.q.hr.ProtoAtLeast(1, 1) {
			f.unframed = listen.ConnOf(f.q.hr.Context())
			listen.SetResetOnClose(f.unframed, true)
		}
		f.q.headers()["Content-Type"], f.warned = f.media, f.q.call.SawLateRows
		f.q.status = http.StatusOK
		f.q.w.WriteHeader(http.StatusOK)
	}
	f.q.extendWriteDeadline(f.control)
	if err := f.ctx.Err(); err != nil { // asked after that, as the end of ctx sets another deadline
		return err
	}
	_, err := f.q.w.Write(f.q.out)
	f.q.out = f.q.out[:0]
	return err
}

func (f *flow) end() {
	f.inTime()
	if f.begun() {
		f.cut()
	}
	if f.begun() && !f.warned && f.q.call.SawLateRows { // a region was read after the header had left
		f.q.w.Header().Add(http.TrailerPrefix+warningHeader, api.LateRowsWarning)
	}
	if f.unframed != nil && !f.aborted && f.control.Flush() == nil {
		listen.SetResetOnClose(f.unframed, false)
	}
}
