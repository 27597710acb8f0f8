package api

import (
	"bytes"
	"context"
	"errors"
	"strings"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/compute/binding"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/value"
)

// invocation says why a function runs and for whom. Nothing in it comes from the event.
type invocation struct {
	trigger value.Value
	caller  *access.Identity // nil unless a credential has called the function
}

func triggerOf(kind string, more ...value.Member) value.Value {
	return value.Object(append(more, value.Member{Name: "type", Value: value.String(kind)})...)
}

// invocationBy is that of a call with a credential. It copies the identity, because the call takes on that of the function.
func invocationBy(c *Call) invocation {
	caller := c.Identity
	return invocation{trigger: triggerOf("call"), caller: &caller}
}

// invocationFor is that of a message.
func invocationFor(fn *Deployment, stream string, m *StreamMessage) invocation {
	at := value.Int(m.EventTime)
	switch {
	case stream == fn.Name+timersEnd && isTimer(m):
		return invocation{trigger: triggerOf("timer", value.Member{Name: "id", Value: value.String(m.Key)}, value.Member{Name: "due", Value: at})}
	case stream == fn.Name+scheduleEnd && fn.Schedule != "" && isScheduled(m):
		return invocation{trigger: triggerOf("schedule", value.Member{Name: "scheduledAt", Value: at})}
	}
	return invocation{trigger: triggerOf("stream", value.Member{Name: "stream", Value: value.String(stream)})}
}

// property answers a function that reads trigger or caller.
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

// isScheduled reports whether a message has the form in which the location publishes the times of a schedule: an event time and no properties.
// Queries cannot set an event time, dead letters have properties, and checkTriggerForm guards the other ways to publish.
func isScheduled(m *StreamMessage) bool { return m.EventTime != 0 && m.Properties.IsNull() }

// isTimer reports whether a message has the form of a timer: that of a schedule, with the id of the timer as its key.
func isTimer(m *StreamMessage) bool { return isScheduled(m) && function.IsTimerID(m.Key, m.EventTime) }

// checkTriggerForm refuses a message that a function would take for a timer or a time of its schedule. An administrator may publish one to handle a
// fault again; a function may not, because its caller could choose the message.
func checkTriggerForm(c *Call, stream string, m *StreamMessage) error {
	if !isScheduled(m) || administers(c) == nil && !c.inFunction {
		return nil
	}
	reserved := strings.HasSuffix(stream, timersEnd) && isTimer(m) // the function may not have reached this location yet
	if name, is := strings.CutSuffix(stream, scheduleEnd); is {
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
		quote(name+timersEnd), quote(name), quote(c.FabricName))
}

// checkEventStream protects code that recognizes its timers by event.stream: it refuses a call with such an event, unless the caller
// administers the fabric.
func checkEventStream(c *Call, fn *Deployment, event []byte) error {
	if !bytes.Contains(event, []byte(timersEnd)) || administers(c) == nil {
		return nil
	}
	stream := fn.Name + timersEnd
	if named, _ := value.Lazy(event).Get("stream"); named.Str() != stream {
		return nil
	}
	return Fail(Forbidden, "the function could take an event with the stream %s for one of its timers: leave out `stream`", quote(stream))
}
