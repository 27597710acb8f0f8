package api

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// RunnerEnv returns the dependencies of the runners of functions and pipelines
// in one fabric.
func (s *Service) RunnerEnv(tenant, name string, f *fabric.Fabric, streams *partition.Coordinator) compute.Env {
	return compute.Env{Fabric: f, Tenant: tenant, Name: name, Location: s.Local().Name, DB: &database{service: s, tenant: tenant, name: name, fabric: f}, Streams: streams,
		HTTP: s.functions.sender, Sandbox: s.functions.runner, Deliveries: &s.functions.logOf(tenant + "/" + name).Deliveries,
		Traffic: &s.functions.logOf(tenant + "/" + name).PipelineTraffic, CheckGrowth: func() error { return limitError(&Call{Tenant: tenant}, s.tenants.CheckGrowth(tenant)) },
		Clock: s.clock, Rand: s.functions.random, Log: s.functions.log.With("fabric", name), Tracer: s.Tracer}
}

// database implements compute.Database with the verbs that clients use, so that runners meet the same checks and limits.
type database struct {
	service      *Service
	tenant, name string
	fabric       *fabric.Fabric
}

// runnerTxTimeout limits a transaction of a runner. A batch of messages that exceeds it is split.
const runnerTxTimeout = 100 * time.Second

// call returns a call of the location itself, which has all rights in the fabric and owns the subscription, if one is named.
func (d *database) call(subscription string) *Call {
	return &Call{Identity: access.Identity{Tenant: d.tenant, User: access.RootUser}, Tenant: d.tenant, FabricName: d.name, Fabric: d.fabric,
		OwnSubscription: subscription}
}

func (d *database) Transact(ctx context.Context, options compute.TxOptions, do func(context.Context, compute.Tx) error) error {
	return d.admit(ctx, options, func(ctx context.Context, c *Call, acks stream.Acks) error {
		tx := &runnerTx{service: d.service, call: c, batched: len(options.Acks) > 1}
		if options.As == nil {
			_, err := runTx(ctx, d.service, c, acks, func() error { return do(ctx, tx) })
			return err
		}
		_, err := FunctionsOf(d.service).transact(ctx, c, options.As, acks, func(host *functionHost) error {
			tx.host = host
			return do(ctx, tx)
		})
		return err
	})
}

func (d *database) CallAction(ctx context.Context, options compute.TxOptions, call compute.Invocation) error {
	return d.admit(ctx, options, func(ctx context.Context, c *Call, acks stream.Acks) error {
		host := &functionHost{ctx: ctx, service: d.service, call: c, function: options.As, invocation: invocation{trigger: call.Trigger, subject: call.Subject}, depth: call.Depth, repeatKey: call.Message}
		_, err := host.runAction(call.Event, idempotentCall{})
		if err == nil && acks.Len() > 0 {
			_, err = runTx(ctx, d.service, c, acks, func() error { return nil })
		}
		return err
	})
}

// admit runs do as one request of the tenant.
func (d *database) admit(ctx context.Context, options compute.TxOptions, do func(context.Context, *Call, stream.Acks) error) error {
	ctx, cancel := context.WithTimeout(ctx, runnerTxTimeout)
	defer cancel()
	s, c := d.service, d.call("")
	defer s.tenants.End(&c.work)
	if err := s.tenants.Begin(ctx, &c.work, c.Tenant, operation.Queries); err != nil {
		return limitError(c, err)
	}
	var acks stream.Acks
	for i := range options.Acks {
		if err := acks.Add(options.Acks[i].Receipt, s.limits.Streams.Window); err != nil {
			return err
		}
	}
	return do(ctx, c, acks)
}

func (d *database) Publish(ctx context.Context, stream string, messages []consumer.Message) error {
	_, err := StreamsOf(d.service).Publish(ctx, d.call(""), stream, runnerMessages(messages))
	return err
}

func (d *database) Forward(ctx context.Context, m *stream.LeasedMessage, to string, messages []consumer.Message) error {
	return d.Transact(ctx, compute.TxOptions{Acks: []stream.LeasedMessage{*m}}, func(ctx context.Context, tx compute.Tx) error {
		if len(messages) == 0 {
			return nil
		}
		return tx.Publish(ctx, to, messages)
	})
}

func (d *database) PublishWith(ctx context.Context, writes []fabric.Write, to string, messages []consumer.Message) error {
	ctx, cancel := context.WithTimeout(ctx, runnerTxTimeout)
	defer cancel()
	s, c := d.service, d.call("")
	defer s.tenants.End(&c.work)
	if err := s.tenants.Begin(ctx, &c.work, c.Tenant, operation.Queries); err != nil {
		return limitError(c, err)
	}
	if err := StreamsOf(s).MayPublish(c, to); err != nil {
		return err
	}
	batch, err := s.limits.Streams.encode(runnerMessages(messages))
	if err != nil {
		return err
	}
	_, err = s.commitAsCaller(ctx, c, fabric.Transaction{Writes: writes, Messages: []fabric.MessagesWrite{{Stream: to, Batch: batch}}})
	return orNil(err)
}

func (d *database) Subscribe(ctx context.Context, stream, subscription, from string) error {
	spec := SubscriptionSpec{Type: "shared"}
	if coll, ok := d.fabric.Collection(stream); ok && !coll.Local {
		spec.Scope = ScopeGlobal
	}
	_, err := StreamsOf(d.service).Subscribe(ctx, d.call(subscription), stream, subscription, from, spec)
	return err
}

func (d *database) Unsubscribe(ctx context.Context, stream, subscription string) error {
	_, err := StreamsOf(d.service).Unsubscribe(ctx, d.call(subscription), stream, subscription)
	return ignoreCode(ignoreCode(err, CollectionNotFound), CollectionType) // dropping a stream drops its subscriptions, and other collections have none
}

func (d *database) Backlog(ctx context.Context, stream, subscription string) (int64, error) {
	info, err := StreamsOf(d.service).Subscription(ctx, d.call(subscription), stream, subscription)
	return info.Backlog, err
}

func (d *database) AwaitSecondCopy(ctx context.Context, commits clock.Vector) error {
	_, members := d.fabric.Membership()
	return d.service.planet.Await(ctx, d.tenant, d.name, replication.Want{Held: commits, Copies: min(2, len(members.Remaining()))})
}

func (d *database) CheckStorage(ctx context.Context) error {
	c := d.call("")
	d.service.tenants.BeginBackground(ctx, &c.work, d.tenant)
	defer d.service.tenants.End(&c.work)
	return limitError(c, c.work.CheckStorage())
}

func (d *database) Turn(ctx context.Context) (rows.Turn, func(time.Duration)) {
	return UpkeepTurn(ctx, d.service, d.tenant)
}

func runnerMessages(messages []consumer.Message) []StreamMessage {
	out := make([]StreamMessage, len(messages))
	for i, m := range messages {
		out[i] = StreamMessage{Key: m.Key, EventTime: m.EventTime, Due: m.Due, Properties: consumer.WithDepth(m.Properties, m.Depth), Payload: value.AppendJSON(nil, m.Value), JSON: true}
		out[i].Tag.Fault = m.Fault
	}
	return out
}

// runnerTx implements compute.Tx for the transaction that a call has joined.
type runnerTx struct {
	service *Service
	call    *Call
	host    *functionHost // nil unless the transaction runs as a function
	batched bool          // the transaction acknowledges several messages
}

func (t *runnerTx) Storage() *fabric.Tx { return t.call.joined.state.Tx() }

func (t *runnerTx) Publish(ctx context.Context, stream string, messages []consumer.Message) error {
	_, err := StreamsOf(t.service).Publish(ctx, t.call, stream, runnerMessages(messages))
	return err
}

func (t *runnerTx) RunSinkQuery(ctx context.Context, name string, bind value.Value) (result []byte, more bool, err error) {
	w, err := sinkQuery(ctx, t.service, t.call, name)
	if err != nil {
		return nil, false, err
	}
	b, err := runSaved(ctx, t.service, t.call, &w, &QueryRequest{Bind: bind, BatchSize: pipeline.MaxMappedEvents, TTL: QueryTTL})
	return b.Rows, b.More, err
}

// CallFunction does not log a failure in a batch, because the consumer runs that message again alone.
func (t *runnerTx) CallFunction(ctx context.Context, call compute.Invocation) error {
	fn := t.host.function
	t.host.depth, t.host.invocation, t.host.repeatKey = call.Depth, invocation{trigger: call.Trigger, subject: call.Subject}, call.Message
	r, err := FunctionsOf(t.service).invoke(ctx, t.call, fn, call.Event, t.host)
	if err == nil {
		t.service.functions.logOf(t.call.area()).Record(fn, t.service.Now(), &r, nil)
	} else if !t.batched {
		t.service.functions.logOf(t.call.area()).Record(fn, t.service.Now(), &r, functionError(err, fn.Name))
	}
	return err
}
