package api

import (
	"bytes"
	"context"
	"errors"
	"strings"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/compute/binding"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/value"
)

// invocation says why a function runs and for whom. Nothing in it comes from the event.
type invocation struct {
	trigger value.Value
	subject string           // in a region, the data subject of the message or of the first key that the call names
	caller  *access.Identity // nil unless a credential has called the function
	// revokedCaller says that the call has revoked its own caller. The transactions of an action share it.
	revokedCaller *bool
}

// invocationBy returns the invocation of an authenticated call. It copies the identity, because the call switches to that of the function.
func invocationBy(c *Call) invocation {
	caller := c.Identity
	return invocation{trigger: trigger.Description("call"), caller: &caller, revokedCaller: new(bool)}
}

// property returns the value of trigger or caller.
func (h *functionHost) property(name string) ([]byte, error) {
	if name == binding.Trigger {
		return value.AppendJSON(nil, h.trigger), nil
	}
	if h.caller == nil {
		return []byte("null"), nil
	}
	names, attributes, err := h.service.access.Profile(*h.caller, h.call.FabricName)
	if err != nil {
		return nil, err
	}
	roles := make([]value.Value, len(names))
	for i, role := range names {
		roles[i] = value.String(role)
	}
	return value.AppendJSON(nil, value.Object(value.Member{Name: "user", Value: value.String(h.caller.Name())},
		value.Member{Name: "roles", Value: value.Array(roles...)}, value.Member{Name: "attributes", Value: attributes})), nil
}

// checkTriggerForm refuses a message that a function would mistake for a timer
// or a tick of its schedule. An administrator may publish one to retry a failed
// message. A function may not, because its caller could choose the message.
func checkTriggerForm(c *Call, stream string, m *StreamMessage) error {
	if !trigger.IsTimed(m.EventTime, !m.Properties.IsNull()) || administers(c) == nil && !c.inFunction {
		return nil
	}
	reserved := strings.HasSuffix(stream, trigger.TimersSuffix) && function.IsTimerID(m.Key, m.EventTime) // the function may not have reached this location yet
	if name, ok := strings.CutSuffix(stream, trigger.ScheduleSuffix); ok {
		fn, err := function.Find(context.Background(), c.Fabric, name)
		reserved = err == nil && fn.Schedule != ""
	}
	if !reserved {
		return nil
	}
	return Fail(Forbidden, "a function would take the message in %s for a timer or a time of its schedule, which only an administrator may publish: leave out eventTime", quote(stream))
}

// mayFireTimers refuses callers who publish to the timers of a function, unless they administer the fabric.
func mayFireTimers(c *Call, name string) error {
	if _, used := c.Fabric.Collection(function.Timers); !used || administers(c) == nil {
		return nil
	}
	if _, err := function.Find(context.Background(), c.Fabric, name); errors.Is(err, function.ErrNotFound) {
		return nil
	}
	return Fail(Forbidden, "the stream %s has the timers of the function %s: to publish one takes the right to admin the fabric %s",
		quote(name+trigger.TimersSuffix), quote(name), quote(c.FabricName))
}

// checkEventStream protects code that recognizes its timers by event.stream: it refuses a call with such an event, unless the caller
// administers the fabric.
func checkEventStream(c *Call, fn *Deployment, event []byte) error {
	if !bytes.Contains(event, []byte(trigger.TimersSuffix)) || administers(c) == nil {
		return nil
	}
	stream := fn.Name + trigger.TimersSuffix
	if eventStream, _ := value.Lazy(event).Get("stream"); eventStream.Str() != stream {
		return nil
	}
	return Fail(Forbidden, "the function could take an event with the stream %s for one of its timers: leave out `stream`", quote(stream))
}
