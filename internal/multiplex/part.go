package multiplex

import (
	"bytes"
	"context"
	"math"
	"net"
	"net/http"
	"net/url"
	"runtime/debug"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// part is one multiplexed request at the server, and its http.ResponseWriter. It is not reused, because a proxy may still read
// the request after the handler has returned.
type part struct {
	conn    *serverConn
	id      uint32
	payload []byte
	ctx     context.Context
	cancel  context.CancelFunc
	url     url.URL
	body    partBody

	header            http.Header // borrowed from the worker
	buffer            []byte      // likewise; the unsent end of the reply's body
	status            int
	replyHeaderValues [len(replyHeaders)]string
	isHead            bool
	broken            atomic.Bool
}

type partBody struct{ bytes.Reader }

// Close implements io.Closer.
func (*partBody) Close() error { return nil }

func (p *part) serve() {
	defer p.conn.finish(p)
	out, ctx := p.conn.out, context.Background() // even a cancelled part gets its last frame
	request := p.request()
	if request == nil {
		out.send(ctx, frame{id: p.id, kind: kindRefused}, nil)
		return
	}
	p.handle(request)
	fields := Fields{Status: strconv.Itoa(p.status)}
	for i, field := range replyHeaders {
		fields[field] = p.replyHeaderValues[i]
	}
	if p.status == 0 || p.broken.Load() || fields.size() > math.MaxUint16 {
		out.send(ctx, frame{id: p.id, kind: kindReset}, nil)
		return
	}
	out.send(ctx, frame{p.id, kindReply, p.buffer}, &fields)
}

// request returns nil if the part is malformed or not eligible.
func (p *part) request() *http.Request {
	var fields Fields
	body, ok := fields.parse(p.payload)
	path, query, _ := strings.Cut(fields[Target], "?")
	if !ok || !Eligible(fields[Method], path) || strings.ContainsAny(fields[Target], " #") {
		return nil
	}
	p.url.Path, p.url.RawQuery, p.isHead = p.conn.prefix+path, query, fields[Method] == http.MethodHead
	if strings.Contains(p.url.Path, "%") {
		parsed, err := url.ParseRequestURI(p.url.Path)
		if err != nil || parsed.EscapedPath() != p.url.Path { // forwarding would change the segments of such a path
			return nil
		}
		p.url.Path, p.url.RawPath = parsed.Path, parsed.RawPath
	}
	r := p.conn.template.WithContext(p.ctx)
	r.Method, r.URL, r.Header = fields[Method], &p.url, fields.Header()
	if r.Header == nil {
		r.Header = make(http.Header, len(p.conn.inherited))
	}
	for _, h := range p.conn.inherited { // last, so that a part cannot override what a proxy has set
		r.Header[h.name] = h.values
	}
	if len(body) > 0 {
		p.body.Reset(body)
		r.Body, r.ContentLength = &p.body, int64(len(body))
	}
	return r
}

func (p *part) handle(r *http.Request) {
	defer func() {
		if cause := recover(); cause != nil {
			if p.broken.Store(true); cause != http.ErrAbortHandler {
				p.conn.server.log.Error("a multiplexed request failed", "method", r.Method, "panic", cause, "stack", string(debug.Stack()))
			}
		}
	}()
	p.conn.server.handler.ServeHTTP(p, r)
}

// Header implements http.ResponseWriter.
func (p *part) Header() http.Header { return p.header }

// WriteHeader implements http.ResponseWriter. Like net/http it copies the headers, because the handler may reuse their slices.
func (p *part) WriteHeader(status int) {
	if p.status != 0 || status < http.StatusOK {
		return
	}
	p.status = status
	for i, field := range replyHeaders {
		if values := p.header[headerNames[field]]; len(values) > 0 {
			p.replyHeaderValues[i] = values[0]
		}
	}
}

// Write implements http.ResponseWriter. It buffers at most one chunk.
func (p *part) Write(data []byte) (int, error) {
	total := len(data)
	if p.WriteHeader(http.StatusOK); p.isHead {
		return total, nil
	}
	for len(p.buffer)+len(data) > chunkBytes {
		chunk := p.buffer
		if len(chunk) == 0 {
			chunk, data = data[:chunkBytes], data[chunkBytes:]
		}
		if p.ctx.Err() != nil || !p.conn.out.send(p.ctx, frame{p.id, kindChunk, chunk}, nil) {
			p.broken.Store(true)
			return 0, net.ErrClosed
		}
		p.buffer = p.buffer[:0]
	}
	p.buffer = append(p.buffer, data...)
	return total, nil
}

// Flush implements http.Flusher. It sends nothing, because clients use only whole replies.
func (p *part) Flush() { p.WriteHeader(http.StatusOK) }

// SetReadDeadline serves http.ResponseController. The body is in memory, so no read waits.
func (p *part) SetReadDeadline(time.Time) error { return nil }

// SetWriteDeadline serves http.ResponseController. A deadline in the past breaks the reply off. Later ones are not needed,
// because the connection detects a stalled client.
func (p *part) SetWriteDeadline(deadline time.Time) error {
	if !deadline.IsZero() && deadline.UnixMilli() < p.conn.server.clock.WallMs() {
		p.broken.Store(true)
		p.cancel()
	}
	return nil
}
