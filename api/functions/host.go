package functions

import (
	"context"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/compute/action"
	"github.com/selvedge-db/selvedge/compute/binding"
	"github.com/selvedge-db/selvedge/compute/export"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/tracing"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/value"
)

// functionHost serves the host calls of a running function: the database methods, such as db.get, that its code calls from the
// sandbox. They all run in the transaction of the function call, unless the function is an action, which opens its own transactions.
//
// Rows that only certain locations may hold are stored in a region: a separate database that belongs to the main ("parent") fabric. A
// transaction writes only one of the two. A function that runs in a region can still read the parent's collections. If a trigger has
// called it, it can also publish to the parent's replicated streams: export stores the message in the region, from where it is delivered
// after the commit.
type functionHost struct {
	invocation
	ctx      context.Context
	service  *api.Service
	call     *api.Call
	function *Deployment
	requests int           // HTTP requests queued in this transaction
	conflict error         // fails the transaction even if the function catches it; after a write conflict, it runs again
	hostTime time.Duration // time spent in the methods that the function called
	depth    int           // hop count of the messages that it publishes, to stop trigger loops; 0 for a call by a client
	trial    *Trial        // records the writes of a trial (dry run); nil for a real call

	action         *action.Call // answers the host calls of an action; nil in a transaction
	idempotencyKey string       // idempotency key, equal for retries of a call; empty if they cannot be recognized
	secretSnapshot *function.SecretSnapshot
	exports        *export.Queue // the transactional outbox; nil until a call in a region publishes to a stream of the parent fabric

	origin string        // the fabric or region in which the call began; empty for that of call
	router *router       // nil if the transaction stays in the scope of call
	scopes *actionScopes // of the action that the host serves; nil for others
}

// noteCause passes the length of a chain of triggered calls on to the events of the transaction.
func (h *functionHost) noteCause() {
	if h.depth > 0 {
		h.call.Tx().CausedBy(h.depth, tracing.FromContext(h.ctx))
	}
}

// Alive implements quickjs.Host.
func (h *functionHost) Alive() {}

const (
	maxHostResultBytes = 8 << 20 // limits the result of one method
	maxFunctionRows    = 100_000 // limits the result of one query
)

// Ask implements quickjs.Host. It runs one host call, and returns the result as JSON or an encoded quickjs.Failure.
func (h *functionHost) Ask(method string, arguments []byte) []byte {
	if method == "search" {
		return askSearch(h.Ask, arguments)
	}
	start := h.call.Work().Now()
	defer func() { h.hostTime += h.call.Work().Now() - start }()
	if h.action != nil {
		return h.askInAction(method, arguments)
	}
	if err := h.router.stopped(); err != nil {
		return failureOf(err)
	}
	defer h.router.noteAnswer(method)
	list, err := value.Parse(arguments, value.Limits{Bytes: len(arguments)})
	if err == nil {
		var answer []byte
		if answer, err = h.dispatch(method, list.Items()); err == nil && h.trial != nil {
			err = h.recordWrite(method, arguments)
		} else if err == nil {
			h.service.Compute.Log(h.call.Tenant, h.call.FabricName).CountHostCall(h.function, method, list.Items())
		}
		if err == nil && len(answer) <= maxHostResultBytes {
			return answer
		}
		if err == nil {
			err = api.Fail(api.ResourceLimit, "a function gets at most %d bytes at once, not %d: read less, or let a query compute more", maxHostResultBytes, len(answer))
		}
	}
	e := api.AsError(err)
	if e.Code == api.WriteConflict {
		h.conflict = e
	}
	return failureOf(e)
}

func (h *functionHost) askInAction(method string, arguments []byte) []byte {
	if a := h.scopes; a != nil {
		if a.restart != nil { // the code may have caught the error, and must not have an effect now
			return failureOf(errRestart())
		}
		a.hasEffects = a.hasEffects || method == quickjs.AskFetch || method == quickjs.AskReply && h.reply != nil
	}
	if method == "erase" {
		return h.askErase(arguments)
	}
	return h.action.Ask(method, arguments)
}

// failureOf returns the answer that makes a host call throw.
func failureOf(err error) []byte {
	e := api.AsError(err)
	return (&quickjs.Failure{Message: e.Message, Code: string(e.Code), Num: e.Num, MovedTo: e.MovedTo}).Answer()
}

// checkArguments returns the declaration of a method, if the arguments fit it.
func checkArguments(method string, args []value.Value) (*binding.Method, error) {
	m := binding.Find(method)
	if m == nil || len(args) < len(m.Params) {
		return nil, api.Fail(api.BadParameter, "functions have no %s with %d arguments", errcode.Quote(method), len(args))
	}
	for i, p := range m.Params {
		if k := args[i].Kind(); p.Kind != value.KindNull && k != p.Kind {
			return nil, api.Fail(api.BadParameter, "%s: %s is %s, want %s", m.QualifiedName(), p.Name, k, p.Kind)
		}
	}
	return m, nil
}

// dispatch validates the arguments of a host call and runs its method.
func (h *functionHost) dispatch(method string, args []value.Value) ([]byte, error) {
	if method == binding.ID {
		return value.AppendQuoted(nil, h.id()), nil
	}
	if binding.IsProperty(method) {
		return h.property(method)
	}
	m, err := checkArguments(method, args)
	if err != nil {
		return nil, err
	}
	switch method { // these are routed when they read the file's document
	case "files.get":
		return h.getFile(args)
	case "files.link":
		return h.linkFile(args)
	}
	if h.router != nil {
		if answer, err := h.router.before(m, args); answer != nil || err != nil {
			return answer, err
		}
	}
	if err := h.checkScope(method, args); err != nil { // a transaction writes either one region or the parent fabric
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
		return nil, h.queueRequest(args[0].Str(), args[1])
	case "insert", "upsert", "increment":
		return h.write(api.Operation{Kind: method, Collection: args[0].Str(), Document: args[1]})
	case "remove":
		return h.write(api.Operation{Kind: method, Collection: args[0].Str(), Key: args[1].Str()})
	case "update", "replace":
		return h.write(api.Operation{Kind: method, Collection: args[0].Str(), Key: args[1].Str(), Document: args[2]})
	case "consistency":
		return nil, h.requireLevel(args[0].Str())
	case "seal":
		return h.seal(args[0].Str(), args[1].Str(), args[2])
	case "erase":
		return nil, errEraseInTransaction()
	case "files.put", "files.remove":
		return h.changeFile(method, args)
	case "passwords.hash", "passwords.verify":
		return h.servePasswords(method, args)
	case "secrets.get", "secrets.sign":
		return h.serveSecrets(args)
	case "tickets.issue", "tickets.revoke": // tickets are short-lived access tokens
		return h.serveTickets(method, args)
	}
	if name, ok := strings.CutPrefix(method, "timers."); ok {
		return h.serveTimers(name, args)
	}
	return h.keyValue(strings.TrimPrefix(method, "kv."), args)
}

// keyValue implements the methods of kv.
func (h *functionHost) keyValue(method string, args []value.Value) ([]byte, error) {
	collection, key := args[0].Str(), args[1].Str()
	switch method {
	case "get":
		c := h.call
		if inParent, _ := scope.IsInParent(c.Fabric, collection); inParent { // checkScope has reported the error
			c = h.service.Scopes.Parent(c)
		}
		doc, err := h.service.KVGet(h.ctx, c, collection, key)
		if err != nil {
			return []byte("null"), errcode.Ignore(err, api.KeyNotFound)
		}
		content, err := doc.Value()
		stored, _ := content.Get("value")
		return value.AppendJSON(nil, stored), err
	case "remove":
		_, err := h.write(api.Operation{Kind: "kvdelete", Collection: collection, Key: key})
		return value.AppendJSON(nil, value.Bool(err == nil)), errcode.Ignore(err, api.KeyNotFound)
	}
	pair := value.Object(value.Member{Name: "value", Value: args[2]})
	for _, o := range args[3].Members() {
		switch seconds, isInteger := o.Value.Int64(); {
		case o.Name == "ttl" && isInteger && seconds > 0 && seconds <= maxTTLSeconds:
			pair = pair.With("expireAt", value.Int(h.service.Now()/1000+seconds))
		case o.Name == "groupID" && o.Value.Kind() == value.KindString:
			pair = pair.With(o.Name, o.Value)
		default:
			return nil, api.Fail(api.BadParameter, "kv.set: the option %s: want ttl, in seconds, or groupID, a string", errcode.Quote(o.Name))
		}
	}
	_, err := h.write(api.Operation{Kind: "kvset", Collection: collection, Key: key, Document: pair})
	return nil, err
}

// maxTTLSeconds is a hundred years.
const maxTTLSeconds = 100 * 365 * 24 * 3600

func (h *functionHost) get(collection, key string) ([]byte, error) {
	doc, err := h.service.Read(h.ctx, h.call, collection, key)
	if err != nil {
		if e := api.AsError(err); e.Code == api.DocumentNotFound {
			return []byte("null"), nil
		}
		return nil, err
	}
	return doc.AppendServed(nil), nil
}

func (h *functionHost) query(text string, bind value.Value) ([]byte, error) {
	b, err := h.routedQuery(&api.QueryRequest{Text: text, Bind: bind, BatchSize: maxFunctionRows})
	if err != nil {
		return nil, err
	}
	if b.More {
		return nil, api.Fail(api.ResourceLimit, "a query in a function may return at most %d rows and %d bytes: select fewer, or let the query compute more", maxFunctionRows, h.service.Limits().Cursors.BatchBytes)
	}
	return append(append(append(make([]byte, 0, len(b.Rows)+2), '['), b.Rows...), ']'), nil
}

func (h *functionHost) write(o api.Operation) ([]byte, error) {
	if err := h.call.CheckStorage(); err != nil && o.Kind != "remove" && o.Kind != "kvdelete" {
		return nil, err
	}
	o.Options = api.DefaultWriteOptions()
	if o.Kind == "increment" {
		o.Kind, o.Options.Overwrite, o.Options.Silent = "insert", api.OverwriteIncrement, true
	}
	results, err := h.service.Batch(h.ctx, h.call, []api.Operation{o}, api.SyncDefault)
	if err != nil {
		e := api.AsError(err)
		e.Index = -1
		return nil, e
	}
	// In a region, the key can name the person whom the row belongs to. Later requests, timers and exports go under the first such person.
	h.recordSubject(results[0].Key)
	return value.AppendJSON(nil, value.Object(value.Member{Name: "_id", Value: value.String(results[0].Collection + "/" + results[0].Key)},
		value.Member{Name: "_key", Value: value.String(results[0].Key)})), nil
}

// publish publishes a value. The options are key, properties, eventTime and due.
func (h *functionHost) publish(stream string, content, options value.Value) error {
	if err := h.call.CheckStorage(); err != nil {
		return err
	}
	m := api.StreamMessage{Payload: value.AppendJSON(nil, content), JSON: true}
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
			return api.Fail(api.BadParameter, "db.publish: the option %s: want key (a string), properties (an object of strings), eventTime or due (Unix milliseconds)", errcode.Quote(o.Name))
		}
	}
	if err := locationroute.GuardOf(h.ctx).Admit(h.call.Fabric.Scope.Region); err != nil {
		return err
	}
	m.Properties = consumer.WithDepth(m.Properties, h.depth)
	if inParent, _ := scope.IsInParent(h.call.Fabric, stream); inParent { // checkScope has reported the error
		return h.export(stream, m)
	}
	if err := api.StreamsOf(h.service).CheckUnambiguous(h.call, stream); err != nil {
		return err
	}
	_, err := api.StreamsOf(h.service).Publish(h.ctx, h.call, stream, []api.StreamMessage{m})
	return err
}
