package http

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
)

const deadlineHeader = "Selvedge-Deadline"

// detach implements api.Call.Detach: the request continues if its client disconnects. The deadline, a shutdown and a forced
// move of the fabric (database) to another machine still end it.
func (q *request) detach() context.Context {
	if q.recorded { // an asynchronous job must stay cancellable
		return q.ctx
	}
	end, _ := q.ctx.Deadline() // request.context always sets one
	ctx, cancel := context.WithDeadline(context.WithoutCancel(q.ctx), end)
	if q.fenced != nil { // the location has several machines, so a move of the fabric must be able to cancel the new context
		q.fenced.alsoCancel(cancel)
	}
	if q.ctx.Err() != nil { // this also covers an abort before alsoCancel
		cancel()
	}
	stop, cancelAttached := context.AfterFunc(q.server.under.open, cancel), q.cancel // under.open is cancelled by the shutdown
	q.ctx, q.cancel = ctx, func() { stop(); cancel(); cancelAttached() }
	return ctx
}

// onStop calls cancel when a long-lived request must end: at a shutdown, and when its fabric moves to another machine.
func (e *ending) onStop(r *api.Request, cancel func()) (undo func()) {
	undoShutdown, undoMove := context.AfterFunc(e.streams, cancel), context.AfterFunc(r.UntilMove(), cancel)
	return func() { undoShutdown(); undoMove() }
}

// stopped reports whether the server is shutting down or the request's fabric is moving.
func (e *ending) stopped(r *api.Request) bool { return e.streams.Err() != nil || r.Moved() }
