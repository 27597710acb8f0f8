// Package trigger runs the functions of a fabric for the messages of streams, for schedules and for timers, and keeps their logs.
//
// Everything that triggers a function is a message. A schedule or a timer publishes one when it is due, and the function consumes that stream.
// The HTTP requests that a function queues are messages too; package outbox sends them.
//
// # Guarantees
//
//   - A function handles each message exactly once across all locations: its transaction acknowledges the message,
//     or marks it as handled in another scope.
//   - An action (a function that is not one transaction) handles each message at least once, and always with the same id.
//   - After its last failed attempt a message goes to the function's stream of faults (dead letters).
//   - Each time of a schedule, each timer and each final value of a sealed field is published once across all locations.
//   - A subscription that no function needs is removed, even if the function was dropped while this location was down.
package trigger

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/outbox"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/internal/tracing"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/value"
)

// The streams that belong to a function have its name and one of these suffixes.
const (
	FaultsSuffix   = outbox.FaultsSuffix
	RequestsSuffix = outbox.RequestsSuffix
	ScheduleSuffix = "-schedule"
	TimersSuffix   = "-timers"
)

// SubscriptionPrefix starts the names of the subscriptions of functions.
const SubscriptionPrefix = "function:"

// maxBatchSize is the number of messages that may share a transaction.
const maxBatchSize = 100

// Subscription returns the name of a function's subscription, given its function.Function.QueueTag or StreamTag.
func Subscription(name, tag string) string { return SubscriptionPrefix + name + ":" + tag }

// kind specifies which stream of a function a trigger consumes.
type kind string

const (
	kindStream   kind = "stream" // the declared stream, or that of the schedule
	kindTimers   kind = "timers"
	kindRequests kind = "requests"
)

// trigger connects a function with one stream.
type trigger struct {
	env      compute.Env
	function string
	kind     kind
	stream   string // as the function has it; the consumer may need a prefix at this location
	tag      string // see Subscription
	consumer consumer.Consumer

	timerPrefixes []string // of the function, for kindTimers
	log           *Log     // set while it has tasks
}

// triggersOf returns the triggers that a function needs. Each has a subscription of its own.
func triggersOf(env compute.Env, fn *function.Function) (out []*trigger) {
	add := func(k kind, streamName, tag string, since int64) {
		c := env.Consumer(streamName, Subscription(fn.Name, tag), fn.Name+FaultsSuffix, since)
		if k == kindStream {
			c.Stream = fn.StreamName(env.Fabric)
		}
		t := &trigger{env: env, function: fn.Name, kind: k, stream: streamName, tag: tag, consumer: c}
		if k == kindTimers {
			t.timerPrefixes = fn.TimerPrefixes()
		}
		if streamName != fn.Name+RequestsSuffix || fn.Stream != streamName { // otherwise two triggers need each message
			t.consumer.Unhandled = t.unhandled
		}
		out = append(out, t)
	}
	exists := func(collection string) bool { _, ok := env.Fabric.Collection(collection); return ok }
	requests, timers := fn.Name+RequestsSuffix, fn.Name+TimersSuffix
	hasTimers := exists(function.Timers) && exists(timers) // without the collection, a stream of that name belongs to a user
	// If the stream is geo-partitioned, its consumers run in each partition. RunsConsumers reports whether they run in this fabric.
	if fn.Stream != "" && !(hasTimers && fn.Stream == timers) && scope.RunsConsumers(env.Fabric, fn.Stream) {
		add(kindStream, fn.Stream, fn.StreamTag(env.Fabric), fn.Since)
	}
	if exists(requests) && !(fn.Stream == requests && fn.Since == fn.Created) {
		add(kindRequests, requests, fn.QueueTag(), fn.Created)
	}
	if hasTimers {
		add(kindTimers, timers, fn.QueueTag(), fn.Created)
	}
	return out
}

// Declare creates the subscriptions of a function, so that it gets all messages that are published from now on.
func Declare(ctx context.Context, env compute.Env, fn *function.Function) error {
	for _, t := range triggersOf(env, fn) {
		from, err := positionAt(env.Fabric, t.consumer.Stream, changeset.Start(ctx))
		if fn.IsContested() {
			from = t.consumer.Start()
		}
		if err == nil {
			err = t.consumer.Declare(ctx, from)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// positionAt returns the position that a stream had at the switch of an application, because its other functions may have published since.
// For the time 0 it is the latest.
func positionAt(f *fabric.Fabric, name string, at clock.Time) (string, error) {
	v := f.View()
	defer func() { _ = v.Close() }()
	coll, exists := v.FindStream(name)
	if at == 0 || !exists {
		return stream.FromLatest, nil
	}
	since := at.Millis() - time.Second.Milliseconds() // arrivals have the wall time, which can be behind the stamps
	position := time.UnixMilli(since).UTC().Format(time.RFC3339Nano)
	first, err := v.FirstBatchSince(coll, since)
	if err != nil {
		return "", err
	}
	err = v.Batches(coll, first, func(b fabric.Batch) bool {
		if b.Stamp.Time < at {
			position = fmt.Sprintf("%s-%d", b.Stamp, uint32(math.MaxUint32)) // after its last message
		}
		return b.Stamp.Time < at
	})
	return position, err
}

// errObsolete interrupts a trigger whose function was dropped or now consumes a different stream. The supervisor, which starts and stops
// triggers as functions change, is about to stop it.
var errObsolete = fmt.Errorf("the function does not handle the stream any more: %w", compute.ErrRestart)

// currentFunction returns the version of the function that is in use.
func (t *trigger) currentFunction(ctx context.Context) (*function.Function, error) {
	fn, err := function.Find(ctx, t.env.Fabric, t.function)
	if errors.Is(err, function.ErrNotFound) || err == nil && !t.isNeededBy(&fn) {
		err = errObsolete
	}
	if err != nil {
		return nil, errors.Join(consumer.ErrUnavailable, err)
	}
	return &fn, nil
}

// isNeededBy reports whether this version of the function still uses the trigger's subscription.
func (t *trigger) isNeededBy(fn *function.Function) bool {
	if t.kind == kindStream {
		return t.stream == fn.Stream && t.tag == fn.StreamTag(t.env.Fabric)
	}
	return t.tag == fn.QueueTag()
}

// consume runs the function for each message, until the context ends or an error occurs that is not caused by a message.
// A message that needs an unreachable location is deferred, with the later ones of its key, so that it does not block the others.
func (t *trigger) consume(ctx context.Context, clearFailure func()) error {
	c := t.consumer
	c.OnHealthy = clearFailure
	return c.ConsumeDeferring(ctx, handler{t}, maxBatchSize, t.env.Log.With("function", t.function, "stream", t.consumer.Stream))
}

// handler implements consumer.Handler with the function of a trigger.
type handler struct{ *trigger }

// errSplit makes the consumer split a batch before anything has run, because the failure of one action cannot undo the others.
var errSplit = errors.New("an action handles one message at a time")

// maxBatchAttempts is how often the transaction of a batch runs before the batch is split. Other writers wait only briefly for a
// transaction that has lost, so a slow batch might lose for ever.
const maxBatchAttempts = 6

var errContended = errors.New("the batch keeps losing to concurrent writes, and is split")

func (h handler) Handle(ctx context.Context, messages []stream.LeasedMessage) error {
	fn, err := h.currentFunction(ctx)
	if err != nil {
		return err
	}
	if h.kind == kindStream && h.env.IsPaused != nil && h.env.IsPaused(fn.Name) {
		return errors.Join(consumer.ErrUnavailable, compute.ErrRestart)
	}
	if fn.Action && len(messages) > 1 {
		return errSplit
	}
	if fn.IsActionWithHosts() {
		if dropped, err := h.dropIfErased(ctx, fn, &messages[0]); dropped || err != nil {
			return consumer.MarkUnavailable(err)
		}
	}
	h.warnOfOldEvents(fn, messages)
	spans := h.startSpans(messages)
	isAction := fn.Action && !messages[0].Tag.Moved
	if !isAction {
		attempts := 0
		err = h.env.DB.Transact(ctx, compute.TxOptions{As: fn, Acks: messages}, func(ctx context.Context, tx compute.Tx) error {
			if attempts++; attempts > maxBatchAttempts && len(messages) > 1 {
				return errContended
			}
			for i := range messages {
				if messages[i].Tag.Moved {
					continue
				}
				if err := h.call(ctx, tx, fn, &messages[i], spans[i]); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if isAction || len(messages) == 1 && errors.Is(err, compute.ErrOtherScope) {
		err = h.callAction(tracing.NewContext(ctx, spans[0]), fn, &messages[0], messages)
	}
	for _, span := range spans {
		errcode.EndSpan(span, err)
	}
	return consumer.MarkUnavailable(err)
}

// warnOfOldEvents logs one line for a batch, so that a backlog does not displace the function's own lines.
func (h handler) warnOfOldEvents(fn *function.Function, messages []stream.LeasedMessage) {
	form := fabric.EventFormOf(h.env.Fabric.Schema(), h.consumer.Stream)
	var old []string
	for i := range messages {
		if m := &messages[i].Message; form.IsOld(m.Properties) {
			old = append(old, stream.MessageID(m)+stream.IDSuffix(h.env.Fabric))
		}
	}
	if len(old) > 0 {
		h.log.Warn(fn, h.env.Clock.WallMs(), fmt.Sprintf("events of %s may have documents in the form before a migration: check what the function has made of them (%d from %s to %s)",
			h.stream, len(old), old[0], old[len(old)-1]))
	}
}

// startSpans returns the spans of the traced messages by index, or nil if there are none.
func (h handler) startSpans(messages []stream.LeasedMessage) (spans map[int]*tracing.Span) {
	for i := range messages {
		if span := h.env.TraceMessage("process", h.consumer.Stream, &messages[i]); span != nil {
			if spans == nil {
				spans = map[int]*tracing.Span{}
			}
			span.SetInt("messaging.batch.message_count", len(messages))
			spans[i] = span
		}
	}
	return spans
}

// call calls the function for a message. span is the message's tracing span, or nil.
func (h handler) call(ctx context.Context, tx compute.Tx, fn *function.Function, m *stream.LeasedMessage, span *tracing.Span) error {
	call, err := h.invocation(fn, m)
	if err != nil {
		return err
	}
	tx.Storage().CausedBy(call.Depth, span)
	return tx.CallFunction(tracing.NewContext(ctx, span), call)
}

// callAction calls an action for a message, and then acknowledges acks.
func (h handler) callAction(ctx context.Context, fn *function.Function, m *stream.LeasedMessage, acks []stream.LeasedMessage) error {
	call, err := h.invocation(fn, m)
	if err != nil {
		return err
	}
	return h.env.DB.CallAction(ctx, compute.TxOptions{As: fn, Acks: acks}, call)
}

// invocation builds the function call for a message. It fails if the chain of functions and pipelines that caused the message is too long.
func (h handler) invocation(fn *function.Function, m *stream.LeasedMessage) (compute.Invocation, error) {
	name, depth := h.stream, consumer.Depth(&m.Message)+1
	if depth > consumer.MaxDepth {
		return compute.Invocation{}, errcode.Fail(errcode.FunctionFailed, "%s: the message comes from a chain of more than %d functions and pipelines: end the loop", fn.Name, consumer.MaxDepth)
	}
	subject, keySubject, m := h.cutSubject(fn, m)
	coll, found := h.env.Fabric.FindStream(h.consumer.Stream)
	return compute.Invocation{Message: name + "/" + stream.MessageID(&m.Message), Event: value.AppendJSON(nil, consumer.Event(h.env.Fabric, name, m)),
		Trigger: describe(fn, name, m), Depth: depth, Subject: subject, KeySubject: keySubject, Stamp: m.Stamp, Local: found && coll.Local}, nil
}

// Failed schedules a retry of the message, or moves it to the dead-letter stream after the last attempt.
func (h handler) Failed(ctx context.Context, m stream.LeasedMessage, cause error) error {
	fn, err := h.currentFunction(ctx)
	if err != nil {
		return err
	}
	if int(m.Failed)+1 < fn.Attempts {
		return consumer.Retry(&m, 0)
	}
	h.env.Log.Warn("a function cannot handle a message", "function", fn.Name, "stream", h.consumer.Stream, "message", stream.MessageID(&m.Message), "error", h.env.Loggable(cause))
	return h.consumer.DeadLetter(ctx, &m, errcode.From(cause).Message, fn.FaultFields()...)
}

// Description builds the value that a function sees as its trigger property.
func Description(kind string, details ...value.Member) value.Value {
	return value.Object(append(details, value.Member{Name: "type", Value: value.String(kind)})...)
}

// describe returns the Description for a message.
func describe(fn *function.Function, streamName string, m *stream.LeasedMessage) value.Value {
	key, at, timed := string(m.Key), value.Int(m.EventTime), HasTimerForm(m.EventTime, m.Properties != nil)
	switch {
	case timed && streamName == fn.Name+TimersSuffix && function.IsFiredFinalID(key, m.EventTime):
		return Description("final", value.Member{Name: "id", Value: value.String(key)}, value.Member{Name: "sealedAt", Value: at})
	case timed && streamName == fn.Name+TimersSuffix && function.IsTimerID(key, m.EventTime):
		return Description("timer", value.Member{Name: "id", Value: value.String(key)}, value.Member{Name: "due", Value: at})
	case timed && streamName == fn.Name+ScheduleSuffix && fn.Schedule != "":
		return Description("schedule", value.Member{Name: "scheduledAt", Value: at})
	}
	return Description("stream", value.Member{Name: "stream", Value: value.String(streamName)})
}

// HasTimerForm reports whether a message has the form in which schedules and timers are published: an event time and no properties. Queries cannot
// set an event time, dead letters have properties, and package api refuses this form from other publishers.
func HasTimerForm(eventTime int64, hasProperties bool) bool { return eventTime != 0 && !hasProperties }
