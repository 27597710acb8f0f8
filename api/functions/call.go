package functions

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/program"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/reply"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/tracing"
	"github.com/selvedge-db/selvedge/stream"
)

// A function is user code that runs inside the database. Normally a call is one transaction. A function that is deployed as an "action"
// runs its own transactions instead, so it can wait for other services. Both kinds reach the database through a functionHost.

// Call runs a function with an event and returns its result. Both are JSON. A call that is repeated with its idempotency
// key gets the result of the first one.
func (f Verbs) Call(ctx context.Context, c *api.Call, name string, event []byte) ([]byte, error) {
	if c.Strong() {
		return nil, api.Fail(api.BadParameter, "Selvedge-Consistency: strong; a function reads only this location's replica: ask for session, bounded=500ms or stable")
	}
	fn, err := function.Find(ctx, c.Fabric, name)
	if err != nil {
		return nil, reply.Translate(err, name)
	}
	// Functions are also invoked by their timers. Only administrators may send an event that looks like a timer's.
	if err := checkEventStream(c, &fn, event); err != nil {
		return nil, err
	}
	return f.call(ctx, c, &fn, invocationBy(c), event)
}

func (f Verbs) call(ctx context.Context, c *api.Call, fn *Deployment, invokedBy invocation, event []byte) ([]byte, error) {
	if len(event) > program.MaxEventBytes {
		return nil, eventTooLarge(event)
	}
	// Ignore the client's disconnection, which must not stop an action between, say, making a payment and recording it.
	if fn.Action && c.Detach != nil {
		ctx = c.Detach()
	}
	return f.callActive(ctx, c, fn, invokedBy, event)
}

func eventTooLarge(event []byte) error {
	return api.Fail(api.BodyTooLarge, "the event of a function has at most %d bytes, not %d", program.MaxEventBytes, len(event)).
		WithTitle("event too large").WithHelp("Store the data as documents, and pass their keys to the function.")
}

// invoke loads a deployed function and runs it once under a trace span, in the call's open transaction.
func (f Verbs) invoke(ctx context.Context, c *api.Call, fn *Deployment, event []byte, host *functionHost) (quickjs.Result, error) {
	code := program.New(c.Tenant, c.FabricName, fn, func(ctx context.Context) (function.Code, error) { return fn.Code(ctx, c.Fabric) })
	span := tracing.FromContext(ctx).Child(tracing.Internal, "function", fn.Name)
	if host.action != nil {
		host.action.SetSpan(span)
	}
	r, err := f.run(ctx, c, &code, event, host)
	if span != nil && err != nil && host.router.next() == nil && !c.BeginsAgain() {
		errcode.EndSpan(span, reply.Translate(err, fn.Name))
	} else {
		span.End("")
	}
	return r, err
}

// run runs code once in the call's open transaction, meters its processor time, and redacts secrets from its logs and error.
func (f Verbs) run(ctx context.Context, c *api.Call, code *program.Program, event []byte, host *functionHost) (quickjs.Result, error) {
	if err := host.checkCaller(); err != nil {
		return quickjs.Result{}, err
	}
	start := c.Work().Now()
	host.hostTime = 0
	c.InFunction, c.LacksFiles = true, false
	defer func() { c.InFunction = false }()
	r, err := code.Run(ctx, f.service.Compute.Runner, event, host)
	c.Work().Exclude(c.Work().Now() - start - host.hostTime - r.Time) // the rest of the time was spent waiting
	if host.action != nil {
		err = host.action.Finish(err)
	}
	if c.LacksFiles || err == nil && host.action == nil && c.Tx().LacksFiles() { // an action has committed already
		r.Logs = append(r.Logs, quickjs.Line{Level: "warn", Text: api.LacksFilesWarning})
	}
	if c.SawLateRows {
		r.Logs = append(r.Logs, quickjs.Line{Level: "warn", Text: api.LateRowsWarning})
	}
	if len(r.Logs) > 0 || err != nil {
		redactor, redactorErr := host.redactor()
		if redactorErr != nil {
			return quickjs.Result{}, redactorErr
		}
		err = redactResult(redactor, &r, err)
	}
	if host.conflict != nil { // the function may have caught it
		return r, host.conflict
	}
	return r, host.router.finish(err)
}

// transact runs do in a transaction, with the permissions of a function. A written document gets its revision (_rev) only at the commit,
// so the function sees a placeholder. revise replaces the placeholders in a result with the real revisions.
func (f Verbs) transact(ctx context.Context, c *api.Call, fn *Deployment, acks stream.Acks, do func(*functionHost) error) (revise func([]byte) []byte, err error) {
	// c.Fabric may be a region: a separate database for rows that only certain locations may store. Deployment creates the function's
	// internal collections and streams in the main database, so a region gets its own here.
	if err := trigger.Provision(ctx, f.service.Compute.Clock, c.Fabric, fn); err != nil {
		return nil, api.AsError(err)
	}
	restore, err := f.service.RunAs(c, fn)
	if err != nil && !fn.Action && c.IsOutdated() { // the switch may have changed the caller's rights
		return nil, supersededError(fn)
	}
	if err != nil {
		return nil, api.AsError(err)
	}
	defer restore()
	c.AwaitSwitchedViews(ctx, f.service)
	revise, err = runFunctionTx(ctx, f.service, c, acks, func() error { return do(&functionHost{ctx: ctx, service: f.service, call: c, function: fn}) })
	if err == nil {
		return revise, nil
	}
	e := api.AsError(reply.Translate(c.RedactError(err), fn.Name))
	e.Index = -1 // the error is not about one item of a bulk request
	return nil, e
}
