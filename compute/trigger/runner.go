package trigger

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/outbox"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/streamname"
	"github.com/selvedge-db/selvedge/stream"
)

// sendersPerFunction is the number of concurrent outgoing HTTP requests of one function at a location.
const sendersPerFunction = 4

// Run runs the triggers of a fabric and publishes the log of its functions. It returns when the context has ended and all its goroutines have exited.
func Run(ctx context.Context, env compute.Env, log *Log) {
	r := &runner{env: env, log: log}
	supervisor := compute.NewSupervisor(compute.SupervisorConfig{Fabric: env.Fabric, Definitions: function.Collection, Kind: "function", Tasks: r.tasks,
		Backoff: backoff.Policy{Min: 500 * time.Millisecond, Max: 5 * time.Second}, Clock: env.Clock, Log: env.Log})
	log.supervisor.Store(supervisor)
	defer log.supervisor.CompareAndSwap(supervisor, nil)
	supervisor.Run(ctx)
}

// BlockedReason says why a trigger, schedule, timer or sender of a function fails at this location, or is empty.
func (l *Log) BlockedReason(name string) string {
	if s := l.supervisor.Load(); s != nil {
		if err := cmp.Or(s.Status(name), s.FirstStatus(name+"/")); err != nil {
			return errcode.From(err).Message
		}
	}
	return ""
}

// runner lists the background tasks that the user functions of a fabric need, and a supervisor keeps them running. A function's input
// messages, its due timers and its queued HTTP requests each arrive on a stream. A trigger consumes one such stream through its own
// subscription. Once no function needs a subscription it must be removed, or it would keep the stream's messages.
//
// Rows that only certain locations may hold, such as those of EU customers, are stored in a region: a separately replicated
// fabric.Fabric with its own runner and subscriptions. There a subscription can arrive before its function, so removal takes extra care.
type runner struct {
	env compute.Env
	log *Log

	// The state at the last call of tasks.
	needed   map[compute.SubscriptionID]bool
	schema   *schema.Schema
	revision int // grows when needed or schema changes

	mixed mixedVersionWatch
}

func (t *trigger) subscription() compute.SubscriptionID {
	return compute.SubscriptionID{Stream: t.consumer.Stream, Name: t.consumer.Subscription}
}

// storedTriggers returns the triggers of all functions of the fabric, and their subscriptions.
func storedTriggers(env compute.Env) (triggers []*trigger, subscriptions map[compute.SubscriptionID]bool, err error) {
	functions, err := function.All(env.Fabric)
	subscriptions = map[compute.SubscriptionID]bool{}
	for i := range functions {
		for _, t := range triggersOf(env, &functions[i]) {
			triggers, subscriptions[t.subscription()] = append(triggers, t), true
			if coll, ok := env.Fabric.FindStream(t.consumer.Stream); ok { // a stored subscription has the name that the stream had when it was read
				for _, name := range []string{coll.StoredName(), streamname.Prefixed(coll.StoredName(), coll.Local)} {
					if name != coll.StoredName() || !coll.KeepsPrefix() {
						subscriptions[compute.SubscriptionID{Stream: name, Name: t.consumer.Subscription}] = true
					}
				}
			}
		}
	}
	return triggers, subscriptions, err
}

// tasks lists the tasks. Their names cannot collide, because the name of a function has neither a slash nor a space.
func (r *runner) tasks(context.Context) ([]compute.Task, error) {
	tasks, current := r.reportTasks(), r.env.Fabric.Schema() // report tasks publish logs and metrics
	if err := r.mixed.report(r.env); err != nil {
		return nil, err
	}
	if _, exists := r.env.Fabric.Collection(function.Collection); !exists && !r.inRegion() {
		return tasks, nil
	}
	triggers, needed, err := storedTriggers(r.env)
	if err != nil {
		return nil, err
	}
	for _, t := range triggers {
		t.log = r.log
		tasks = append(tasks, r.tasksOf(t)...)
	}
	if current != r.schema || !maps.Equal(needed, r.needed) {
		r.schema, r.needed, r.revision = current, needed, r.revision+1
	}
	sources := func(ctx context.Context, _ func()) error { return recordSources(ctx, r.env.Fabric, triggers) }
	sweep := compute.Task{Name: "obsolete subscriptions", Run: r.removeObsolete}
	if r.inRegion() {
		sweep.Version, sweep.Run = r.revision, r.removeObsoleteInRegion
	} else if leftovers, err := function.FindLeftovers(r.env.Fabric); err != nil {
		return nil, err
	} else if len(leftovers) > 0 {
		tasks = append(tasks, compute.Task{Name: "dropped functions", Version: fmt.Sprint(leftovers.Keys()), Run: r.removeLeftovers})
	}
	return append(tasks, sweep, compute.Task{Name: "sources of streams", Version: r.revision, Run: sources}), nil
}

// tasksOf returns the tasks of a trigger: its consumers, and for a schedule or timers the task that publishes the due messages.
func (r *runner) tasksOf(t *trigger) (tasks []compute.Task) {
	type version struct {
		compute.SubscriptionID
		since int64 // it moves back when an earlier concurrent deployment arrives
	}
	add := func(name string, run func(context.Context, func()) error) {
		tasks = append(tasks, compute.Task{Name: t.function + name, Version: version{t.subscription(), t.consumer.Since}, Run: run})
	}
	switch t.kind {
	case kindStream:
		if add("", t.consume); t.stream == t.function+ScheduleSuffix {
			add("/schedule", t.pollingTask(schedulePollInterval, t.fireSchedule))
		}
	case kindTimers:
		add("/timers", t.consume)
		for _, prefix := range t.timerPrefixes {
			add("/timers/clock/"+prefix, func(ctx context.Context, clearFailure func()) error { return t.runTimers(ctx, prefix, clearFailure) })
			add("/timers/seals/"+prefix, func(ctx context.Context, clearFailure func()) error { return t.runSeals(ctx, prefix, clearFailure) })
		}
	case kindRequests:
		for i := range sendersPerFunction {
			add("/requests/"+strconv.Itoa(i), func(ctx context.Context, clearFailure func()) error {
				sender := r.newSender(t)
				sender.Consumer.OnHealthy = clearFailure
				return sender.Run(ctx)
			})
		}
		add("/requests/expired", t.pollingTask(outbox.ExpiryCheckInterval, t.reportExpired))
		tasks[len(tasks)-1].Cleanup = t.forgetExpired
	}
	if r.inRegion() {
		return tasks // removeObsoleteInRegion removes the subscription
	}
	tasks[0].Cleanup = r.env.CleanupWhenStable(func(ctx context.Context, _ clock.Vector) error {
		_, needed, err := storedTriggers(r.env)
		if err != nil {
			return err
		}
		return r.removeUnlessNeeded(ctx, needed, t.subscription())
	})
	return tasks
}

func (r *runner) newSender(t *trigger) *outbox.Sender {
	grant := func(ctx context.Context) (outbox.Grant, error) {
		fn, err := t.currentFunction(ctx)
		if err != nil {
			return outbox.Grant{}, err
		}
		return outbox.Grant{Hosts: fn.Hosts, Secrets: fn.Secrets, Function: fn}, nil
	}
	logFailure := func(fn *function.Function, err error) { r.log.recordFailedRequest(fn, r.env.Clock.WallMs(), err) }
	return &outbox.Sender{Env: r.env, Name: t.function, Consumer: t.consumer, Grant: grant, OnFailure: logFailure, OnSuccess: r.log.recordDelivery}
}

// removeUnlessNeeded removes a subscription unless it is needed.
func (r *runner) removeUnlessNeeded(ctx context.Context, needed map[compute.SubscriptionID]bool, id compute.SubscriptionID) error {
	if needed[id] {
		return nil
	}
	if err := checkHandedOver(r.env, id); err != nil {
		return err
	}
	if err := r.env.DB.Unsubscribe(ctx, id.Stream, id.Name); err != nil {
		return fmt.Errorf("the obsolete subscription %s keeps the messages of %s; disconnect its other consumers: %w", id.Name, id.Stream, err)
	}
	return nil
}

// removeObsolete removes the subscriptions that became obsolete while no runner was active. After that, Task.Cleanup removes them.
func (r *runner) removeObsolete(ctx context.Context, _ func()) error {
	// A deployment stores the function before its subscriptions. Read them in the opposite order, so that a new subscription is
	// never mistaken for an obsolete one.
	stored, err := r.env.StoredSubscriptions(SubscriptionPrefix)
	if err != nil {
		return err
	}
	_, needed, err := storedTriggers(r.env)
	if err != nil {
		return err
	}
	stored = slices.DeleteFunc(stored, func(id compute.SubscriptionID) bool { return needed[id] })
	if len(stored) == 0 {
		return nil
	}
	if err := r.env.AwaitStable(ctx); err != nil {
		return err
	}
	if _, needed, err = storedTriggers(r.env); err != nil {
		return err
	}
	for _, id := range stored {
		err = errors.Join(err, r.removeUnlessNeeded(ctx, needed, id))
	}
	return err
}

// removeLeftovers removes the versions that a deployment has stored concurrently with the drop of its function.
func (r *runner) removeLeftovers(ctx context.Context, _ func()) error {
	if r.env.Fabric.WritesRefused() != nil {
		return compute.ErrRestart
	}
	return function.RemoveLeftovers(ctx, r.env.Fabric)
}

// Sources returns the lineage of a function's request and timer streams. Their messages may reveal the function's code and any data
// of the fabric, so readers of those streams need permission to read both.
func Sources(name string) []string { return []string{stream.AllData, stream.WorkerSource + name} }

// recordSources records the lineage (see Sources) of the streams that belong to triggers. It is missing if an older release
// created the stream, or if a user dropped and recreated it.
func recordSources(ctx context.Context, f *fabric.Fabric, triggers []*trigger) (err error) {
	if f.WritesRefused() != nil {
		return compute.ErrRestart
	}
	for _, t := range triggers {
		if t.kind != kindStream {
			err = errors.Join(err, stream.AddSources(ctx, f, t.consumer.Stream, Sources(t.function)...))
		}
		err = errors.Join(err, stream.AddSources(ctx, f, t.consumer.DeadLetters, t.consumer.Stream))
	}
	return err
}
