package api

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/compute/binding"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Call runs a function with an event, which is JSON, and gives its result, which is JSON as well. A call that is repeated with its idempotency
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

func (f Functions) call(ctx context.Context, c *Call, fn *Deployment, why invocation, event []byte) ([]byte, error) {
	if len(event) > eventMost {
		return nil, Fail(BodyTooLarge, "the event of a function has at most %d bytes, not %d", eventMost, len(event))
	}
	var r quickjs.Result
	first := replyOfFunction(c, fn, event)
	revise, err := f.transact(ctx, c, fn, nil, func(host *functionHost) error {
		known, err := first.find(c)
		if err != nil || known != nil {
			r = quickjs.Result{Value: known}
			return err
		}
		host.invocation = why
		if r, err = f.invoke(ctx, c, fn, event, host); err != nil {
			return err
		}
		return first.keep(c, r.Value, f.service.Now())
	})
	f.service.functions.logs.add(c.area(), fn, f.service.Now(), &r, err)
	if err != nil {
		return nil, untoldFunction(c, fn.Name, err)
	}
	return revise(r.Value), nil
}

// untoldFunction is the error of a function for callers who may not read it: it tells what the function says, and nothing of the data.
func untoldFunction(c *Call, name string, err error) error {
	e := AsError(err)
	var thrown *quickjs.Error
	isThrown := errors.As(e.cause, &thrown)
	switch {
	case readsWorker(c, name), isThrown && thrown.Code == "":
		return e
	case !e.Undecided():
		return Fail(FunctionFailed, "%s: an operation on the database failed; the log of the function has the cause", name).
			WithHelp("Nothing was written. Only callers who may read the function get the cause: ask its author, who can catch the error and return a result for it.")
	case !isThrown && e.Code != WriteConflict && fabric.CodeOf(e) == "":
		return e // it is about the call, and names no document
	}
	out := Fail(e.Code, "%s: an operation on the database could not finish; the log of the function has the cause", name)
	out.RetryAfter, out.InDoubt = e.RetryAfter, e.InDoubt
	return out.WithHelp("Repeat the call later, with the same `Idempotency-Key`.")
}

// invoke runs a function once, in the transaction that the call takes part in.
func (f Functions) invoke(ctx context.Context, c *Call, fn *Deployment, event []byte, host *functionHost) (quickjs.Result, error) {
	code := programOf(c, fn, func(ctx context.Context) (function.Code, error) { return fn.Code(ctx, c.Fabric) })
	return f.run(ctx, c, &code, event, host)
}

// run runs code once, in the transaction that the call takes part in.
func (f Functions) run(ctx context.Context, c *Call, code *program, event []byte, host *functionHost) (quickjs.Result, error) {
	began := c.work.Now()
	host.took = 0
	c.inFunction = true
	defer func() { c.inFunction = false }()
	r, err := code.run(ctx, f.service.functions.runner, event, host)
	c.work.Settled(c.work.Now() - began - host.took - r.Time) // the rest was waited
	if len(r.Logs) > 0 || err != nil {
		hides, failed := host.veil()
		if failed != nil {
			return quickjs.Result{}, failed
		}
		err = hides.result(&r, err)
	}
	if host.conflict != nil { // the function may have caught it
		return r, host.conflict
	}
	return r, err
}

// transact runs something with the rights of a function in a step.
func (f Functions) transact(ctx context.Context, c *Call, fn *Deployment, done handled, do func(*functionHost) error) (revise func([]byte) []byte, err error) {
	back, err := f.runAs(c, fn)
	if err != nil {
		return nil, AsError(err)
	}
	defer back()
	revise, err = functionStep(ctx, f.service, c, done, func() error { return do(&functionHost{ctx: ctx, service: f.service, call: c, function: fn}) })
	if err == nil {
		return revise, nil
	}
	e := AsError(functionError(c.told(err), fn.Name))
	e.Index = -1
	return nil, e
}

// functionHost does what a function asks of the database, in the transaction that its call takes part in.
type functionHost struct {
	invocation
	ctx      context.Context
	service  *Service
	call     *Call
	function *Deployment
	requests int
	conflict error         // the transaction has lost a race, and is run again
	took     time.Duration // by the answers to what the function asked
	depth    int           // of the messages that it publishes, see depthAt; 0 for a call
	trial    *Trial        // notes what it does; nil when that is done in earnest
	hides    *veil         // see veil
}

// Alive is for package quickjs.
func (h *functionHost) Alive() {}

const (
	eventMost    = 4 << 20 // bytes of an event
	answerMost   = 8 << 20 // bytes of what the database gives to a function at once
	functionRows = 100_000 // that a query of a function may give
)

// Ask is for package quickjs.
func (h *functionHost) Ask(what string, arguments []byte) []byte {
	began := h.call.work.Now()
	defer func() { h.took += h.call.work.Now() - began }()
	list, err := value.Parse(arguments, value.Limits{Bytes: len(arguments)})
	if err == nil {
		var answer []byte
		if answer, err = h.do(what, list.Items()); err == nil && h.trial != nil {
			err = h.note(what, arguments)
		}
		if err == nil && len(answer) <= answerMost {
			return answer
		}
		if err == nil {
			err = Fail(ResourceLimit, "a function gets at most %d bytes at once, not %d: read less, or let a query compute more", answerMost, len(answer))
		}
	}
	e := AsError(err)
	if e.Code == WriteConflict {
		h.conflict = e
	}
	return (&quickjs.Failure{Message: e.Message, Code: string(e.Code), Num: e.Num}).Answer()
}

func (h *functionHost) do(what string, given []value.Value) ([]byte, error) {
	if binding.IsProperty(what) {
		return h.property(what)
	}
	m := binding.Find(what)
	if m == nil || len(given) < len(m.Params) {
		return nil, Fail(BadParameter, "functions have no %s with %d arguments", quote(what), len(given))
	}
	for i, p := range m.Params {
		if k := given[i].Kind(); p.Kind != value.KindNull && k != p.Kind {
			return nil, Fail(BadParameter, "%s: %s is %s, want %s", m.Call(), p.Name, k, p.Kind)
		}
	}
	switch what {
	case "get":
		return h.get(given[0].Str(), given[1].Str())
	case "query":
		return h.query(given[0].Str(), given[1])
	case "publish":
		return nil, h.publish(given[0].Str(), given[1], given[2])
	case "request":
		return nil, h.request(given[0].Str(), given[1])
	case "insert", "upsert":
		return h.write(Operation{Kind: what, Collection: given[0].Str(), Document: given[1]})
	case "remove":
		return h.write(Operation{Kind: what, Collection: given[0].Str(), Key: given[1].Str()})
	case "update", "replace":
		return h.write(Operation{Kind: what, Collection: given[0].Str(), Key: given[1].Str(), Document: given[2]})
	case "secrets.get", "secrets.sign":
		return h.secret(given)
	}
	if method, is := strings.CutPrefix(what, "timers."); is {
		return h.timer(method, given)
	}
	return h.keyValue(strings.TrimPrefix(what, "kv."), given)
}

// keyValue answers the methods of kv.
func (h *functionHost) keyValue(method string, given []value.Value) ([]byte, error) {
	collection, key := given[0].Str(), given[1].Str()
	switch method {
	case "get":
		doc, err := h.service.KVGet(h.ctx, h.call, collection, key)
		if err != nil {
			return []byte("null"), unless(err, KeyNotFound)
		}
		content, err := doc.Value()
		stored, _ := content.Get("value")
		return value.AppendJSON(nil, stored), err
	case "remove":
		_, err := h.write(Operation{Kind: "kvdelete", Collection: collection, Key: key})
		return value.AppendJSON(nil, value.Bool(err == nil)), unless(err, KeyNotFound)
	}
	pair := value.Object(value.Member{Name: "value", Value: given[2]})
	for _, o := range given[3].Members() {
		seconds, whole := o.Value.Int64()
		if o.Name != "ttl" || !whole || seconds <= 0 || seconds > mostTTL {
			return nil, Fail(BadParameter, "kv.set: the option %s: want ttl, in seconds", quote(o.Name))
		}
		pair = pair.With("expireAt", value.Int(h.service.Now()/1000+seconds))
	}
	_, err := h.write(Operation{Kind: "kvset", Collection: collection, Key: key, Document: pair})
	return nil, err
}

// mostTTL is a hundred years, in seconds.
const mostTTL = 100 * 365 * 24 * 3600

// unless gives no error if it has this code.
func unless(err error, code Code) error {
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
	b, err := h.atomicQuery(&QueryRequest{Text: text, Bind: bind, BatchSize: functionRows})
	if err != nil {
		return nil, err
	}
	if b.More {
		return nil, Fail(ResourceLimit, "a query of a function gives at most %d rows and %d bytes: select fewer, or let the query compute more", functionRows, h.service.limits.Cursors.BatchBytes)
	}
	return append(append(append(make([]byte, 0, len(b.Rows)+2), '['), b.Rows...), ']'), nil
}

func (h *functionHost) write(o Operation) ([]byte, error) {
	if err := limited(h.call, h.call.work.Grow()); err != nil && o.Kind != "remove" && o.Kind != "kvdelete" {
		return nil, err
	}
	o.Options = DefaultWriteOptions()
	done, err := h.service.Batch(h.ctx, h.call, []Operation{o}, SyncDefault)
	if err != nil {
		e := AsError(err)
		e.Index = -1
		return nil, e
	}
	return value.AppendJSON(nil, value.Object(value.Member{Name: "_id", Value: value.String(done[0].Collection + "/" + done[0].Key)},
		value.Member{Name: "_key", Value: value.String(done[0].Key)})), nil
}

// publish publishes a value. The options are key, properties, eventTime and due.
func (h *functionHost) publish(stream string, content, options value.Value) error {
	if err := limited(h.call, h.call.work.Grow()); err != nil {
		return err
	}
	m := StreamMessage{Payload: value.AppendJSON(nil, content), JSON: true}
	for _, o := range options.Members() {
		fits := false
		switch o.Name {
		case "key":
			m.Key, fits = o.Value.Str(), o.Value.Kind() == value.KindString
		case "properties":
			m.Properties, fits = o.Value, true
		case "eventTime":
			m.EventTime, fits = o.Value.Int64()
		case "due":
			m.Due, fits = o.Value.Int64()
		}
		if !fits {
			return Fail(BadParameter, "db.publish: the option %s: want key (a text), properties (an object of texts), eventTime or due (Unix milliseconds)", quote(o.Name))
		}
	}
	m.Properties = atDepth(m.Properties, h.depth)
	_, err := StreamsOf(h.service).Publish(h.ctx, h.call, stream, []StreamMessage{m})
	return err
}
