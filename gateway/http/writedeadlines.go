package http

import (
	"context"
	"net/http"
	"time"

	"github.com/selvedge-db/selvedge/gateway/listen"
	"github.com/selvedge-db/selvedge/internal/env"
)

// stallTimeout is how long a client may read nothing of a reply, or send nothing of a request, before it is cut off.
const stallTimeout = listen.StallTimeout

// deadlineIn returns the socket deadline that is d from now.
func deadlineIn(clock env.Clock, d time.Duration) time.Time {
	return listen.DeadlineIn(clock, d)
}

// extendWriteDeadline sets the deadline of the next write on an HTTP/2 stream. For HTTP/1.1, package listen detects a stalled client.
func (q *request) extendWriteDeadline(control *http.ResponseController) {
	if q.hr.ProtoMajor > 1 {
		_ = control.SetWriteDeadline(deadlineIn(q.server.clock, stallTimeout))
	}
}

// abortWhenDone aborts a reply when a context ends. The caller must call undo before the request ends. undo waits for an abort in progress,
// because net/http fails on an abort that comes after the end of an HTTP/2 request.
func abortWhenDone(ctx context.Context, control *http.ResponseController) (undo func()) {
	return whenDone(ctx, func() { _ = control.SetWriteDeadline(brokenOff) }) // a time in the past
}

// whenDone is context.AfterFunc with an undo that waits for a call in progress.
func whenDone(ctx context.Context, abort func()) (undo func()) {
	broken := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(broken)
		abort()
	})
	return func() {
		if !stop() {
			<-broken
		}
	}
}
