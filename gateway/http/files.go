package http

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/files"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/gateway/http/peer"
	"github.com/selvedge-db/selvedge/value"
)

// fileRequest has the handlers of files.
type fileRequest struct {
	*request
	verbs files.Files
	ref   files.Ref
}

func fileOf(q *request) fileRequest {
	return fileRequest{q, files.Of(q.server.service, &q.call), files.Ref{Collection: q.path.at(1), Key: q.path.at(2), Name: q.path.at(3)}}
}

func withFile(handle func(fileRequest) error) func(*request) error {
	return func(q *request) error { return handle(fileOf(q)) }
}

func (r *route) uploadsFile() bool { return r != nil && r.ID == "putFile" }

func (q fileRequest) put() error {
	attach, err := q.query.flag("attach", true)
	if err != nil {
		return err
	}
	r := files.Request{Ref: q.ref, Type: q.header("Content-Type"), ID: q.query.get("upload"), Detached: !attach, Condition: fileCondition(q.hr.Header)}
	r.Transient = q.header(peer.PieceHeader) != ""
	if r.Piece, err = pieceOf(q.hr); err != nil {
		return err
	}
	u, err := q.verbs.Prepare(q.ctx, r)
	if err != nil {
		return err
	}
	if err := q.receive(u); err != nil {
		if api.AsError(err).Code == errcode.UploadOffset {
			q.errorMembers = []value.Member{member("offset", value.Int(u.Offset))}
		}
		return err
	}
	if err := cmp.Or(q.restartDeadline(), q.api.Recheck()); err != nil {
		return err
	}
	if !r.Last() {
		return q.sendOffset(http.StatusAccepted, u.Offset)
	}
	info, err := u.Commit(q.ctx)
	if err != nil {
		return err
	}
	q.w.Header().Set("Etag", `"`+info.SHA256+`"`)
	return q.sendInfo(http.StatusCreated, info)
}

func (q fileRequest) receive(u *files.Upload) error {
	ctx, end := q.transfer(q.hr.ContentLength)
	defer end()
	if !q.api.StreamsBody { // a short body is kept, because the handler may run again
		if _, err := q.read(); err != nil {
			return err
		}
		return u.Receive(ctx, bytes.NewReader(q.body))
	}
	defer whenDone(ctx, func() { _ = http.NewResponseController(q.w).SetReadDeadline(brokenOff) })()
	err := u.Receive(ctx, &upload{q: q.request})
	if err != nil && ctx.Err() != nil {
		return uploadInterrupted()
	}
	return err
}

func uploadInterrupted() error {
	return api.Fail(api.ShuttingDown, "the place that received the upload no longer serves the document").WithHelp("No file was changed. Resume or repeat the upload.")
}

// transfer returns the context in which the bytes of a file flow. It has no deadline. A shutdown or a move of the fabric waits for one
// piece, but ends a longer transfer, because other requests wait for the move.
func (q fileRequest) transfer(length int64) (ctx context.Context, end func()) {
	ctx, cancel := context.WithCancel(api.FailFast(q.hr.Context()))
	if length != files.Unknown && length <= pieceBytes {
		return ctx, cancel
	}
	q.stream = true
	undo := q.server.onStop(&q.api, cancel)
	return ctx, func() { undo(); cancel() }
}

// discardPiece drops the rest of a refused upload of at most one piece. A browser reads the reply only after it has sent the body.
func discardPiece(q *request) {
	if n := q.hr.ContentLength; n > 0 && n <= pieceBytes && q.header("Expect") == "" && q.hr.Context().Err() == nil {
		_, _ = io.Copy(io.Discard, &upload{q: q})
	}
}

func (q fileRequest) offset() error {
	offset, err := q.verbs.Offset(q.ctx, q.ref, q.query.get("upload"))
	if err != nil {
		return err
	}
	return q.sendOffset(http.StatusOK, offset)
}

func (q fileRequest) sendOffset(status int, offset int64) error {
	return q.plain(status, value.Object(member("offset", value.Int(offset))))
}

func (q fileRequest) sendInfo(status int, info files.Info) error {
	text, _ := json.Marshal(info) // it has only strings and a number
	return q.send(status, text)
}

func (q fileRequest) remove() error {
	info, err := q.verbs.Remove(q.ctx, q.ref, fileCondition(q.hr.Header))
	if err != nil {
		return err
	}
	return q.sendInfo(http.StatusOK, info)
}

func (q fileRequest) get() error {
	download, err := q.query.flag("download", false)
	if err != nil {
		return err
	}
	info, err := q.verbs.StatVersion(q.ctx, q.ref, q.query.get("version"))
	if err != nil {
		return err
	}
	return q.sendFile(info, download)
}

func (q fileRequest) sendFile(info files.Info, download bool) error {
	open := func(ctx context.Context) (io.ReadSeekCloser, error) { return q.verbs.Open(ctx, q.ref.Collection, info) }
	return q.sendContent(info, open, func(h http.Header) {
		describeFile(h, info, download, q.redeemed == "" && q.header("Authorization") != "" && !q.basic())
	})
}

// sendContent answers a download with the part of the content that it asks for.
func (q fileRequest) sendContent(info files.Info, open func(context.Context) (io.ReadSeekCloser, error), describe func(http.Header)) error {
	status, part, err := selectRange(q.hr, info)
	if status == http.StatusRequestedRangeNotSatisfiable {
		q.w.Header().Set("Content-Range", contentRange(part))
	}
	if err != nil {
		return err
	}
	length := part.Length
	if q.header(peer.PieceHeader) != "" {
		length = min(length, pieceBytes)
	}
	ctx, end := q.transfer(length)
	defer end()
	ctx, cancel := api.CancelOnErasure(ctx)
	defer cancel()
	content, err := open(ctx)
	if err != nil {
		return err
	}
	defer content.Close()
	if _, err := content.Seek(part.From, io.SeekStart); err != nil {
		return err
	}
	if err := q.confirm(); err != nil {
		return err
	}
	h := q.headers()
	describe(h)
	describeRange(h, status, part, length)
	q.status = status
	q.w.WriteHeader(status)
	if q.hr.Method == http.MethodHead || length == 0 {
		return nil
	}
	body := replyBody{q.request, ctx, http.NewResponseController(q.w)}
	defer abortWhenDone(ctx, body.control)()
	if part.From+length == info.Size {
		_, err = io.Copy(body, content) // the reader passes on its own buffers
	} else {
		_, err = io.CopyN(body, content, length)
	}
	body.abortIf(err)
	return nil
}

// replyBody writes a long reply for as long as the client reads it.
type replyBody struct {
	q       *request
	ctx     context.Context
	control *http.ResponseController
}

func (b replyBody) Write(p []byte) (int, error) {
	b.q.extendWriteDeadline(b.control)
	if err := b.ctx.Err(); err != nil {
		return 0, err
	}
	return b.q.w.Write(p)
}

// abortIf breaks the connection after an error, so that the client cannot take a part for the whole.
func (b replyBody) abortIf(err error) {
	if err != nil {
		_ = b.control.SetWriteDeadline(brokenOff)
	}
}

func (q fileRequest) createLink() error {
	body, err := q.jsonOr(value.Object())
	if err != nil {
		return err
	}
	f := object(body)
	seconds := f.integer("seconds", files.DefaultLinkSeconds, 1, files.MaxLinkSeconds)
	if f.err != nil {
		return f.err
	}
	l, expires, err := q.verbs.Link(q.ctx, &q.envelope, q.ref, time.Duration(seconds)*time.Second)
	if err != nil {
		return err
	}
	return q.ok(http.StatusCreated, str("url", l.URL()), member("expiresAt", value.Int(expires.Unix())))
}

// redeemLink makes a download with a link run as the link's maker.
func (q fileRequest) redeemLink() (err error) {
	l := files.Link{Tenant: q.path.tenant, Fabric: q.path.fabric, Ref: q.ref, Version: q.query.get("version"), Token: q.query.get("link")}
	if l.Token != "" {
		q.redeemed, err = l.Redeem(q.server.service)
	}
	return err
}
