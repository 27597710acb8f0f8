package http

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/files"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/gateway/http/peer"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

const (
	pieceBytes = 16 * files.ChunkBytes
	// maxPieceAttempts bounds how often a transfer that has begun waits out a rate limit or a failover.
	maxPieceAttempts = 10
)

// errNeedsPieces ends the routing of a request that fileRelay must answer.
var errNeedsPieces = errors.New("the file travels in pieces")

// needsPieces reports whether a request for another location may be too long for one message.
func needsPieces(q *request) bool {
	if q.relay != nil || q.recorded {
		return false
	}
	isDownload := q.operation.ID == "getFile" || q.operation.readsPublicFile() && q.hr.Method == http.MethodGet
	return isDownload || q.operation.uploadsFile() && (q.hr.ContentLength < 0 || q.hr.ContentLength > pieceBytes)
}

// fileRelay carries a file to or from another location. A message between locations is held in memory, so the relay acts as a client
// that resumes: each piece is a request of the caller, which is routed and checked like any other.
type fileRelay struct {
	q     *request
	hops  int
	reply *recorder // to the last piece

	credential string // what the link of the request stands for, if it has one
}

func relayFile(o *opaque) {
	q := o.beginReply()
	defer q.end()
	r := fileRelay{q: q, hops: o.trip.Hops, reply: new(recorder), credential: o.redeemed}
	q.stream = true
	if hr := o.hr.Clone(o.hr.Context()); hr.Method == http.MethodGet {
		r.download(hr)
	} else if err := r.upload(hr); err != nil {
		q.WriteError(err)
	} else {
		r.passHeader()
		q.sendBody(r.reply.body)
	}
}

// send runs the request for one piece, and returns its status.
func (r *fileRelay) send(hr *http.Request, body []byte, attempts int) int {
	s := r.q.server
	for {
		piece := hr.Clone(hr.Context())
		piece.Body, piece.ContentLength, piece.TransferEncoding = io.NopCloser(bytes.NewReader(body)), int64(len(body)), nil
		r.reply = &recorder{header: http.Header{}, body: r.reply.body[:0], limit: pieceBytes}
		serveOpaque(s.backend.Dispatcher, s, r.reply, piece, r.hops)
		r.reply.finish()
		if attempts--; attempts == 0 || r.reply.header.Get("Retry-After") == "" || env.Sleep(hr.Context(), s.clock, time.Second) != nil {
			return r.reply.status
		}
	}
}

func (r *fileRelay) passHeader() {
	maps.Copy(r.q.w.Header(), r.reply.header)
	r.q.rerouted = true // its pieces are counted
	r.q.w.WriteHeader(r.reply.status)
}

func (r *fileRelay) download(hr *http.Request) {
	hr.Header.Set(peer.PieceHeader, "true")
	status := r.send(hr, nil, 1)
	first := r.reply.header
	part, isCut := parseContentRange(first.Get(peer.PieceHeader))
	first.Del(peer.PieceHeader)
	if control, isPiece := strings.CutPrefix(first.Get("Cache-Control"), uncachedPiece); isPiece {
		first.Set("Cache-Control", control)
	}
	if isCut = isCut && status < http.StatusMultipleChoices; isCut {
		first.Set("Content-Length", strconv.FormatInt(part.Length, 10))
	}
	r.passHeader()
	hr.Header.Set(ifMatch, first.Get("Etag")) // all pieces are of one content
	hr.Header.Del("If-Range")
	if r.credential != "" { // the link may expire before the last piece
		hr.Header.Set("Authorization", r.credential)
		hr.URL.RawQuery = url.Values{"version": {r.q.query.get("version")}}.Encode()
	}
	body := replyBody{r.q, hr.Context(), http.NewResponseController(r.q.w)}
	for next, end := part.From, part.From+part.Length; len(r.reply.body) > 0; {
		n, err := body.Write(r.reply.body)
		if next += int64(n); err == nil && isCut && next < end {
			hr.Header.Set("Range", fmt.Sprintf("bytes=%d-%d", next, end-1))
			if r.send(hr, nil, maxPieceAttempts) == http.StatusPartialContent {
				continue
			}
			err = io.ErrUnexpectedEOF
		}
		body.abortIf(err)
		return
	}
}

// upload leaves the reply for the client in r.reply, unless it fails.
func (r *fileRelay) upload(hr *http.Request) error {
	all, err := pieceOf(hr)
	if err != nil {
		return err
	}
	id, resumable := api.RandomID(r.q.server.service), r.q.query.get("upload") != ""
	if !resumable {
		hr.URL.RawQuery += "&upload=" + id
		hr.Header.Set(peer.PieceHeader, "true")
	}
	hr.Header.Set("Idempotency-Key", cmp.Or(hr.Header.Get("Idempotency-Key"), id)) // a key keeps the pieces at one location
	hr.Header.Del("Expect")
	if all.From == 0 && all.Total != 0 { // an empty piece runs the checks before the body is read
		hr.Header.Set("Content-Range", contentRange(files.Piece{Total: all.Total}))
		if r.send(hr, nil, 1) != http.StatusAccepted {
			return nil
		}
	}
	hash := sha256.New()
	if err := r.sendPieces(hr, all, bufio.NewReader(io.TeeReader(&upload{q: r.q}, hash))); err != nil || resumable {
		return err
	}
	if r.reply.status == http.StatusCreated && r.reply.header.Get("Etag") != fmt.Sprintf(`"%x"`, hash.Sum(nil)) {
		return files.OtherContent()
	}
	if r.reply.status == http.StatusConflict && bytes.Contains(r.reply.body, value.AppendQuoted(nil, string(errcode.UploadOffset))) {
		return uploadInterrupted()
	}
	return nil
}

// sendPieces stops at the first reply that is final.
func (r *fileRelay) sendPieces(hr *http.Request, all files.Piece, body *bufio.Reader) error {
	buffer := make([]byte, pieceBytes)
	for p := (files.Piece{From: all.From, Total: all.Total}); ; p.From += p.Length {
		n, _ := io.ReadFull(body, buffer[:pieceBytes-p.From%files.ChunkBytes]) // Peek gets the error again
		_, err := body.Peek(1)
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		p.Length = int64(n)
		ended, left := err != nil, all.From+all.Length-p.From-p.Length
		if all.Length != files.Unknown && (left < 0 || ended != (left == 0)) {
			return api.Fail(api.BadParameter, "the body does not have the %d bytes that Content-Range names", all.Length)
		}
		attempts := maxPieceAttempts
		if ended && all.Last() {
			p.Total, attempts = p.From+p.Length, 1 // the client must learn of a commit in doubt
		}
		hr.Header.Set("Content-Range", contentRange(p))
		if r.send(hr, buffer[:n], attempts) != http.StatusAccepted || ended {
			return nil
		}
	}
}
