package http

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/gateway/timeout"
	"github.com/selvedge-db/selvedge/internal/deadline"
)

// defaultDeadline returns the context of a request whose caller has set no deadline. Operations with long phases get a deadline
// that can be suspended (package deadline); all others get a plain timeout. FailFast makes the request fail early if it needs a
// location that is known to be unreachable.
func (q *request) defaultDeadline(d time.Duration) (ctx context.Context, cancel context.CancelFunc) {
	if q.operation != nil && (scansCollection(q.operation.ID) || createsShards(q.operation.ID)) {
		ctx, cancel = deadline.After(q.hr.Context(), q.server.clock, d)
	} else {
		ctx, cancel = timeout.After(q.hr.Context(), q.server.clock, d)
	}
	return api.FailFast(ctx), cancel
}

// detach implements api.Call.Detach: the request continues if its client disconnects. The deadline, a shutdown and a forced
// move of the fabric (database) to another machine still end it.
func (q *request) detach() context.Context {
	if _, recorded := q.sent.ResponseWriter.(*recorder); recorded { // an asynchronous job must stay cancellable
		return q.ctx
	}
	end, _ := q.ctx.Deadline() // request.context always sets one
	ctx, cancel := context.WithDeadline(context.WithoutCancel(q.ctx), end)
	if q.dispatch != nil { // the location has several machines, so a move of the fabric must be able to cancel the new context
		q.dispatch.cancelDetached.Store(&cancel)
	}
	if q.ctx.Err() != nil { // this also covers a dispatch.abort that ran before cancelDetached was set
		cancel()
	}
	stop, cancelAttached := context.AfterFunc(q.server.under.open, cancel), q.cancel // under.open is cancelled by the shutdown
	q.ctx, q.cancel = ctx, func() { stop(); cancel(); cancelAttached() }
	return ctx
}

// createsShards reports whether an operation may have to create shards, each of which gets the default deadline.
func createsShards(id string) bool {
	return id == "createCollection" || id == "createKeyValueCollection" || id == "createStream"
}

// scansCollection reports whether an operation may have to scan a whole collection. The scan does not count towards the default deadline, or
// the operation could never finish on a large collection.
func scansCollection(id string) bool {
	switch id {
	case "truncateCollection", "truncateKeyValues", "importLines", "importRows", "createIndex", "createIndexOfType", "setCollectionProperties", "diffApplication", "applyApplication", "putSite", "dropSite",
		"countKeyValueGroup", "listKeyValueGroups", "groupKeyValues":
		return true
	}
	return false
}
