package functions

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/action"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/reply"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// job is one call of a function, in a form that can travel to another scope.
type job struct {
	Function   *Deployment
	Event      json.RawMessage  `json:",omitempty"`
	Trigger    json.RawMessage  `json:",omitempty"`
	Caller     *access.Identity `json:",omitempty"`
	Visitor    *access.Identity `json:",omitempty"`
	Subject    string           `json:",omitempty"`
	KeySubject string           `json:",omitempty"`
	Depth      int              `json:",omitempty"`
	Routing    *Routing         // nil if it stays in its scope

	Origin  string         // the fabric or region in which it began
	ID      string         // with Origin, the source of the property id
	Key     api.ReplyKey   // of a call with an idempotency key
	Public  bool           // see idempotentCall
	MayRead bool           // the caller may read the function, and so its errors
	Marker  string         `json:",omitempty"` // for a message: the key of the document which says that it is handled
	Shared  bool           `json:",omitempty"` // another location gets the message if that of the origin is evicted
	Trial   *function.Code `json:",omitempty"` // for a dry run

	reply         action.Reply // for an attempt in the origin
	acks          stream.Acks  // for an attempt in the origin
	queued        *QueuedCall  // nil unless a device has queued it
	triggerBuffer [24]byte     // holds the Trigger of a client's call, to save allocations
}

// outcome is the result of an attempt that has not failed.
type outcome struct {
	Restart *restart        `json:",omitempty"`
	Result  json.RawMessage `json:",omitempty"`
	Trial   *Trial          `json:",omitempty"`
	// Superseded says that the application has switched to another version of the function, and that nothing was written.
	Superseded bool `json:",omitempty"`

	followsFromID bool // each attempt in this scope ends with this Restart
}

// newJob describes the call of a client.
func (f Verbs) newJob(c *api.Call, fn *Deployment, by invocation, event []byte) *job {
	key := idempotentCallOf(c, fn, event)
	j := &job{Function: fn, Event: event, Caller: by.caller, Visitor: by.visitor, Origin: c.FabricName, ID: key.ID,
		Key: key.ReplyKey, Public: key.public, MayRead: c.MayReadWorker(fn.Name), reply: by.reply}
	j.Trigger = value.AppendJSON(j.triggerBuffer[:0], by.trigger)
	if c.Fabric.Scope.Region == "" && findsScope(c.Fabric) {
		if j.Routing = new(Routing); j.ID == "" {
			j.ID = fmt.Sprint(f.service.Compute.Rand.Uint64(), f.service.Compute.Rand.Uint64())
		}
	}
	return j
}

// movedKeySuffix keeps the results of calls that have found a region apart from those that name it: keys apply per scope.
const movedKeySuffix = "-moved"

func (j *job) idempotentIn(c *api.Call) idempotentCall {
	key := idempotentCall{j.Key, j.Public}
	if key.ID != "" && c.FabricName != j.Origin {
		key.ID += movedKeySuffix
	}
	return key
}

// bind makes h serve the job.
func (j *job) bind(h *functionHost) {
	h.invocation = invocation{trigger: value.Lazy(j.Trigger), subject: j.Subject, keySubject: j.KeySubject, caller: j.Caller, visitor: j.Visitor, revokedCaller: new(bool), reply: j.reply}
	h.origin, h.idempotencyKey, h.depth = j.Origin, j.ID, j.Depth
}

// move counts a restart. A function that writes a random key names another shard in each attempt, so the limit grows with their number.
func (f Verbs) move(c *api.Call, r *Routing) error {
	if r.Moves++; r.Moves > 20*(1+len(f.service.Scopes.Resolver(c).Regions)) {
		return api.Fail(api.WrongScope, "the function writes another scope each time that it begins again").WithHelp("Derive its keys from its event or its `id`.")
	}
	return nil
}

// maxRedraws limits the attempts of a job in one visit to a scope.
const maxRedraws = 64

// attempt runs a job in the scope of c.
func (f Verbs) attempt(ctx context.Context, c *api.Call, j *job) (outcome, error) {
	out, err := f.attemptByKind(ctx, c, j)
	if err != nil && j.Marker != "" && (j.Shared && j.Function.Action || api.AsError(err).InDoubt) {
		// A missing deputy may have caused the failure. That defers the message, and does not count as an attempt.
		if missing := awaitDeputy(context.WithoutCancel(ctx), c); missing != nil {
			return out, missing
		}
	}
	return out, err
}

// awaitDeputy waits until a deputy has confirmed that this location still owns its messages, and has what they have led to.
func awaitDeputy(ctx context.Context, c *api.Call) error {
	if err := c.Fabric.Promises().AwaitDeputy(ctx, c.Work().Turn(false), false); err != nil {
		return api.AsError(err)
	}
	return nil
}

func (f Verbs) attemptByKind(ctx context.Context, c *api.Call, j *job) (outcome, error) {
	switch {
	case j.Trial != nil:
		return f.attemptTrial(ctx, c, j)
	case j.Function.Action:
		return f.attemptAction(ctx, c, j)
	}
	// While the function names ever new shards, its keys are random. Drawing again here is cheaper than following them.
	for draws, last := 1, (restart{}); ; draws++ {
		out, err := f.attemptFunction(ctx, c, j)
		if out.Restart == nil || j.Routing.Moves < 2 || *out.Restart == last || draws == maxRedraws {
			return out, err
		}
		last = *out.Restart
	}
}

func (f Verbs) attemptFunction(ctx context.Context, c *api.Call, j *job) (outcome, error) {
	var r quickjs.Result
	var routed *router
	handled, unstored, key := false, false, j.idempotentIn(c)
	read := api.Reads{BeganMs: f.service.Now()}
	revise, err := f.transact(ctx, c, j.Function, j.acks, func(host *functionHost) (err error) {
		r, routed, unstored = quickjs.Result{}, nil, false
		if handled, err = isHandled(ctx, c, j); handled || err != nil {
			return err
		}
		if r.Value, err = key.storedResult(ctx, f.service, c); err != nil {
			r.Value, err = f.service.Compute.Results.Recover(ctx, f.service, c, key.ReplyKey, err)
		}
		if err != nil || r.Value != nil {
			return err
		}
		if err := host.checkVersion(); err != nil {
			return err
		}
		j.bind(host)
		host.route(j.Routing)
		host.noteCause()
		routed = host.router
		if r, err = f.invoke(ctx, c, j.Function, j.Event, host); err != nil {
			return err
		}
		switch read.Regions = routed.sources(); {
		case j.queued != nil:
			return j.queued.record(r.Value, routed)
		case j.Marker != "":
			return f.markHandled(c, j)
		case !routed.hasForeignRows():
			return key.storeResult(ctx, f.service, c, r.Value, read)
		case c.Tx().HasWrites():
			unstored = key.ID != "" && withoutRows(r.Value) == nil
			return key.store(ctx, f.service, c, withoutRows(r.Value), read)
		}
		return nil
	})
	if next := routed.next(); next != nil {
		return outcome{Restart: next, followsFromID: r.Repeatable && !routed.informed}, nil
	}
	if errors.Is(err, errSuperseded) {
		return outcome{Superseded: true}, nil
	}
	if !handled {
		f.record(c, j.Function, &r, cmp.Or(j.refusal(err), err), routed.hasForeignRows())
	}
	if err != nil {
		j.queued.noteReads(routed)
		return outcome{}, j.redact(c, err, routed)
	}
	result := revise(r.Value) // fills in the revisions that the commit assigned
	if unstored {
		f.service.Compute.Results.Put(f.service, c, key.ReplyKey, result, read)
	}
	return outcome{Result: result}, nil
}

// withoutRows returns a result if it cannot show a row, and otherwise nil.
func withoutRows(result []byte) []byte {
	if text := string(result); text == "null" || text == "true" || text == "false" {
		return result
	}
	return nil
}

// refusal returns a trigger.Refusal if the function has answered a client with a FunctionError below 500, and otherwise nil. A message has no
// client to refuse: it is retried and becomes a fault, whatever was thrown.
func (j *job) refusal(err error) error {
	if err == nil || j.Marker != "" {
		return nil
	}
	if e := errcode.From(err); e.Code == errcode.FunctionError && e.Status < 500 {
		return trigger.Refusal(fmt.Sprintf("refused with %d: %s", e.Status, e.Message))
	}
	return nil
}

// record logs a call. Lines that may show rows of regions stay in memory.
func (f Verbs) record(c *api.Call, fn *Deployment, r *quickjs.Result, err error, foreignRows bool) {
	if log := f.service.Compute.Log(c.Tenant, c.FabricName); foreignRows {
		log.RecordUnpublished(fn, f.service.Now(), r, err)
	} else {
		log.Record(fn, f.service.Now(), r, err)
	}
}

// redact returns the error of an attempt as its caller, or the fault of its message, may have it.
func (j *job) redact(c *api.Call, err error, routed *router) error {
	refused := routed != nil && routed.refusal != nil // such an error names no row
	switch {
	case refused && (j.MayRead || hasCode(err, api.OutsideRegion)):
		return err
	case refused:
		return api.Fail(api.WrongScope, "%s: the function writes two scopes, or one that a policy forbids", j.Function.Name).WithHelp("The log of the function has the cause.")
	case j.Marker != "" && (routed.hasForeignRows() || j.isInOtherRegion(c)):
		return withoutDetails(err, j.Function.Name)
	}
	return reply.Redact(err, j.Function.Name, j.MayRead)
}

func (j *job) isInOtherRegion(c *api.Call) bool {
	return c.FabricName != j.Origin && hasResidency(c.Fabric.Scope.Region)
}

// withoutDetails keeps the rows of a region out of a fault that another scope stores.
func withoutDetails(err error, name string) error {
	e := api.AsError(err)
	out := api.Fail(e.Code, "%s: it has used rows of a region, so only its log has the cause", name)
	out.RetryAfter, out.InDoubt = e.RetryAfter, e.InDoubt
	return out
}
