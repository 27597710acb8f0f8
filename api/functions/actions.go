package functions

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/action"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/program"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/reply"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/errcode"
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
	return action.ID(h.call.Tenant+"/"+cmp.Or(h.origin, h.call.FabricName), h.function.Name, h.idempotencyKey)
}

// beginAction prepares h, which serves the calls that sandboxed code makes to the database, to run an action. h has no
// transaction of its own then: transact runs each of the action's transactions with a separate functionHost. recordFetch is set
// only in a dry run, which records outgoing HTTP requests.
func (h *functionHost) beginAction(transact action.Transact, recordFetch func([]byte) error) (err error) {
	runtime := h.service.Compute
	var beforeFetch func(context.Context) error
	if h.scopes != nil && h.scopes.job.Shared {
		replica := h.call.Fabric.Promises()
		beforeFetch = func(ctx context.Context) error { return replica.AwaitDeputy(ctx, nil, false) }
	}
	h.action, err = runtime.Actions.Begin(h.ctx, action.Config{Tenant: h.call.Tenant, ID: h.id(), Hosts: h.function.Hosts, Sender: runtime.Sender,
		Clock: h.service.Compute.Clock, Transact: transact, Wait: h.call.Work().Wait, RecordFetch: recordFetch, BeforeFetch: beforeFetch, Reply: h.reply})
	return err
}

// attemptAction runs an action and logs the call, unless an earlier call with the same key has finished.
func (f Verbs) attemptAction(ctx context.Context, c *api.Call, j *job) (out outcome, err error) {
	h := &functionHost{ctx: ctx, service: f.service, call: c, function: j.Function, scopes: &actionScopes{job: j}}
	j.bind(h)
	defer f.service.Compute.RunningActions.Add(c.Tenant, c.FabricName, j.Function)()
	// A deploy does not wait for a call that it has not counted yet, and may already have removed the old schemas.
	restore, superseded, err := h.keepVersion(j)
	if superseded || err != nil {
		return outcome{Superseded: superseded}, err
	}
	defer restore()
	out.Result, err = h.runActionOnce(j)
	switch a := h.scopes; {
	case a.restart != nil:
		return outcome{Restart: a.restart}, nil
	case err == nil:
		return out, nil
	case j.Marker == "":
		return out, j.actionError(err)
	case a.foreignRows || j.isInOtherRegion(c) || slices.ContainsFunc(a.regions, func(name string) bool { return name != c.Fabric.Scope.Region }):
		return out, withoutDetails(err, j.Function.Name)
	}
	return out, err
}

// runAction ignores the marker of the job's message if again is set.
func (h *functionHost) runAction(j *job, again bool) (result []byte, err error) {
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
	if result, err := j.idempotentIn(c).storedResult(h.ctx, s, c); err != nil || result != nil {
		return result, err
	}
	if handled, err := isHandled(h.ctx, c, j); handled && !again || err != nil {
		return nil, err
	}
	beganMs := s.Now()
	r, err := Of(s).invoke(h.action.Context(), c, fn, j.Event, h)
	if h.scopes.restart != nil {
		return nil, nil
	}
	if err == nil && (again || len(h.scopes.uncopied) > 0) { // before the marker, which alone would let the message go
		err = h.storeUncopied(j)
	}
	end := &report{Result: r, Sources: h.scopes.sources, BeganMs: beganMs}
	if err != nil {
		e := api.AsError(reply.Translate(err, fn.Name))
		e.Message = redactor.MaskText(e.Message)
		e.InDoubt = e.Undecided() // for example after a timeout; clients must not repeat the call without an idempotency key
		err, end.Failure = e, trigger.ErrorText(e)
		if refusal := j.refusal(e); refusal != nil {
			end.Failure, end.Refused = refusal.Error(), true
		}
	}
	h.reportAction(j, end)
	return r.Value, err
}

// report is what remains of an action that has ended.
type report struct {
	Result      quickjs.Result
	Failure     string   // the line for the log; empty after a success
	Refused     bool     `json:",omitempty"` // Failure is a trigger.Refusal
	ForeignRows bool     // it may show rows of a region other than the one that gets the report
	Sources     []string `json:",omitempty"` // see actionScopes
	BeganMs     int64
}

// reportAction finishes an action in the first region that it has used, whose rows its log and its result may show.
func (h *functionHost) reportAction(j *job, end *report) {
	f, a, here := Of(h.service), h.scopes, h.call.Fabric.Scope.Region
	home := here
	if here == "" && len(a.regions) > 0 {
		home = a.regions[0]
	}
	end.ForeignRows = a.foreignRows || slices.ContainsFunc(a.regions, func(name string) bool { return name != home })
	if j.Key.ID == "" {
		end.Result.Value = nil
	} else if end.ForeignRows {
		end.Result.Value = withoutRows(end.Result.Value)
	}
	if home != here {
		sent := *j
		sent.Event = nil
		_, err := f.sendForClient(h.ctx, h.call, home, &request{Kind: kindReport, Job: &sent, Report: end})
		if err == nil {
			return
		}
		lost := "the log and the result of the call could not be sent to region " + home + ": " + string(api.AsError(err).Code)
		end.Result.Value, end.Result.Logs = withoutRows(end.Result.Value), []quickjs.Line{{Level: "warn", Text: lost}}
		if end.Refused {
			end.Failure = "the action has refused the call"
		} else if end.Failure != "" {
			end.Failure = "the action has failed"
		}
	}
	f.finishAction(h.ctx, h.call, j, end)
}

// finishAction logs an action, and stores the result of one that has succeeded.
func (f Verbs) finishAction(ctx context.Context, c *api.Call, j *job, end *report) {
	var failure error
	if end.Refused {
		failure = trigger.Refusal(end.Failure)
	} else if end.Failure != "" {
		failure = &api.Error{Code: api.FunctionFailed, Message: end.Failure}
	} else if err := f.storeActionResult(ctx, c, j, end); err != nil {
		end.Result.Logs = append(end.Result.Logs, quickjs.Line{Level: "warn", Text: "the result was not stored, so a repeat with its Idempotency-Key runs the action again: " + err.Error()})
	}
	f.record(c, j.Function, &end.Result, failure, end.ForeignRows)
}

// storeActionResult records that an action has finished, with its result unless that is too large.
func (f Verbs) storeActionResult(ctx context.Context, c *api.Call, j *job, end *report) error {
	idempotent, marks := j.idempotentIn(c), j.Marker != "" && j.Routing != nil && (j.Routing.Confined || j.Routing.Moves > 0)
	if idempotent.ID == "" && !marks {
		return nil
	}
	_, err := f.service.RunTx(ctx, c, stream.Acks{}, func() error {
		if marks { // a failure in another region, or the wait for a second copy, must not repeat this run
			if handled, err := isHandled(ctx, c, j); handled || err != nil { // by a run whose writes were lost
				return err
			}
			return f.markHandled(c, j)
		}
		if stored, err := idempotent.storedResult(ctx, f.service, c); err != nil || stored != nil { // a repeat at another location has finished first
			return err
		}
		return idempotent.store(ctx, f.service, c, end.Result.Value, api.Reads{Regions: end.Sources, BeganMs: end.BeganMs})
	})
	return err
}

// runTrial runs code in the transaction of a trial: a dry run that commits nothing.
func (h *functionHost) runTrial(code *program.Program, event []byte) (quickjs.Result, error) {
	f := Of(h.service)
	if !h.function.Action {
		return f.run(h.ctx, h.call, code, event, h)
	}
	outer := *h
	outer.secretSnapshot, outer.router = h.secrets(), nil
	if err := outer.beginAction(h.trialTransaction, func(arguments []byte) error { return h.recordWrite("fetch", arguments) }); err != nil {
		return quickjs.Result{}, err
	}
	defer outer.action.Close()
	r, err := f.run(outer.action.Context(), h.call, code, event, &outer)
	return r, cmp.Or(h.conflict, h.router.stopped(), err)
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

// actionError returns the error of an action as far as its caller may read it.
func (j *job) actionError(err error) error {
	if hasCode(err, api.IdempotencyReused) {
		return err
	}
	e := api.AsError(reply.Redact(err, j.Function.Name, j.MayRead))
	if e.Code == api.FunctionFailed {
		return e.WithHelp("The transactions and requests that the action had finished are not undone. GET /functions/NAME/logs shows what it has logged.").
			WithReason(errcode.ReasonNotUndone)
	}
	if e.InDoubt && j.Key.ID == "" {
		return e.WithHelp("What the action had finished is not undone.")
	}
	if e.InDoubt {
		return e.WithHelp("What the action had finished is not undone.").WithAdvice(true, "Repeat the call with the same `Idempotency-Key`, so that it runs with the same id.")
	}
	return e
}
