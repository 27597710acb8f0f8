package functions

import (
	"cmp"
	"fmt"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/action"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/program"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/reply"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/internal/tracing"
	"github.com/selvedge-db/selvedge/stream"
)

// checkAction refuses an action in WebAssembly, which cannot await. An action is a function that can wait for other services,
// and so runs several transactions instead of one.
func checkAction(d *DeployRequest) error {
	if d.Action && d.Language == function.WebAssembly {
		return api.Fail(api.BadParameter, "an action is written in JavaScript or TypeScript: deploy a module in WebAssembly without action")
	}
	return nil
}

// id returns the value that the code reads as its property "id". It derives from idempotencyKey, which identifies the call's
// idempotency key or triggering message, so retries get the same id. A call with neither gets a random one.
func (h *functionHost) id() string {
	if h.idempotencyKey == "" {
		random := h.service.Compute.Rand
		h.idempotencyKey = fmt.Sprint(random.Uint64(), random.Uint64())
	}
	return action.ID(h.call.Tenant+"/"+h.call.FabricName, h.function.Name, h.idempotencyKey)
}

// beginAction prepares h, which serves the calls that sandboxed code makes to the database, to run an action. h has no
// transaction of its own then: transact runs each of the action's transactions with a separate functionHost. recordFetch is set
// only in a dry run, which records outgoing HTTP requests.
func (h *functionHost) beginAction(transact action.Transact, recordFetch func([]byte) error) (err error) {
	runtime := h.service.Compute
	h.action, err = runtime.Actions.Begin(h.ctx, action.Config{Tenant: h.call.Tenant, ID: h.id(), Hosts: h.function.Hosts, Sender: runtime.Sender,
		Clock: h.service.Compute.Clock, Transact: transact, Wait: h.call.Work().Wait, RecordFetch: recordFetch})
	return err
}

// runAction runs an action and logs the call, unless an earlier call with the same key has finished.
func (h *functionHost) runAction(event []byte, idempotent idempotentCall) (result []byte, err error) {
	// In a region (a child fabric), create the collections and streams that the deployment made in the parent.
	if err := trigger.Provision(h.ctx, h.service.Compute.Clock, h.call.Fabric, h.function); err != nil {
		return nil, api.AsError(err)
	}
	if err := h.beginAction(h.actionTransaction, nil); err != nil {
		return nil, err
	}
	defer h.action.Close()
	s, c, fn := h.service, h.call, h.function
	redactor, err := h.redactor() // reading the secrets would fail after the deadline
	if err != nil {
		return nil, err
	}
	if result, err := idempotent.storedResult(h.ctx, c); err != nil || result != nil {
		return result, err
	}
	r, err := Of(s).invoke(h.action.Context(), c, fn, event, h)
	if err != nil {
		e := api.AsError(reply.Translate(err, fn.Name))
		e.Message = redactor.MaskText(e.Message)
		e.InDoubt = e.Undecided() // for example after a timeout; clients must not repeat the call without an idempotency key
		err = e
	} else if storeErr := h.storeResult(idempotent, r.Value); storeErr != nil {
		r.Logs = append(r.Logs, quickjs.Line{Level: "warn", Text: "the result was not stored, so a repeat with its Idempotency-Key runs the action again: " + storeErr.Error()})
	}
	s.Compute.Log(c.Tenant, c.FabricName).Record(fn, s.Now(), &r, err)
	return r.Value, err
}

// storeResult records that an action has finished, with its result unless that is too large.
func (h *functionHost) storeResult(idempotent idempotentCall, result []byte) error {
	if idempotent.ID == "" {
		return nil
	}
	_, err := h.service.RunTx(h.ctx, h.call, stream.Acks{}, func() error {
		if stored, err := idempotent.storedResult(h.ctx, h.call); err != nil || stored != nil { // a repeat at another location has finished first
			return err
		}
		return idempotent.store(h.call, result, h.service.Now())
	})
	return err
}

// actionTransaction is the action.Transact of a real call.
func (h *functionHost) actionTransaction(do func(action.Tx) error) (func([]byte) []byte, error) {
	return Of(h.service).transact(h.ctx, h.call, h.function, stream.Acks{}, func(inner *functionHost) error {
		inner.invocation, inner.depth, inner.idempotencyKey, inner.secretSnapshot = h.invocation, h.depth, h.idempotencyKey, h.secrets()
		tx := h.call.Tx()
		if h.depth > 0 { // depth is the length of the chain of triggered calls, or 0 for a call by a client
			tx.CausedBy(h.depth, tracing.FromContext(h.ctx))
		}
		err := do(action.Tx{HostCall: inner.Ask, HasPlaceholder: tx.Pending}) // a placeholder stands for a revision that the commit will assign
		h.subject = inner.subject                                             // the person whose data the call handles
		return cmp.Or(inner.conflict, err)
	})
}

// runTrial runs code in the transaction of a trial: a dry run that commits nothing.
func (h *functionHost) runTrial(code *program.Program, event []byte) (quickjs.Result, error) {
	f := Of(h.service)
	if !h.function.Action {
		return f.run(h.ctx, h.call, code, event, h)
	}
	outer := *h
	outer.secretSnapshot = h.secrets()
	if err := outer.beginAction(h.trialTransaction, func(arguments []byte) error { return h.recordWrite("fetch", arguments) }); err != nil {
		return quickjs.Result{}, err
	}
	defer outer.action.Close()
	r, err := f.run(outer.action.Context(), h.call, code, event, &outer)
	return r, cmp.Or(h.conflict, err)
}

// trialTransaction is the action.Transact of a trial. It uses a savepoint, so that later transactions see the writes although nothing is committed.
func (h *functionHost) trialTransaction(do func(action.Tx) error) (func([]byte) []byte, error) {
	before, savepoint := *h.trial, h.call.Savepoint()
	defer savepoint.Release()
	h.requests = 0
	err := do(action.Tx{HostCall: h.Ask, HasPlaceholder: h.call.Tx().Pending})
	if err == nil {
		err = h.call.CheckWrites()
	}
	if err != nil {
		savepoint.Rollback()
		*h.trial = before
	}
	return func(text []byte) []byte { return text }, err
}

// callAction is runAction for a client, which gets only the errors that it may read.
func (h *functionHost) callAction(event []byte, idempotent idempotentCall) ([]byte, error) {
	result, err := h.runAction(event, idempotent)
	if err == nil || api.AsError(err).Code == api.IdempotencyReused {
		return result, err
	}
	e := api.AsError(reply.Redact(err, h.function.Name, h.call.MayReadWorker(h.function.Name)))
	if e.Code == api.FunctionFailed {
		return nil, e.WithHelp("The transactions and requests that the action had finished are not undone. GET /functions/NAME/logs shows what it has logged.")
	}
	if e.InDoubt && idempotent.ID == "" {
		return nil, e.WithHelp("What the action had finished is not undone.")
	}
	if e.InDoubt {
		return nil, e.WithHelp("What the action had finished is not undone.").WithAdvice(true, "Repeat the call with the same `Idempotency-Key`, so that it runs with the same id.")
	}
	return nil, e
}
