package api

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/compute/action"
	"github.com/selvedge-db/selvedge/compute/binding"
	"github.com/selvedge-db/selvedge/compute/export"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/program"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/tracing"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/value"
)

// Call runs a function with an event and returns its result. Both are JSON. A call that is repeated with its idempotency
// key gets the result of the first one.
func (f Functions) Call(ctx context.Context, c *Call, name string, event []byte) ([]byte, error) {
	if c.level.strong {
		return nil, Fail(BadParameter, "Selvedge-Consistency: strong; a function reads what is at this location: ask for session, bounded=500ms or stable")
	}
	fn, err := function.Find(ctx, c.Fabric, name)
	if err != nil {
		return nil, functionError(err, name)
	}
	if err := checkEventStream(c, &fn, event); err != nil {
		return nil, err
	}
	return f.call(ctx, c, &fn, invocationBy(c), event)
}

func (f Functions) call(ctx context.Context, c *Call, fn *Deployment, origin invocation, event []byte) ([]byte, error) {
	if len(event) > maxEventBytes {
		return nil, Fail(BodyTooLarge, "the event of a function has at most %d bytes, not %d", maxEventBytes, len(event))
	}
	idempotent := idempotentCallOf(c, fn, event)
	if fn.Action {
		if c.Detach != nil { // a closed tab must not stop an action between a payment and its record
			ctx = c.Detach()
		}
		host := &functionHost{ctx: ctx, service: f.service, call: c, function: fn, invocation: origin, repeatKey: idempotent.key}
		return host.callAction(event, idempotent)
	}
	var r quickjs.Result
	revise, err := f.transact(ctx, c, fn, stream.Acks{}, func(host *functionHost) error {
		stored, err := idempotent.find(c)
		if err != nil || stored != nil {
			r = quickjs.Result{Value: stored}
			return err
		}
		host.invocation, host.repeatKey = origin, idempotent.key
		if r, err = f.invoke(ctx, c, fn, event, host); err != nil {
			return err
		}
		return idempotent.keep(c, r.Value, f.service.Now())
	})
	f.service.functions.logOf(c.area()).Record(fn, f.service.Now(), &r, err)
	if err != nil {
		return nil, errorForCaller(c, fn.Name, err)
	}
	return revise(r.Value), nil
}

// errorForCaller hides the data in the error of a function from callers who may
// not read the function. Errors that the function's own code throws are not
// redacted.
func errorForCaller(c *Call, name string, err error) error {
	e := AsError(err)
	var thrown *quickjs.Error
	isThrown := errors.As(e.Unwrap(), &thrown)
	switch {
	case readsWorker(c, name), isThrown && thrown.Code == "":
		return e
	case isThrown && Code(thrown.Code) == WrongScope:
		return Fail(WrongScope, "%s: the function uses data outside the scope of the call: check the header %s", name, region.Header)
	case !e.Undecided():
		return Fail(FunctionFailed, "%s: an operation on the database failed; the log of the function has the cause", name).
			WithHelp("Nothing was written. Only callers who may read the function get the cause: ask its author, who can catch the error and return a result for it.")
	case !isThrown && e.Code != WriteConflict && fabric.CodeOf(e) == "":
		return e // the error is about the call, and names no document
	}
	out := Fail(e.Code, "%s: an operation on the database could not finish; the log of the function has the cause", name)
	out.RetryAfter, out.InDoubt = e.RetryAfter, e.InDoubt
	return out.WithHelp("Repeat the call later, with the same `Idempotency-Key`.")
}

// invoke runs a function once, in the transaction that the call has joined.
func (f Functions) invoke(ctx context.Context, c *Call, fn *Deployment, event []byte, host *functionHost) (quickjs.Result, error) {
	code := program.New(c.Tenant, c.FabricName, fn, func(ctx context.Context) (function.Code, error) { return fn.Code(ctx, c.Fabric) })
	span := tracing.FromContext(ctx).Child(tracing.Internal, "function", fn.Name)
	r, err := f.run(ctx, c, &code, event, host)
	if span != nil && err != nil {
		errcode.EndSpan(span, functionError(err, fn.Name))
	} else {
		span.End("")
	}
	return r, err
}

// run runs code once, in the transaction that the call has joined.
func (f Functions) run(ctx context.Context, c *Call, code *program.Program, event []byte, host *functionHost) (quickjs.Result, error) {
	if err := host.checkCaller(); err != nil {
		return quickjs.Result{}, err
	}
	start := c.work.Now()
	host.took = 0
	c.inFunction = true
	defer func() { c.inFunction = false }()
	r, err := code.Run(ctx, f.service.functions.runner, event, host)
	c.work.Exclude(c.work.Now() - start - host.took - r.Time) // the rest of the time was spent waiting
	if host.action != nil {
		err = host.action.Finish(err)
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
	return r, err
}

// transact runs do in a transaction, with the rights of a function.
func (f Functions) transact(ctx context.Context, c *Call, fn *Deployment, acks stream.Acks, do func(*functionHost) error) (revise func([]byte) []byte, err error) {
	if err := trigger.Provision(ctx, f.service.clock, c.Fabric, fn); err != nil {
		return nil, AsError(err)
	}
	restore, err := f.runAs(c, fn)
	if err != nil {
		return nil, AsError(err)
	}
	defer restore()
	revise, err = runFunctionTx(ctx, f.service, c, acks, func() error { return do(&functionHost{ctx: ctx, service: f.service, call: c, function: fn}) })
	if err == nil {
		return revise, nil
	}
	e := AsError(functionError(c.redactError(err), fn.Name))
	e.Index = -1
	return nil, e
}

// functionHost implements the methods that a function calls, in the transaction that its call has joined.
type functionHost struct {
	invocation
	ctx      context.Context
	service  *Service
	call     *Call
	function *Deployment
	requests int
	conflict error         // the transaction has lost a race, and is run again
	took     time.Duration // time spent in the methods that the function called
	depth    int           // the depth of the messages that it publishes (consumer.Depth); 0 for a call
	trial    *Trial        // records the writes of a trial; nil for a real call

	action         *action.Call // answers the host calls of an action; nil in a transaction
	repeatKey      string       // equal for repeats of a call; empty if they cannot be recognized
	secretSnapshot *function.SecretSnapshot
	exports        *export.Queue // nil until a call in a region publishes to a global stream
}

// Alive implements quickjs.Host.
func (h *functionHost) Alive() {}

const (
	maxEventBytes   = 4 << 20 // of an event
	maxAnswerBytes  = 8 << 20 // of the result of one method
	maxFunctionRows = 100_000 // of one query
)

// Ask implements quickjs.Host.
func (h *functionHost) Ask(method string, arguments []byte) []byte {
	start := h.call.work.Now()
	defer func() { h.took += h.call.work.Now() - start }()
	if h.action != nil {
		return h.action.Ask(method, arguments)
	}
	list, err := value.Parse(arguments, value.Limits{Bytes: len(arguments)})
	if err == nil {
		var answer []byte
		if answer, err = h.do(method, list.Items()); err == nil && h.trial != nil {
			err = h.recordWrite(method, arguments)
		} else if err == nil {
			h.service.functions.logOf(h.call.area()).CountHostCall(h.function, method, list.Items())
		}
		if err == nil && len(answer) <= maxAnswerBytes {
			return answer
		}
		if err == nil {
			err = Fail(ResourceLimit, "a function gets at most %d bytes at once, not %d: read less, or let a query compute more", maxAnswerBytes, len(answer))
		}
	}
	e := AsError(err)
	if e.Code == WriteConflict {
		h.conflict = e
	}
	return (&quickjs.Failure{Message: e.Message, Code: string(e.Code), Num: e.Num, MovedTo: e.MovedTo}).Answer()
}

func (h *functionHost) do(method string, args []value.Value) ([]byte, error) {
	if method == binding.ID {
		return value.AppendQuoted(nil, h.id()), nil
	}
	if binding.IsProperty(method) {
		return h.property(method)
	}
	m := binding.Find(method)
	if m == nil || len(args) < len(m.Params) {
		return nil, Fail(BadParameter, "functions have no %s with %d arguments", quote(method), len(args))
	}
	for i, p := range m.Params {
		if k := args[i].Kind(); p.Kind != value.KindNull && k != p.Kind {
			return nil, Fail(BadParameter, "%s: %s is %s, want %s", m.Call(), p.Name, k, p.Kind)
		}
	}
	if err := h.checkScope(method, args); err != nil {
		return nil, err
	}
	switch method {
	case "get":
		return h.get(args[0].Str(), args[1].Str())
	case "query":
		return h.query(args[0].Str(), args[1])
	case "publish":
		return nil, h.publish(args[0].Str(), args[1], args[2])
	case "request":
		return nil, h.request(args[0].Str(), args[1])
	case "insert", "upsert":
		return h.write(Operation{Kind: method, Collection: args[0].Str(), Document: args[1]})
	case "remove":
		return h.write(Operation{Kind: method, Collection: args[0].Str(), Key: args[1].Str()})
	case "update", "replace":
		return h.write(Operation{Kind: method, Collection: args[0].Str(), Key: args[1].Str(), Document: args[2]})
	case "secrets.get", "secrets.sign":
		return h.secret(args)
	case "tickets.issue", "tickets.revoke":
		return h.ticket(method, args)
	}
	if name, ok := strings.CutPrefix(method, "timers."); ok {
		return h.timer(name, args)
	}
	return h.keyValue(strings.TrimPrefix(method, "kv."), args)
}

// keyValue implements the methods of kv.
func (h *functionHost) keyValue(method string, args []value.Value) ([]byte, error) {
	collection, key := args[0].Str(), args[1].Str()
	switch method {
	case "get":
		c := h.call
		if global, _ := scope.Locate(c.Fabric, collection); global { // checkScope has reported the error
			c = h.service.Scopes.Parent(c)
		}
		doc, err := h.service.KVGet(h.ctx, c, collection, key)
		if err != nil {
			return []byte("null"), ignoreCode(err, KeyNotFound)
		}
		content, err := doc.Value()
		stored, _ := content.Get("value")
		return value.AppendJSON(nil, stored), err
	case "remove":
		_, err := h.write(Operation{Kind: "kvdelete", Collection: collection, Key: key})
		return value.AppendJSON(nil, value.Bool(err == nil)), ignoreCode(err, KeyNotFound)
	}
	pair := value.Object(value.Member{Name: "value", Value: args[2]})
	for _, o := range args[3].Members() {
		seconds, isInteger := o.Value.Int64()
		if o.Name != "ttl" || !isInteger || seconds <= 0 || seconds > maxTTLSeconds {
			return nil, Fail(BadParameter, "kv.set: the option %s: want ttl, in seconds", quote(o.Name))
		}
		pair = pair.With("expireAt", value.Int(h.service.Now()/1000+seconds))
	}
	_, err := h.write(Operation{Kind: "kvset", Collection: collection, Key: key, Document: pair})
	return nil, err
}

// maxTTLSeconds is a hundred years.
const maxTTLSeconds = 100 * 365 * 24 * 3600

// ignoreCode returns an error unless it has the code.
func ignoreCode(err error, code Code) error {
	if err == nil || AsError(err).Code == code {
		return nil
	}
	return err
}

func (h *functionHost) get(collection, key string) ([]byte, error) {
	doc, err := h.service.Read(h.ctx, h.call, collection, key)
	if err != nil {
		if e := AsError(err); e.Code == DocumentNotFound {
			return []byte("null"), nil
		}
		return nil, err
	}
	return doc.AppendServed(nil), nil
}

func (h *functionHost) query(text string, bind value.Value) ([]byte, error) {
	b, err := h.atomicQuery(&QueryRequest{Text: text, Bind: bind, BatchSize: maxFunctionRows})
	if err != nil {
		return nil, err
	}
	if b.More {
		return nil, Fail(ResourceLimit, "a query of a function gives at most %d rows and %d bytes: select fewer, or let the query compute more", maxFunctionRows, h.service.limits.Cursors.BatchBytes)
	}
	return append(append(append(make([]byte, 0, len(b.Rows)+2), '['), b.Rows...), ']'), nil
}

func (h *functionHost) write(o Operation) ([]byte, error) {
	if err := limitError(h.call, h.call.work.CheckStorage()); err != nil && o.Kind != "remove" && o.Kind != "kvdelete" {
		return nil, err
	}
	o.Options = DefaultWriteOptions()
	results, err := h.service.Batch(h.ctx, h.call, []Operation{o}, SyncDefault)
	if err != nil {
		e := AsError(err)
		e.Index = -1
		return nil, e
	}
	h.noteSubject(results[0].Key)
	return value.AppendJSON(nil, value.Object(value.Member{Name: "_id", Value: value.String(results[0].Collection + "/" + results[0].Key)},
		value.Member{Name: "_key", Value: value.String(results[0].Key)})), nil
}

// publish publishes a value. The options are key, properties, eventTime and due.
func (h *functionHost) publish(stream string, content, options value.Value) error {
	if err := limitError(h.call, h.call.work.CheckStorage()); err != nil {
		return err
	}
	m := StreamMessage{Payload: value.AppendJSON(nil, content), JSON: true}
	for _, o := range options.Members() {
		valid := false
		switch o.Name {
		case "key":
			m.Key, valid = o.Value.Str(), o.Value.Kind() == value.KindString
		case "properties":
			m.Properties, valid = o.Value, true
		case "eventTime":
			m.EventTime, valid = o.Value.Int64()
		case "due":
			m.Due, valid = o.Value.Int64()
		}
		if !valid {
			return Fail(BadParameter, "db.publish: the option %s: want key (a text), properties (an object of texts), eventTime or due (Unix milliseconds)", quote(o.Name))
		}
	}
	m.Properties = consumer.WithDepth(m.Properties, h.depth)
	if global, _ := scope.Locate(h.call.Fabric, stream); global { // checkScope has reported the error
		return h.export(stream, m)
	}
	_, err := StreamsOf(h.service).Publish(h.ctx, h.call, stream, []StreamMessage{m})
	return err
}
