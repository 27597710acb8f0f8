package api

import (
	"context"
	"encoding/base64"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/compute/worker"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

// FunctionFabric is a fabric at this location whose functions handle streams.
type FunctionFabric struct {
	Tenant, Name string
	Fabric       *fabric.Fabric
}

const (
	triggerPace    = time.Second     // between two looks at which functions there are
	triggerBatch   = 100             // messages that share a transaction at most
	triggerRest    = 5 * time.Second // after an error that is not the function's
	removalsSilent = 30              // failed attempts to remove a subscription until the log tells of it
	functionPrefix = "function:"     // of the names of subscriptions
	functionFaults = "-faults"       // behind the names of functions, for the streams of messages that they cannot handle
)

// trigger is a function at work for a stream, or the messenger that sends its requests.
type trigger struct {
	inbox
	functions Functions
	function  string
	sends     bool // the stream has requests to be sent
	removals  int  // failed attempts to remove the subscription
	log       *slog.Logger
	end       context.CancelFunc
	ended     chan struct{}
}

// newTrigger makes the trigger of a function that has a stream. The subscription has another name each time that the function gets a stream, so
// that a location which hears late of a change removes only the one that nobody needs.
func (f Functions) newTrigger(in *FunctionFabric, fn *Deployment) *trigger {
	return f.triggerOn(in, fn, fn.Stream, fn.Since)
}

func (f Functions) triggerOn(in *FunctionFabric, fn *Deployment, stream string, since int64) *trigger {
	return &trigger{functions: f, function: fn.Name, ended: make(chan struct{}), log: f.service.functions.log.With("function", fn.Name, "stream", stream, "fabric", in.Name),
		inbox: inbox{service: f.service, fabric: in.Fabric, tenant: in.Tenant, name: in.Name, stream: stream, since: since,
			subscription: subscriptionOfFunction(fn.Name, since), faults: fn.Name + functionFaults}}
}

// triggers makes all triggers that a function needs.
func (f Functions) triggers(in *FunctionFabric, fn *Deployment) (out []*trigger) {
	if fn.Stream != "" {
		out = append(out, f.newTrigger(in, fn))
	}
	if _, some := in.Fabric.Collection(fn.Name + requestsEnd); some {
		out = append(out, f.newMessenger(in, fn))
	}
	_, timers := in.Fabric.Collection(function.Timers) // without it no function has any, and the stream is somebody's own
	if _, some := in.Fabric.Collection(fn.Name + timersEnd); some && timers {
		out = append(out, f.triggerOn(in, fn, fn.Name+timersEnd, fn.Created))
	}
	return out
}

func (t *trigger) same(other *trigger) bool {
	return t.stream == other.stream && t.subscription == other.subscription
}

// serves tells whether a version of the function needs the trigger.
func (t *trigger) serves(fn *Deployment) bool {
	if t.sends || t.stream == t.function+timersEnd {
		return t.since == fn.Created
	}
	return t.stream == fn.Stream && t.since == fn.Since
}

// Work runs the functions that handle streams, in the fabrics that are here, until the context ends.
func (f Functions) Work(ctx context.Context, fabrics func() []FunctionFabric) {
	timer := f.service.clock.Timer(triggerPace)
	defer timer.Stop()
	work := triggers{Functions: f, seen: map[*fabric.Fabric]uint64{}, reported: map[*fabric.Fabric]*reports{}}
	for {
		work.arrange(ctx, fabrics())
		select {
		case <-ctx.Done():
			for _, t := range work.running {
				<-t.ended
			}
			return
		case <-f.service.functions.changed:
		case <-timer.C():
		}
		timer.Reset(triggerPace)
	}
}

// triggers are those at work at this location.
type triggers struct {
	Functions
	running []*trigger
	stopped []*trigger                // whose subscriptions are still to be removed
	seen    map[*fabric.Fabric]uint64 // the commit up to which the functions of a fabric were looked at

	reported map[*fabric.Fabric]*reports
}

// arrange starts and ends triggers, as the functions are now.
func (w *triggers) arrange(ctx context.Context, fabrics []FunctionFabric) {
	var left []*trigger
	there := map[*fabric.Fabric]bool{}
	for i := range fabrics {
		in := &fabrics[i]
		there[in.Fabric] = true
		mine := w.of(in.Fabric)
		all, news, err := w.look(ctx, in)
		if err != nil {
			w.service.functions.log.Warn("the functions of a fabric cannot be read", "fabric", in.Name, "error", err)
		}
		if news {
			mine = w.adjust(ctx, mine, in, all)
		}
		left = append(left, mine...)
		w.report(ctx, in)
	}
	maps.DeleteFunc(w.reported, func(f *fabric.Fabric, _ *reports) bool { return !there[f] })
	for _, t := range w.running {
		if !there[t.fabric] {
			t.stop()
			delete(w.seen, t.fabric)
		}
	}
	w.running = left
	w.stopped = slices.DeleteFunc(w.stopped, func(t *trigger) bool {
		return !there[t.fabric] || slices.ContainsFunc(w.of(t.fabric), t.same) || t.unsubscribe(ctx)
	})
}

// unsubscribe tries to remove the subscription of a stopped trigger, and tells whether it is gone. It is in use until the last consumer has stored its position.
func (t *trigger) unsubscribe(ctx context.Context) bool {
	err := t.remove(ctx)
	if err == nil {
		return true
	}
	if t.removals++; t.removals == removalsSilent {
		t.log.Warn("a subscription that a function no longer needs cannot be removed yet, and keeps the messages of its stream; the location keeps trying: disconnect other consumers of it",
			"subscription", t.subscription, "error", err)
	}
	return false
}

// look lists the functions of a fabric, if there may be others than before.
func (w *triggers) look(ctx context.Context, in *FunctionFabric) (all []Deployment, news bool, err error) {
	v := in.Fabric.View()
	number := v.Number()
	_, some := v.Collection(function.Collection)
	shut(v)
	known, looked := w.seen[in.Fabric]
	if !some || looked && known == number {
		return nil, false, nil
	}
	if all, err = function.All(in.Fabric); err == nil && !looked {
		err = w.leftOver(ctx, in, all)
	}
	if err == nil {
		w.seen[in.Fabric] = number
	}
	return all, err == nil, err
}

func (w *triggers) of(in *fabric.Fabric) (out []*trigger) {
	for _, t := range w.running {
		if t.fabric == in {
			out = append(out, t)
		}
	}
	return out
}

// adjust makes the triggers of one fabric those that its functions need.
func (w *triggers) adjust(ctx context.Context, running []*trigger, in *FunctionFabric, all []Deployment) (out []*trigger) {
	var needed []*trigger
	for i := range all {
		needed = append(needed, w.triggers(in, &all[i])...)
	}
	for _, t := range running {
		if slices.ContainsFunc(needed, t.same) {
			out = append(out, t)
			continue
		}
		t.stop()
		w.stopped = append(w.stopped, t)
	}
	for _, t := range needed {
		if !slices.ContainsFunc(out, t.same) {
			var lasts context.Context
			lasts, t.end = context.WithCancel(ctx)
			go t.run(lasts)
			out = append(out, t)
		}
	}
	return out
}

func (t *trigger) stop() {
	t.end()
	<-t.ended
}

// run handles messages until the context ends.
func (t *trigger) run(ctx context.Context) {
	defer close(t.ended)
	var work sync.WaitGroup
	defer work.Wait()
	switch {
	case t.sends:
		for range sendersAtOnce {
			one := *t
			work.Go(func() { one.follow(ctx, 1) })
		}
		return
	case t.stream == t.function+scheduleEnd:
		work.Go(func() { t.tick(ctx, scheduleLook, t.publishDue) })
	case t.stream == t.function+timersEnd:
		work.Go(func() { t.tick(ctx, timersLook, t.fireTimers) })
	}
	t.follow(ctx, triggerBatch)
}

// follow hands messages to the function, up to most in one transaction.
func (t *trigger) follow(ctx context.Context, most int) {
	for said := ""; ; {
		r := round{trigger: t}
		err := r.run(ctx, most)
		if errors.Is(err, errOver) {
			<-ctx.Done() // Work finds out soon
		}
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, errRoundOver) {
			if why := r.cause.Error(); why != said {
				said = why
				t.log.Warn("messages of a function wait for another location; those with other keys go on", "messages", len(r.deferred), "error", r.cause)
			}
			continue
		}
		if why := err.Error(); why != said && AsError(err).Code != ShuttingDown {
			said = why
			t.log.Warn("a function waits with the messages of its stream, and goes on later", "error", err)
		}
		if env.Sleep(ctx, t.service.clock, triggerRest) != nil {
			return
		}
	}
}

// errOver ends a trigger whose function was dropped or handles another stream.
var errOver = errors.New("the function does not handle the stream any more")

// current gives the version that is in use.
func (t *trigger) current(ctx context.Context) (Deployment, error) {
	fn, err := function.Find(ctx, t.fabric, t.function)
	if errors.Is(err, function.ErrNotFound) || err == nil && !t.serves(&fn) {
		err = errOver
	}
	if err != nil {
		err = errors.Join(worker.ErrUnavailable, err)
	}
	return fn, err
}

// Handle is for package worker: it runs the function for the messages, in one transaction.
func (t *trigger) Handle(ctx context.Context, messages []StreamMessage) error {
	fn, err := t.current(ctx)
	if err != nil {
		return err
	}
	if t.sends {
		return t.send(ctx, &fn, &messages[0])
	}
	return unavailable(t.commit(ctx, messages, func(ctx context.Context, c *Call, done handled) error {
		_, err := t.functions.transact(ctx, c, &fn, done, func(host *functionHost) error {
			for i := range messages {
				if err := t.one(ctx, c, &fn, &messages[i], host, len(messages) == 1); err != nil {
					return err
				}
			}
			return nil
		})
		return err
	}))
}

// one runs the function for a message. The error of one that shares its transaction is not logged: the message comes again, alone.
func (t *trigger) one(ctx context.Context, c *Call, fn *Deployment, m *StreamMessage, host *functionHost, alone bool) error {
	if host.depth = depthAt(m) + 1; host.depth > mostDepth {
		return Fail(FunctionFailed, "%s: the message comes from a chain of more than %d functions and pipelines: end the loop", fn.Name, mostDepth)
	}
	fabric.CausedBy(c.joined.state.Tx(), host.depth)
	host.invocation = invocationFor(fn, t.stream, m)
	r, err := t.functions.invoke(ctx, c, fn, value.AppendJSON(nil, messageEvent(t.stream, m)), host)
	if alone && err != nil {
		t.service.functions.logs.add(c.area(), fn, t.service.Now(), &r, functionError(err, fn.Name))
	} else if err == nil {
		t.service.functions.logs.add(c.area(), fn, t.service.Now(), &r, nil)
	}
	return err
}

// depthAt tells how many functions and pipelines a message comes from, one after the other.
func depthAt(m *StreamMessage) int {
	text, _ := m.Properties.Get(depthName)
	n, _ := strconv.Atoi(text.Str())
	return max(n, 0)
}

// atDepth adds to the properties of a message what depthAt reads.
func atDepth(properties value.Value, depth int) value.Value {
	if depth == 0 {
		return properties
	}
	if properties.IsNull() {
		properties = value.Object()
	}
	return properties.With(depthName, value.String(strconv.Itoa(depth)))
}

// Failed is for package worker. After its last attempt the message goes to the stream of faults, with the error.
func (t *trigger) Failed(ctx context.Context, m StreamMessage, why error) error {
	fn, err := t.current(ctx)
	if err != nil {
		return err
	}
	again := m.Failed+1 < fn.Attempts || t.sends && errors.Is(why, requests.ErrLater) && m.Failed+1 < sendAttempts
	if again && !errors.Is(why, errRequestRefused) {
		return t.fail(&m)
	}
	t.log.Warn("a function cannot handle a message", "message", m.ID, "error", why)
	fault := value.Object(value.Member{Name: "error", Value: value.String(AsError(why).Message)}, value.Member{Name: "event", Value: messageEvent(t.stream, &m)},
		value.Member{Name: "function", Value: value.String(fn.Name)}, value.Member{Name: "version", Value: value.String(fn.Version)})
	return t.giveUp(ctx, &m, value.AppendJSON(nil, fault))
}

// messageEvent is what a function gets for a message.
func messageEvent(stream string, m *StreamMessage) value.Value {
	out := []value.Member{{Name: "id", Value: value.String(m.ID)}, {Name: "stream", Value: value.String(stream)}, {Name: "publishedAt", Value: value.Int(m.Published)},
		{Name: "attempt", Value: value.Int(int64(m.Failed) + 1)}}
	if m.Key != "" {
		out = append(out, value.Member{Name: "key", Value: value.String(m.Key)})
	}
	if m.EventTime != 0 {
		out = append(out, value.Member{Name: "eventTime", Value: value.Int(m.EventTime)})
	}
	if !m.Properties.IsNull() {
		out = append(out, value.Member{Name: "properties", Value: m.Properties})
	}
	content, err := value.Parse(m.Payload, value.DefaultLimits)
	switch {
	case m.JSON && err == nil:
		out = append(out, value.Member{Name: "value", Value: content})
	case utf8.Valid(m.Payload):
		out = append(out, value.Member{Name: "text", Value: value.String(string(m.Payload))})
	default:
		out = append(out, value.Member{Name: "payload", Value: value.String(base64.StdEncoding.EncodeToString(m.Payload))})
	}
	return value.Object(out...)
}

// leftOver removes the subscriptions of functions that were dropped, or got another stream, while this location was not at work.
func (w *triggers) leftOver(ctx context.Context, in *FunctionFabric, all []Deployment) error {
	var needed []*trigger
	for i := range all {
		needed = append(needed, w.triggers(in, &all[i])...)
	}
	var old []inbox
	note := func(stream, name string) {
		one := trigger{inbox: inbox{service: w.service, fabric: in.Fabric, tenant: in.Tenant, name: in.Name, stream: stream, subscription: name}}
		if strings.HasPrefix(name, functionPrefix) && !slices.ContainsFunc(needed, one.same) {
			old = append(old, one.inbox)
		}
	}
	v := in.Fabric.View()
	defer shut(v)
	streams := slices.DeleteFunc(v.Collections(), func(c fabric.Collection) bool { return c.Stream == nil })
	for i := range streams {
		s := &streams[i]
		err := v.Positions(s, func(p fabric.Position) bool { note(s.Name, p.Name); return true })
		if err == nil {
			at := &storedStream{fabric: in.Fabric, core: in.Fabric.Core(), name: s.Name, id: s.ID()}
			err = eachGlobal(at, func(_ *global, name string) error { note(s.Name, name); return nil })
		}
		if err != nil {
			return err
		}
	}
	for i := range old {
		if err := old[i].remove(ctx); err != nil {
			return err
		}
	}
	return nil
}
