package functions

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/internal/scope/effect"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// scopeCall carries a function to another scope.
var scopeCall = call.Call[request, response]{Method: "function.1", From: call.AnyLocation, To: call.Region | call.Parent, Shows: region.RowData,
	ShowsFor: func(r *request) region.Data { return call.Unless(!r.returnsRows(), region.RowData) },
	As:       func(r *request) (*call.Caller, error) { return r.From.Caller(), nil },
	Valid:    (*request).isComplete,
	Request:  call.VerbatimJSON[request](), Reply: call.VerbatimJSON[response]()}

// The kinds of requests.
const (
	kindLocate      = "locate"  // asks for the name of the member
	kindRun         = "run"     // one attempt of a job
	kindRunInParent = "parent"  // the same in the parent of the region that gets it
	kindStep        = "step"    // one host call in a transaction of an action
	kindReport      = "report"  // logs an action, and stores its result
	kindConfirm     = "confirm" // asks for the effect.Fate of an action's writes
)

// request is what a function sends to another scope.
type request struct {
	Kind   string
	From   *api.Continuation `json:",omitempty"`
	Job    *job              `json:",omitempty"`
	Step   *step             `json:",omitempty"`
	Report *report           `json:",omitempty"`
	Former string            `json:",omitempty"` // for kindLocate: the member that the pointer has named so far
	Commit string            `json:",omitempty"` // for kindConfirm: a version vector

	order locationroute.Destination // only its fields about the order of messages are set
}

type response struct {
	Location string
	Receipt  api.ContinuationReceipt
	Outcome  outcome
	Step     stepResult  `json:",omitzero"`
	Failure  *failure    `json:",omitempty"`
	Fate     effect.Fate `json:",omitempty"`
}

// failure is an error of the function's code. Unlike other errors it travels with a receipt, so that its time counts against the
// caller's limit. The names of its fields are those of an error in JSON.
type failure struct {
	ErrorCode                        api.Code
	ErrorReason                      errcode.Reason `json:",omitempty"`
	ErrorMessage, ErrorHelp, MovedTo string
	Code                             int    // the status
	Thrown                           string // api.Error.Function
}

func newFailure(e *api.Error) (*failure, error) {
	f := &failure{Thrown: e.Function.String()}
	return f, json.Unmarshal(e.AppendJSON(nil), f)
}

func (f *failure) err() error {
	e := api.Fail(f.ErrorCode, "").WithHelp(f.ErrorHelp).WithReason(f.ErrorReason)
	e.Status, e.Message, e.MovedTo, e.Function = f.Code, f.ErrorMessage, f.MovedTo, value.Lazy([]byte(f.Thrown))
	return e
}

// ServeScopes lets the functions of other scopes, machines and locations continue here.
func (f Verbs) ServeScopes() {
	handleFileReads(f.service)
	call.HandleAs(migrateCall, f.service.Regions, f.service.Scopes.ResumeCaller, f.serveMigration)
	findResultCall.Handle(f.service.Regions, f.serveFindResult)
	call.HandleAs(scopeCall, f.service.Regions, f.service.Scopes.ResumeCaller, func(ctx context.Context, c *api.Call, in call.Inbound, r request) (response, error) {
		if in.Region == "" && !in.Local {
			return response{}, api.Fail(api.Forbidden, "only a region at this location may continue a function in its parent")
		}
		answer, err := f.serve(ctx, c, in, &r)
		if errors.Is(err, call.ErrNotMember) {
			return answer, call.ErrNotMember
		}
		if hasCode(err, api.FunctionFailed) || hasCode(err, errcode.FunctionError) {
			answer.Failure, err = newFailure(api.AsError(err))
		}
		answer.Location = f.service.Local().Name
		return answer, errcode.OrNil(err)
	})
}

// returnsRows is false for the job of a message, whose result nobody reads.
func (r *request) returnsRows() bool {
	return r.Kind == kindStep || r.From != nil && r.From.ReplyVia != ""
}

func (r *request) isComplete() bool {
	hasJob := r.From != nil && r.Job != nil && r.Job.Function != nil && r.Job.Routing != nil
	switch r.Kind {
	case kindRun, kindRunInParent:
		return hasJob
	case kindStep:
		return r.Step != nil && (hasJob || r.Step.Transaction != "")
	case kindReport:
		return hasJob && r.Report != nil
	case kindConfirm:
		return r.Commit != ""
	}
	return r.Kind == kindLocate
}

// send runs a request in a scope, at the given member or else at the nearest.
func (f Verbs) send(ctx context.Context, c *api.Call, scope, location string, r *request) (answer response, err error) {
	continuations, to := api.ContinuationsOf(f.service), r.order
	to.Location = location
	if r.Job != nil {
		from := continuations.Of(c)
		if r.Job.Marker != "" && r.Kind != kindStep {
			from.ReplyVia = ""
		}
		r.From, to.Key = &from, r.Job.Key.ID
	}
	answer, err = scopeCall.Over(*r, continuations.Carrier(ctx, c, scope, to))
	if err == nil && r.Kind != kindLocate && r.Kind != kindConfirm {
		continuations.Merge(c, answer.Receipt)
	}
	if answer.Failure != nil {
		return response{}, answer.Failure.err()
	}
	return answer, err
}

// serve answers a request. c is nil unless it has a job.
func (f Verbs) serve(ctx context.Context, c *api.Call, in call.Inbound, r *request) (answer response, err error) {
	if c != nil && r.Job != nil && r.Job.Function != nil && r.Job.Function.RunAsCaller {
		if err := f.service.LoadRights(c); err != nil {
			return answer, err
		}
	}
	switch r.Kind {
	case kindLocate:
		return answer, f.checkSettled(ctx, in, r.Former)
	case kindConfirm:
		answer.Fate, err = f.fateOf(ctx, in, r.Commit)
		return answer, err
	case kindStep:
		return f.serveStep(ctx, c, in, r)
	}
	if r.Kind != kindRunInParent {
		leave, err := api.ContinuationsOf(f.service).AwaitHandover(ctx, c)
		if err != nil {
			return answer, err
		}
		defer leave()
	}
	answer.Receipt, err = api.ContinuationsOf(f.service).Run(ctx, c, func() (finished bool, err error) {
		switch r.Kind {
		case kindReport:
			f.finishAction(ctx, c, r.Job, r.Report)
		case kindRunInParent:
			answer, err = f.send(ctx, c, "", "", &request{Kind: kindRun, Job: r.Job})
		default:
			answer.Outcome, err = f.serveRun(ctx, c, r.Job)
		}
		return answer.Outcome.Restart == nil, err
	})
	return answer, err
}

// systemCall returns a call without a caller in the scope that has received a request.
func systemCall(in call.Inbound) *api.Call {
	return &api.Call{Tenant: in.Tenant, FabricName: in.FabricName(), Fabric: in.Fabric}
}

// checkSettled refuses to become the target of a message whose marker may still arrive.
func (f Verbs) checkSettled(ctx context.Context, in call.Inbound, former string) error {
	if in.Region == "" { // the former member has left only the message's region, so its log here goes on
		return api.ContinuationsOf(f.service).AwaitCommitsOf(ctx, systemCall(in), former)
	}
	parent, err := scope.DefiningFabric(in.Fabric)
	if err != nil {
		return err
	}
	_, members := in.Fabric.Membership()
	_, ofParent := parent.Membership()
	if name := effect.Unsettled(members, ofParent, former); name != "" {
		return locationroute.RegionError(in.Region, "the message of the function waits until %s has left region %q", name, in.Region)
	}
	return nil
}

func (f Verbs) serveRun(ctx context.Context, c *api.Call, j *job) (outcome, error) {
	// An attempt whose reply was lost may still commit, so its repeat must not name another scope before it has ended.
	if id := cmp.Or(j.Marker, j.Key.ID); id != "" {
		unlock, err := f.service.Compute.DeployLocks.Lock(ctx, c.Work(), c.Fabric, "attempt", id)
		if err != nil {
			return outcome{}, err
		}
		defer unlock()
	}
	out, err := f.attempt(ctx, c, j)
	if j.Marker != "" {
		out.Result = nil                      // nobody reads it, and the sender may be an outsider
		if err == nil && out.Restart == nil { // the acknowledgement must not outlive the effects
			err = api.ContinuationsOf(f.service).AwaitSecondCopy(ctx, c)
		}
	}
	return out, err
}
