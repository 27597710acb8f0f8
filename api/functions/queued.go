package functions

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/program"
	"github.com/selvedge-db/selvedge/compute/reply"
	"github.com/selvedge-db/selvedge/errcode"
)

// QueuedCall is one attempt of a call from the queue of a device. The queue takes it from scope to scope.
type QueuedCall struct {
	Name     string
	Event    []byte
	ID       string // the same in all attempts
	Moves    int    // how often it has begun again in another scope
	Confined bool   // it names its region
	// Record runs last in the function's transaction. The result is nil if this scope must not store it.
	Record func(result []byte) error

	// ReadElsewhere is set by the attempt if its result or error may show rows that an erasure in another scope must reach.
	ReadElsewhere bool
}

// CallQueued runs a call in the scope of c. It returns the result, or else the scope in which the call must begin again.
func (f Verbs) CallQueued(ctx context.Context, c *api.Call, q *QueuedCall) (result []byte, next *string, err error) {
	parent := f.service.Scopes.Parent(c)
	fn, err := function.Find(ctx, parent.Fabric, q.Name)
	switch {
	case err != nil:
		return nil, nil, reply.Translate(err, q.Name)
	case fn.Action:
		return nil, nil, api.Fail(api.BadParameter, "%s is an action, which has no single transaction, so a queue cannot run it exactly once", errcode.Quote(q.Name)).
			WithHelp("Call it online, or queue a write or a message that triggers it.")
	case len(q.Event) > program.MaxEventBytes:
		return nil, nil, eventTooLarge(q.Event)
	}
	if err := checkEventStream(c, &fn, q.Event); err != nil {
		return nil, nil, err
	}
	origin := parent
	if q.Confined {
		origin = c
	}
	j := f.newJob(origin, &fn, invocationBy(c), q.Event)
	if j.ID, j.queued = q.ID, q; j.Routing != nil {
		j.Routing.Moves = q.Moves
	}
	out, err := f.attempt(ctx, c, j)
	switch {
	case out.Superseded:
		return nil, nil, api.Fail(api.Overloaded, "the function %s is being replaced", errcode.Quote(q.Name))
	case out.Restart != nil:
		return nil, &out.Restart.Scope, f.move(parent, j.Routing)
	}
	return out.Result, nil, err
}

func (q *QueuedCall) record(result []byte, routed *router) error {
	if q.noteReads(routed); q.ReadElsewhere {
		result = withoutRows(result)
	}
	return q.Record(result)
}

// noteReads sets ReadElsewhere. It accepts a nil q.
func (q *QueuedCall) noteReads(routed *router) {
	if q != nil {
		q.ReadElsewhere = routed.hasForeignRows() || slices.ContainsFunc(routed.sources(), func(scope string) bool { return scope != routed.here })
	}
}
