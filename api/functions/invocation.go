package functions

import (
	"bytes"
	"cmp"
	"context"
	"strings"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/action"
	"github.com/selvedge-db/selvedge/compute/binding"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// invocation describes what triggered a call of a user-defined function, and who made it. None of it is taken from the event (the
// function's JSON argument), which a caller could forge.
type invocation struct {
	trigger value.Value
	// subject is the person to whom the call's HTTP requests and timers are attributed: the owner of the triggering message, or else of
	// the first key that the call uses. It applies in a region, the part of a fabric that only certain locations may store.
	subject string
	// keySubject is a further one: the person whom a bare key of the triggering message names.
	keySubject string
	caller     *access.Identity // nil unless the call is authenticated
	// visitor has sent a valid credential to the public address. Unlike a caller, it may lack the right to run the function.
	visitor *access.Identity
	// revokedCaller is set once the call has revoked its own caller's tickets (short-lived credentials). All transactions of the call share it.
	revokedCaller *bool
	reply         action.Reply // nil unless the reply can stream
}

// invocationBy returns the invocation of an authenticated call. It copies the identity, because the call switches to that of the function.
func invocationBy(c *api.Call) invocation {
	caller := c.Identity
	return invocation{trigger: trigger.Description("call"), caller: &caller, revokedCaller: new(bool)}
}

// publicInvocation returns the invocation of a request to a function's public address, and its visitor's credential, which may be nil.
// The gateway has built the event from the request.
func publicInvocation(ctx context.Context, r *api.Request, event value.Value) (invocation, *api.Visit) {
	headers, _ := event.Get("headers")
	authorization, _ := headers.Get("authorization")
	by, visit := invocation{trigger: trigger.Description("http")}, api.BeginVisit(ctx, r, authorization.Str())
	if visit != nil {
		by.visitor = new(visit.Identity)
	}
	return by, visit
}

// property returns the JSON of the property "trigger", "region", "caller" or "visitor", as the function's code sees it.
func (h *functionHost) property(name string) ([]byte, error) {
	if name == binding.Trigger {
		return value.AppendJSON(nil, h.trigger), nil
	}
	if name == binding.Region {
		return h.regionProperty(), nil
	}
	id := h.caller
	if id == nil && name == binding.Visitor {
		id = h.visitor
	}
	if id == nil {
		return []byte("null"), nil
	}
	if err := checkCallerName(h.call.Fabric, id.Name()); err != nil {
		return nil, err
	}
	names, attributes, err := h.service.Access().Profile(*id, h.call.FabricName)
	if err != nil {
		return nil, err
	}
	roles := make([]value.Value, len(names))
	for i, role := range names {
		roles[i] = value.String(role)
	}
	return value.AppendJSON(nil, value.Object(value.Member{Name: "user", Value: value.String(id.Name())},
		value.Member{Name: "roles", Value: value.Array(roles...)}, value.Member{Name: "attributes", Value: attributes})), nil
}

// checkCallerName refuses to tell a function a name such as s1of3:ana, with which it would find the row of ana in a sharded collection.
// A whole key is a proper name only if the database has generated it.
func checkCallerName(f *fabric.Fabric, name string) error {
	bare := region.BareKey(name)
	if bare == name {
		return nil
	}
	if f.Scope.Region != "" { // a shard lacks the collections of other shards
		f = cmp.Or(f.Scope.Parent(), f)
	}
	var chosen, generated bool
	for _, c := range f.Schema().All() {
		if c.Placement != nil && c.Placement.ShardBy != "" && !c.Placement.IsBare(name[strings.IndexByte(name, '/')+1:]) {
			chosen, generated = chosen || c.HasChosenKeys(), generated || c.GeneratesKeys
		}
	}
	looksGenerated := strings.Trim(bare[strings.IndexByte(bare, '/')+1:], "0123456789abcdef-") == ""
	if !chosen || generated && looksGenerated {
		return nil
	}
	return api.Fail(api.Forbidden, "the caller's name %s is also the key of %s in a sharded collection: issue its ticket for a name that does not begin with a shard",
		errcode.Quote(name), errcode.Quote(bare))
}

// checkEventStream keeps callers from faking a timer. A timer calls its function with an event whose field "stream" is FUNCTION-timers,
// and the function's code may trust that field. So only an administrator of the fabric may pass such an event.
func checkEventStream(c *api.Call, fn *Deployment, event []byte) error {
	if !bytes.Contains(event, []byte(trigger.TimersSuffix)) || c.RequireAdmin() == nil {
		return nil
	}
	stream := fn.Name + trigger.TimersSuffix
	if eventStream, _ := value.Lazy(event).Get("stream"); eventStream.Str() != stream {
		return nil
	}
	return api.Fail(api.Forbidden, "the function could mistake an event with the stream %s for one of its timers: leave out `stream`", errcode.Quote(stream))
}
