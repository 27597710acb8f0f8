package api

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/value"
)

// RunnerVerbs is the part of compute.Database that runs no user code. It calls the clients' API methods (verbs), with their checks and limits.
type RunnerVerbs struct {
	service      *Service
	tenant, name string
	fabric       *fabric.Fabric
}

// ForRunners returns the verbs for f's runners: the background tasks that feed stream messages to users' functions and pipelines.
func (s *Service) ForRunners(tenant, name string, f *fabric.Fabric) *RunnerVerbs {
	return &RunnerVerbs{s, tenant, name, f}
}

// runnerTxTimeout limits a transaction of a runner. A batch of messages that exceeds it is split.
const runnerTxTimeout = 100 * time.Second

// Call returns an internal call with all rights in the fabric. If a subscription is named, the call may use it even if it is reserved for a function or pipeline.
func (r *RunnerVerbs) Call(subscription string) *Call {
	return &Call{Identity: access.Identity{Tenant: r.tenant, User: access.RootUser}, Tenant: r.tenant, FabricName: r.name, Fabric: r.fabric,
		OwnSubscription: subscription}
}

// Admit runs do as one request within the tenant's limits, and passes it the message acknowledgements to commit.
func (r *RunnerVerbs) Admit(ctx context.Context, options compute.TxOptions, do func(context.Context, *Call, stream.Acks) error) error {
	ctx, cancel := context.WithTimeout(ctx, runnerTxTimeout)
	defer cancel()
	s, c := r.service, r.Call("")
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

// Publish implements compute.Database.
func (r *RunnerVerbs) Publish(ctx context.Context, stream string, messages []consumer.Message) error {
	_, err := StreamsOf(r.service).Publish(ctx, r.Call(""), stream, RunnerMessages(messages))
	return err
}

// PublishWith implements compute.Database. It commits the writes and the messages in one transaction.
func (r *RunnerVerbs) PublishWith(ctx context.Context, writes []fabric.Write, to string, messages []consumer.Message) error {
	ctx, cancel := context.WithTimeout(ctx, runnerTxTimeout)
	defer cancel()
	s, c := r.service, r.Call("")
	defer s.tenants.End(&c.work)
	if err := s.tenants.Begin(ctx, &c.work, c.Tenant, operation.Queries); err != nil {
		return limitError(c, err)
	}
	if err := StreamsOf(s).MayPublish(c, to); err != nil {
		return err
	}
	batch, err := s.limits.Streams.encode(RunnerMessages(messages))
	if err != nil {
		return err
	}
	_, err = s.commitAsCaller(ctx, c, fabric.Transaction{Writes: writes, Messages: []fabric.MessagesWrite{{Stream: to, Batch: batch}}})
	return orNil(err)
}

// Subscribe implements compute.Database.
func (r *RunnerVerbs) Subscribe(ctx context.Context, stream, subscription, from string) error {
	spec := SubscriptionSpec{Type: "shared"}
	if coll, ok := r.fabric.FindStream(stream); ok && !coll.Local {
		spec.Scope = ScopeGlobal // the stream is replicated, so all locations share one subscription
	}
	_, err := StreamsOf(r.service).Subscribe(ctx, r.Call(subscription), stream, subscription, from, spec)
	return err
}

// Unsubscribe implements compute.Database.
func (r *RunnerVerbs) Unsubscribe(ctx context.Context, stream, subscription string) error {
	_, err := StreamsOf(r.service).Unsubscribe(ctx, r.Call(subscription), stream, subscription)
	return errcode.Ignore(errcode.Ignore(err, CollectionNotFound), CollectionType) // dropping a stream drops its subscriptions, and other collections have none
}

// Backlog implements compute.Database.
func (r *RunnerVerbs) Backlog(ctx context.Context, stream, subscription string) (int64, error) {
	info, err := StreamsOf(r.service).Subscription(ctx, r.Call(subscription), stream, subscription)
	return info.Backlog, err
}

// AwaitSecondCopy implements compute.Database. It waits until a second location, if there is one, has the commits.
func (r *RunnerVerbs) AwaitSecondCopy(ctx context.Context, commits clock.Vector) error {
	return r.service.awaitSecondCopy(ctx, r.tenant, r.name, r.fabric, commits)
}

func (s *Service) awaitSecondCopy(ctx context.Context, tenant, name string, f *fabric.Fabric, commits clock.Vector) error {
	_, members := f.Membership()
	return s.AwaitCopies(ctx, tenant, name, f, commits, min(2, len(members.Remaining())))
}

// CheckStorage implements compute.Database.
func (r *RunnerVerbs) CheckStorage(ctx context.Context) error {
	c := r.Call("")
	r.service.tenants.BeginBackground(ctx, &c.work, r.tenant)
	defer r.service.tenants.End(&c.work)
	return c.CheckStorage()
}

// AcquireCPU implements compute.Database. It waits for a processor core, and charges the time to the tenant.
func (r *RunnerVerbs) AcquireCPU(ctx context.Context) (rows.Turn, func(time.Duration)) {
	return BeginBackgroundWork(ctx, r.service, r.tenant)
}

// RunnerMessages converts the messages of a runner for Streams.Publish.
func RunnerMessages(messages []consumer.Message) []StreamMessage {
	out := make([]StreamMessage, len(messages))
	for i, m := range messages {
		out[i] = StreamMessage{Key: m.Key, EventTime: m.EventTime, Due: m.Due, Properties: consumer.WithDepth(m.Properties, m.Depth), Payload: value.AppendJSON(nil, m.Value), JSON: true}
		out[i].Tag.Fault = m.Fault
	}
	return out
}
