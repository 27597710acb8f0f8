package functions

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/compute/action"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/stream"
)

// An action cannot begin again once it has had an effect. So its code stays where it is, and each of its transactions finds its own
// scope. The host calls of one in another scope go there one by one.

// actionScopes is the state of an action across its transactions.
type actionScopes struct {
	job         *job
	restart     *restart // set if the whole action begins again
	hasEffects  bool     // it may have written, or sent a request
	last        string   // the region of its latest transaction in one
	regions     []string // in which its transactions ran, apart from shards
	read        []string // see Routing.Read
	sources     []string // the scopes that its transactions have run in or read
	scanned     bool     // see Routing.Scanned
	foreignRows bool     // a transaction has read a region other than its own
	rowQuery    string   // see checkSplit

	transactions int
	uncopied     []uncopiedWrite
}

// txResult describes how a transaction of an action has ended in one scope.
type txResult struct {
	Restart            *restart `json:",omitempty"`
	Wrote, ForeignRows bool
	Read               []string `json:",omitempty"` // see router.regionsRead
	Sources            []string `json:",omitempty"` // see router.sources
	Scanned            bool     `json:",omitempty"` // see Routing.Scanned
	Uncopied           string   `json:",omitempty"` // for a message: the commit as a version vector, if it has no second copy yet
}

// withRegions returns the sorted union of some names.
func withRegions(names []string, more ...string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(names, more))))
}

// actionTransaction is the action.Transact of a real call.
func (h *functionHost) actionTransaction(do func(action.Tx) error) (revise func([]byte) []byte, err error) {
	a, here := h.scopes, h.call.Fabric.Scope.Region
	if a.job.Routing == nil {
		return h.transactHere(nil, new(txResult), do)
	}
	a.transactions++
	routing := *a.job.Routing
	routing.MaySplit, routing.MayRunOnce = routing.MaySplit && !a.hasEffects, routing.MayRunOnce && !a.hasEffects
	for scope := here; ; {
		routing.Read, routing.Scanned = a.read, a.scanned
		var result txResult
		if scope == here {
			revise, err = h.transactHere(&routing, &result, do)
		} else {
			revise, err = (&remoteTx{host: h, scope: scope, routing: &routing, result: &result}).run(do)
		}
		if hasResidency(scope) && !slices.Contains(a.regions, scope) {
			a.regions = append(a.regions, scope)
		}
		if result.Uncopied != "" {
			a.uncopied = append(a.uncopied, uncopiedWrite{scope, result.Uncopied})
		}
		a.foreignRows = a.foreignRows || result.ForeignRows
		// The variables of an action outlive an attempt that is rolled back.
		a.read, a.scanned = withRegions(a.read, result.Read...), a.scanned || result.Scanned
		a.sources = withRegions(append(a.sources, scope), result.Sources...)
		next := result.Restart
		if next == nil {
			a.hasEffects, a.last = a.hasEffects || result.Wrote, cmp.Or(scope, a.last)
			return revise, err
		}
		scope = next.Scope
		err = cmp.Or(api.ContinuationsOf(h.service).CheckPolicy(h.call, scope), Of(h.service).move(h.call, &routing))
		if next.Split || next.Skip || hasCode(err, api.OutsideRegion) {
			if !a.hasEffects && (next.Split || a.job.Routing.Moves == 0) {
				a.restart = next
			}
			return nil, cmp.Or[error](err, api.Fail(api.WrongScope, "the rows are not stored in region %s", here))
		}
		if err != nil {
			return nil, err
		}
	}
}

// transactHere runs a transaction of an action in the scope of h.
func (h *functionHost) transactHere(routing *Routing, result *txResult, do func(action.Tx) error) (func([]byte) []byte, error) {
	defer h.call.KeepVersion(h.function.SwitchedAt)() // the action may run in another scope
	return Of(h.service).transact(h.ctx, h.call, h.function, stream.Acks{}, func(inner *functionHost) error {
		if err := inner.checkVersion(); err != nil {
			return err
		}
		inner.invocation, inner.depth, inner.secretSnapshot = h.invocation, h.depth, h.secrets()
		inner.origin, inner.idempotencyKey, inner.scopes = h.origin, h.idempotencyKey, h.scopes
		inner.route(routing)
		inner.noteCause()
		tx := h.call.Tx()
		err := do(action.Tx{HostCall: inner.Ask, HasPlaceholder: tx.Pending}) // a placeholder stands for a revision that the commit will assign
		h.subject = inner.subject                                             // the person whose data the call handles
		err = cmp.Or(inner.conflict, inner.router.finish(err))
		read := withRegions(inner.router.regionsRead())
		*result = txResult{Restart: inner.router.next(), Wrote: err == nil && tx.HasWrites(), ForeignRows: inner.router.hasForeignRows(),
			Read: withRegions(result.Read, read...), Sources: withRegions(result.Sources, inner.router.sources()...),
			Scanned: len(read) > 1 && len(inner.router.scanned) > 0}
		return err
	})
}

// step is a host call in a transaction of another scope. The first one has no Transaction, and begins it.
type step struct {
	Transaction, Method string
	Arguments           string
}

type stepResult struct {
	Transaction, Answer string
	Placeholder         string   // of revisions, once an answer has shown it
	End                 txResult `json:",omitzero"`
}

// remoteTx is the side of such a transaction that runs the code.
type remoteTx struct {
	host    *functionHost
	scope   string
	routing *Routing
	result  *txResult

	location string
	last     stepResult
	err      error // a step may be lost, so the transaction must not commit

	hasMessages bool
}

func (t *remoteTx) send(ctx context.Context, method string, arguments []byte) error {
	h := t.host
	r := &request{Kind: kindStep, Step: &step{t.last.Transaction, method, string(arguments)}}
	if t.last.Transaction == "" {
		j := *h.scopes.job
		j.Event, j.Subject, j.KeySubject, j.Routing = nil, "", "", t.routing
		r.Job = &j
		var cancel context.CancelFunc
		ctx, cancel = call.WithCancelGrace(ctx)
		defer cancel()
	}
	r.order = locationroute.Destination{Publishes: method == "publish", Commits: method == quickjs.AskCommit && t.hasMessages}
	t.hasMessages = t.hasMessages || r.order.Publishes
	answer, err := Of(h.service).send(ctx, h.call, t.scope, t.location, r)
	if err == nil {
		t.location, t.last = answer.Location, answer.Step
	}
	return err
}

func (t *remoteTx) hostCall(method string, arguments []byte) []byte {
	if t.err == nil {
		t.err = t.send(t.host.ctx, method, arguments)
	}
	if t.err != nil {
		return failureOf(t.err)
	}
	return []byte(t.last.Answer)
}

func (t *remoteTx) hasPlaceholder(text string) bool {
	return t.last.Placeholder != "" && strings.Contains(text, t.last.Placeholder)
}

// run implements action.Transact.
func (t *remoteTx) run(do func(action.Tx) error) (func([]byte) []byte, error) {
	for {
		err := do(action.Tx{HostCall: t.hostCall, HasPlaceholder: t.hasPlaceholder})
		if err = cmp.Or(t.err, err); t.last.Transaction == "" {
			return func(text []byte) []byte { return text }, err
		}
		method := quickjs.AskRollback
		if err == nil {
			method, t.result.Wrote = quickjs.AskCommit, true // until the reply says otherwise
		}
		if err := cmp.Or(t.err, t.send(t.host.ctx, method, nil)); err != nil {
			t.rollBackIfCancelled()
			if hasResidency(t.scope) { // no reply says what the code has read
				t.result.Read = withRegions(t.result.Read, t.scope)
			}
			return nil, err
		}
		if *t.result = t.last.End; t.result.Restart != nil {
			return nil, errRestart()
		}
		var end struct {
			Again              bool
			Placeholder, Stamp string
		}
		if err := json.Unmarshal([]byte(t.last.Answer), &end); err != nil {
			return nil, err
		}
		if !end.Again {
			return func(text []byte) []byte { return []byte(strings.ReplaceAll(string(text), end.Placeholder, end.Stamp)) }, err
		}
	}
}

// rollBackIfCancelled ends a transaction whose last step was not sent, because the action's context had ended.
func (t *remoteTx) rollBackIfCancelled() {
	if t.host.ctx.Err() == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.host.ctx), call.CancelGrace)
	defer cancel()
	_ = t.send(ctx, quickjs.AskRollback, nil) // otherwise it expires
}

// servedTx is the side of the transaction that has the rows.
type servedTx struct {
	action.Transactions
	call   *api.Call
	cancel context.CancelFunc
	result txResult

	forMessage bool
}

// Close rolls the transaction back unless it has ended.
func (t *servedTx) Close() error {
	t.cancel()
	t.Rollback()
	return nil
}

func (f Verbs) beginServedTx(ctx context.Context, c *api.Call, in call.Inbound, r *request) (string, error) {
	leave, err := api.ContinuationsOf(f.service).AwaitHandover(ctx, c)
	if err != nil {
		return "", err
	}
	defer leave()
	c.InFunction = true
	t, h := &servedTx{call: c, forMessage: r.Job.Marker != ""}, &functionHost{service: f.service, call: c, function: r.Job.Function}
	h.ctx, t.cancel = context.WithTimeout(context.Background(), f.service.Limits().Transactions.Time) // it outlives this step
	r.Job.bind(h)
	t.Transact = func(do func(action.Tx) error) (func([]byte) []byte, error) {
		return h.transactHere(r.Job.Routing, &t.result, do)
	}
	id, err := api.ContinuationsOf(f.service).Keep(in.Ref, t)
	if err != nil {
		t.cancel()
	}
	return id, err
}

func (f Verbs) serveStep(ctx context.Context, c *api.Call, in call.Inbound, r *request) (answer response, err error) {
	continuations, id := api.ContinuationsOf(f.service), r.Step.Transaction
	if id == "" {
		if id, err = f.beginServedTx(ctx, c, in, r); err != nil {
			return answer, err
		}
	}
	lost := continuations.Use(ctx, in.Ref, id, func(open io.Closer) bool {
		t := open.(*servedTx)
		defer context.AfterFunc(ctx, t.cancel)()
		answer.Receipt, err = continuations.Run(ctx, t.call, func() (bool, error) {
			text, err := t.Ask(r.Step.Method, []byte(r.Step.Arguments))
			answer.Step = stepResult{Transaction: id, Answer: string(text), Placeholder: t.Placeholder()}
			if t.IsOpen() {
				return false, err
			}
			if answer.Step.End = t.result; t.result.Restart != nil {
				return false, nil
			}
			if err == nil && t.forMessage && t.result.Wrote {
				answer.Step.End.Uncopied = f.uncopiedCommits(ctx, t.call)
			}
			return true, err
		})
		return err != nil || !t.IsOpen()
	})
	return answer, cmp.Or(lost, err)
}
