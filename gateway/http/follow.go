package http

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/waitlock"
)

// recheckInterval is how often the credential of a busy feed is checked. It bounds how long a feed outlives an expired token.
const recheckInterval = time.Second

// source delivers messages until the context ends.
type source[M any] interface {
	Next(ctx context.Context) (M, error)
}

// follower reads a change feed or live query for a client, and ends when the client loses access.
type follower[M any] struct {
	request       *request // not embedded: each instance of the generic type would get its own wrapper of every method
	feed          source[M]
	ctx           context.Context // has no deadline; ends when the client leaves or the server stops
	checkedAt     time.Duration   // when the credential was last checked
	rightsChanged context.Context // ends when any caller's permissions change; nil before the first check
	wait          waitContext
	// message is the result of next, valid until the following call. It is a field to keep the stacks of idle readers small.
	message M
}

// waitContext is the context in which a follower waits. Many messages share one, because creating a context costs more than delivering a message.
type waitContext struct {
	ctx     context.Context // ends at the heartbeat, when the client leaves, and when any permissions change
	cancel  func()
	renewAt time.Duration // when a new one replaces it
}

// watch starts reading a source. The returned function stops it.
func watch[M any](q *request, feed source[M]) (*follower[M], context.CancelFunc) {
	f := &follower[M]{request: q, feed: feed, checkedAt: q.server.service.Monotonic()}
	f.wait.cancel = func() {}
	var cancel context.CancelFunc
	f.ctx, cancel = context.WithCancel(q.hr.Context())
	stop := q.server.onStop(&q.api, cancel)
	return f, func() { stop(); f.wait.cancel(); cancel() }
}

// next waits for a message and puts it in f.message. When a heartbeat is due, it reports neither a message nor an error. It
// authenticates the client again (f.request.again) periodically and after every change of permissions.
func (f *follower[M]) next() (got bool, err error) {
	f.message = *new(M) // an idle reader must not keep its last message alive
	for {
		if f.rightsChanged == nil || f.rightsChanged.Err() != nil {
			f.rightsChanged = f.request.server.service.UntilRightsChange()
			if err := f.request.again(f.ctx); err != nil {
				return false, err
			}
		}
		f.renewWait()
		if f.message, err = f.feed.Next(f.wait.ctx); err == nil || f.rightsChanged.Err() == nil {
			break
		}
	}
	// If only the wait context has ended, that is no failure: a heartbeat is due.
	if err != nil && (f.ctx.Err() != nil || f.wait.ctx.Err() == nil) {
		return false, err
	}
	if err := f.request.api.CheckQueryTime(); err != nil {
		return false, err
	}
	if got = err == nil; got {
		if err := f.request.server.service.CheckRightsUnchanged(&f.request.call); err != nil {
			return false, cmp.Or(f.request.again(f.ctx), err) // a revoked credential is the better explanation
		}
		if err := api.CheckEgress(&f.request.call); err != nil {
			return false, err
		}
	}
	if now := f.request.server.service.Monotonic(); !got || now-f.checkedAt >= recheckInterval {
		if err := f.request.again(f.ctx); err != nil {
			return false, err
		}
		f.checkedAt = now
	}
	return got, nil
}

// renewWait makes sure that the wait context has at least half of its time left.
func (f *follower[M]) renewWait() {
	now := f.request.server.service.Monotonic()
	if f.wait.ctx != nil && f.wait.ctx.Err() == nil && now < f.wait.renewAt {
		return
	}
	f.wait.cancel()
	ctx, cancel := context.WithTimeout(f.ctx, heartbeat)
	stopWatching := context.AfterFunc(f.rightsChanged, cancel)
	f.wait = waitContext{ctx: ctx, cancel: func() { stopWatching(); cancel() }, renewAt: now + heartbeat/2}
}

// sendEvents replies with server-sent events: first q.out, and then each result of appendNext.
func (q *request) sendEvents(ctx context.Context, appendNext func(dst []byte) ([]byte, error)) error {
	q.stream = true // a long-lived request does not count in the latency metrics
	control := http.NewResponseController(q.w)
	_ = control.SetReadDeadline(time.Time{}) // a feed outlives the timeout for reading a request
	defer func() { _ = control.SetWriteDeadline(time.Time{}) }()
	// A write to a stalled client must end with the feed.
	defer abortWhenDone(ctx, control)()
	setEventHeaders(q.headers())
	q.status = http.StatusOK
	q.w.WriteHeader(http.StatusOK)
	for {
		q.extendWriteDeadline(control)
		if ctx.Err() != nil {
			return nil
		}
		if _, err := q.w.Write(q.out); err != nil {
			return nil
		}
		if err := control.Flush(); err != nil {
			return nil
		}
		var err error
		if q.out, err = appendNext(q.out[:0]); err != nil {
			return q.endFeed(ctx, err)
		}
	}
}

// setEventHeaders sets the headers of a reply of server-sent events.
func setEventHeaders(h http.Header) {
	h["Content-Type"] = []string{"text/event-stream"}
	h["Cache-Control"] = []string{"no-cache"}
	h["X-Accel-Buffering"] = []string{"no"} // by default, nginx holds a reply back until a buffer is full
}

// endFeed sends the reason why a feed ends, if the client is still connected.
func (q *request) endFeed(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	q.out = append(q.out[:0], "event: error\ndata: "...)
	q.out = append(api.AsError(err).AppendJSON(q.out), "\n\n"...)
	_, _ = q.w.Write(q.out)
	return nil
}

// serveSocket sends first, and then the messages of a source, over a WebSocket. It skips empty results of appendMessage, and
// ignores frames from the client. For a heartbeat, appendMessage is called with got=false. With the query parameter
// heartbeat=true, an empty heartbeat is sent as {}, because browsers hide pings from pages.
func serveSocket[M any](f *follower[M], first []byte, appendMessage func(dst []byte, m *M, got bool) []byte) error {
	q := f.request
	if q.header("Upgrade") == "" {
		return api.Fail(api.BadParameter, "this path requires a WebSocket")
	}
	heartbeats, err := q.query.flag("heartbeat", false)
	if err != nil {
		return err
	}
	// The Origin header is not checked: no cookie grants access, so a page can connect only if it already has a credential.
	q.stream = true
	var r socketClient
	socket, err := websocket.Accept(smallBufferWriter{q.w}, q.hr, &websocket.AcceptOptions{InsecureSkipVerify: true, CompressionMode: websocket.CompressionDisabled,
		OnPingReceived: r.mayPong})
	if err != nil {
		q.status = http.StatusBadRequest // Accept has answered
		return nil
	}
	q.status = http.StatusSwitchingProtocols
	r.socket = socket
	f.ctx = r.discardInput(f.ctx)
	defer r.close()
	for text := first; ; {
		if len(text) > 0 {
			if err := q.sendText(f.ctx, &r, text); err != nil {
				return nil
			}
		}
		got, err := f.next()
		if err != nil {
			return q.endSocket(socket, err)
		}
		if !got {
			r.ping(f.ctx)
		}
		if q.out = appendMessage(q.out[:0], &f.message, got); heartbeats && !got && len(q.out) == 0 {
			q.out = append(q.out, "{}"...)
		}
		text = q.out
	}
}

// smallBufferWriter gives a WebSocket smaller buffers than a request has. Thousands may be open, and their clients send almost nothing.
type smallBufferWriter struct{ http.ResponseWriter }

// Hijack implements http.Hijacker.
func (l smallBufferWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	c, b, err := http.NewResponseController(l.ResponseWriter).Hijack()
	if err == nil && b.Reader.Buffered() == 0 {
		// net/http points to this reader and writer until the handler returns, so only overwriting them frees their buffers.
		*b.Reader, *b.Writer = *bufio.NewReaderSize(c, 256), *bufio.NewWriterSize(c, 1024)
	}
	return c, b, err
}

// sendText sends a message. A context that ends during the write closes the connection; one that has already ended does not.
func (q *request) sendText(ctx context.Context, r *socketClient, text []byte) error {
	r.writeMu.Lock()
	defer r.writeMu.Unlock()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	r.sending.Store(true)
	defer r.sending.Store(false)
	q.call.EndSend(ctx, len(text), 0) // meters the bytes
	return r.socket.Write(ctx, websocket.MessageText, text)
}

// socketClient is the client of a WebSocket. It may lag by megabytes of buffered data. Writes have no timeout here, because package listen
// detects a stalled client.
type socketClient struct {
	socket      *websocket.Conn
	conn        *batchConn // the connection below the socket, if writes are batched
	goroutines  sync.WaitGroup
	writeMu     waitlock.Mutex // held while a message is written
	sending     atomic.Bool    // a message is being written
	pingPending atomic.Bool    // a ping is unanswered
}

// discardInput discards what the client sends; some clients send texts as a keep-alive. Reading also answers pings. The returned context
// ends with the connection.
func (r *socketClient) discardInput(ctx context.Context) (connCtx context.Context) {
	connCtx, cancel := context.WithCancel(ctx)
	r.socket.SetReadLimit(-1)
	r.goroutines.Go(func() {
		defer cancel()
		for {
			_, text, err := r.socket.Reader(connCtx)
			if err == nil {
				_, err = io.Copy(io.Discard, text)
			}
			if err != nil {
				return
			}
		}
	})
	return connCtx
}

// mayPong tells the library whether to answer a ping. Behind a slow write the pong would time out and close the connection.
func (r *socketClient) mayPong(context.Context, []byte) bool { return !r.sending.Load() }

// ping keeps proxies from closing an idle connection.
func (r *socketClient) ping(ctx context.Context) {
	if r.pingPending.CompareAndSwap(false, true) {
		r.goroutines.Go(func() {
			defer r.pingPending.Store(false)
			_ = r.socket.Ping(ctx) // the reader notices a broken connection
		})
	}
}

func (r *socketClient) close() {
	_ = r.socket.CloseNow()
	r.goroutines.Wait()
}

// endSocket closes a WebSocket with the reason.
func (q *request) endSocket(socket *websocket.Conn, err error) error {
	if q.server.stopped(&q.api) {
		_ = socket.Close(websocket.StatusGoingAway, "shutting down")
		return nil
	}
	if !errors.Is(err, context.Canceled) {
		reported := api.AsError(err)
		reason := reported.Error()
		_ = socket.Close(closeStatus(reported), strings.ToValidUTF8(reason[:min(len(reason), 120)], "")) // a close frame has room for 123 bytes of valid UTF-8
	}
	return nil
}

// closeStatus returns the close code of a WebSocket that ends with an error.
func closeStatus(e *api.Error) websocket.StatusCode {
	switch e.Status {
	case http.StatusBadRequest:
		return websocket.StatusInvalidFramePayloadData
	case http.StatusUnauthorized, http.StatusForbidden:
		return websocket.StatusPolicyViolation
	case http.StatusRequestEntityTooLarge:
		return websocket.StatusMessageTooBig
	case http.StatusTooManyRequests:
		return websocket.StatusTryAgainLater
	}
	return websocket.StatusInternalError
}
