package functions

import (
	"cmp"
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/reply"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// Users deploy functions (server-side code) and pipelines (streaming SQL jobs). Background tasks, called runners, feed stream messages to
// them. This file gives runners transactions that commit the effects of a message together with its acknowledgement.

// RunnerEnv returns the dependencies of the runners of functions and pipelines
// in one fabric.
func RunnerEnv(s *api.Service, tenant, name string, f *fabric.Fabric, streams *partition.Coordinator) compute.Env {
	return compute.Env{Fabric: f, Tenant: tenant, Name: name, Location: s.Local().Name, DB: &database{s.ForRunners(tenant, name, f), s, tenant, name}, Streams: streams,
		HTTP: s.Compute.Sender, Sandbox: s.Compute.Runner, Deliveries: &s.Compute.Log(tenant, name).Deliveries,
		Traffic: &s.Compute.Log(tenant, name).PipelineTraffic, CheckGrowth: func() error { return s.CheckGrowth(tenant) },
		IsPaused: func(consumer string) bool { return applylock.IsPaused(f, consumer, s.Now()) },
		Clock:    s.Compute.Clock, Rand: s.Compute.Rand, Log: s.Compute.Logger.With("fabric", name), Tracer: s.Tracer}
}

// CallEnv is RunnerEnv for an API request, which can declare subscriptions but consumes none.
func CallEnv(s *api.Service, c *api.Call) compute.Env {
	return RunnerEnv(s, c.Tenant, c.FabricName, c.Fabric, nil)
}

// database implements compute.Database. The embedded RunnerVerbs has the methods that run no user code, including Admit, which runs a
// callback as one request within the tenant's limits.
type database struct {
	*api.RunnerVerbs
	service      *api.Service
	tenant, name string
}

// Transact runs do in a transaction that also acknowledges options.Acks. It has the permissions of the function options.As, or all rights
// in the fabric if that is nil.
func (d *database) Transact(ctx context.Context, options compute.TxOptions, do func(context.Context, compute.Tx) error) error {
	return d.Admit(ctx, options, func(ctx context.Context, c *api.Call, acks stream.Acks) error {
		tx := &runnerTx{service: d.service, call: c, batched: len(options.Acks) > 1}
		if options.As == nil {
			_, err := d.service.RunTx(ctx, c, acks, func() error { return do(ctx, tx) })
			return err
		}
		_, err := Of(d.service).transact(ctx, c, options.As, acks, func(host *functionHost) error {
			tx.host = host
			return do(ctx, tx)
		})
		if tx.leavesScope {
			return compute.ErrOtherScope
		}
		return err
	})
}

// CallAction runs a function that commits its own transactions, in whichever scope, and then acknowledges its message.
func (d *database) CallAction(ctx context.Context, options compute.TxOptions, call compute.Invocation) error {
	defer d.service.Compute.RunningActions.Add(d.tenant, d.name, options.As)() // it has the message while it waits for admission
	return d.Admit(ctx, options, func(ctx context.Context, c *api.Call, acks stream.Acks) error {
		return (&delivery{Of(d.service), c, jobOfMessage(c, options.As, call), acks, call.Stamp}).run(ctx)
	})
}

// Forward acknowledges m and publishes messages to the stream named to, in one transaction.
func (d *database) Forward(ctx context.Context, m *stream.LeasedMessage, to string, messages []consumer.Message) error {
	return d.Transact(ctx, compute.TxOptions{Acks: []stream.LeasedMessage{*m}}, func(ctx context.Context, tx compute.Tx) error {
		if len(messages) == 0 {
			return nil
		}
		return tx.Publish(ctx, to, messages)
	})
}

// runnerTx implements compute.Tx on the open transaction of an internal API request (call).
type runnerTx struct {
	service *api.Service
	call    *api.Call
	host    *functionHost // serves the function's database calls; nil without TxOptions.As
	batched bool          // the transaction acknowledges several messages

	leavesScope bool // a message needs a delivery of its own
	loggedBuild bool // the log has a failure for an index that is being built, so the repeats add none
}

func (t *runnerTx) Storage() *fabric.Tx { return t.call.Tx() }

func (t *runnerTx) Publish(ctx context.Context, stream string, messages []consumer.Message) error {
	_, err := api.StreamsOf(t.service).Publish(ctx, t.call, stream, api.RunnerMessages(messages))
	return err
}

// RunSinkQuery runs a saved query that receives the output of a pipeline as its parameters (bind).
func (t *runnerTx) RunSinkQuery(ctx context.Context, name string, bind value.Value) (result []byte, more bool, err error) {
	b, err := t.service.RunSinkQuery(ctx, t.call, name, &api.QueryRequest{Bind: bind, BatchSize: pipeline.MaxMappedEvents, TTL: api.QueryTTL})
	return b.Rows, b.More, err
}

// CallFunction runs the function for one message. It does not log a failure in a batch, because the consumer retries that message alone.
func (t *runnerTx) CallFunction(ctx context.Context, call compute.Invocation) error {
	fn := t.host.function
	if err := t.host.checkVersion(); err != nil {
		return err
	}
	t.host.depth, t.host.invocation, t.host.idempotencyKey = call.Depth, invocation{trigger: call.Trigger, subject: call.Subject, keySubject: call.KeySubject}, call.Message
	t.host.route(routingOfMessage(t.call, fn, call))
	routed := t.host.router
	if routed != nil {
		_, begun, err := readPointer(ctx, t.call.Fabric, function.Replies, markerOf(t.call, fn, call))
		if t.leavesScope = begun || runsInEachRegion(fn, call.Trigger); t.leavesScope || err != nil {
			return cmp.Or(err, compute.ErrOtherScope)
		}
	}
	r, err := Of(t.service).invoke(ctx, t.call, fn, call.Event, t.host)
	if t.call.BeginsAgain() {
		return err
	}
	if t.leavesScope = routed.next() != nil || routed.hasForeignRows() && (err != nil || routed.restricted != ""); t.leavesScope {
		return compute.ErrOtherScope
	}
	if err == nil {
		Of(t.service).record(t.call, fn, &r, nil, routed.hasForeignRows())
	} else if needsBuild := t.call.NeedsSearchBuild(); !t.batched && (!needsBuild || !t.loggedBuild) {
		t.loggedBuild = needsBuild
		Of(t.service).record(t.call, fn, &r, reply.Translate(err, fn.Name), false)
	}
	return err
}
