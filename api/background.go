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
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/value"
)

// Background is the part of compute.Database that runs no code. It uses the verbs of clients, so that runners meet the same checks and limits.
type Background struct {
	service      *Service
	tenant, name string
	fabric       *fabric.Fabric
}

// ForRunners returns the verbs for the runners of a fabric.
func (s *Service) ForRunners(tenant, name string, f *fabric.Fabric) *Background {
	return &Background{s, tenant, name, f}
}

// runnerTxTimeout limits a transaction of a runner. A batch of messages that exceeds it is split.
const runnerTxTimeout = 100 * time.Second

// Call returns a call of the location itself, which has all rights in the fabric and owns the subscription, if one is named.
func (b *Background) Call(subscription string) *Call {
	return &Call{Identity: access.Identity{Tenant: b.tenant, User: access.RootUser}, Tenant: b.tenant, FabricName: b.name, Fabric: b.fabric,
		OwnSubscription: subscription}
}

// Admit runs do as one request of the tenant.
func (b *Background) Admit(ctx context.Context, options compute.TxOptions, do func(context.Context, *Call, stream.Acks) error) error {
	ctx, cancel := context.WithTimeout(ctx, runnerTxTimeout)
	defer cancel()
	s, c := b.service, b.Call("")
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
func (b *Background) Publish(ctx context.Context, stream string, messages []consumer.Message) error {
	_, err := StreamsOf(b.service).Publish(ctx, b.Call(""), stream, RunnerMessages(messages))
	return err
}

// PublishWith implements compute.Database.
func (b *Background) PublishWith(ctx context.Context, writes []fabric.Write, to string, messages []consumer.Message) error {
	ctx, cancel := context.WithTimeout(ctx, runnerTxTimeout)
	defer cancel()
	s, c := b.service, b.Call("")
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
func (b *Background) Subscribe(ctx context.Context, stream, subscription, from string) error {
	spec := SubscriptionSpec{Type: "shared"}
	if coll, ok := b.fabric.Collection(stream); ok && !coll.Local {
		spec.Scope = ScopeGlobal
	}
	_, err := StreamsOf(b.service).Subscribe(ctx, b.Call(subscription), stream, subscription, from, spec)
	return err
}

// Unsubscribe implements compute.Database.
func (b *Background) Unsubscribe(ctx context.Context, stream, subscription string) error {
	_, err := StreamsOf(b.service).Unsubscribe(ctx, b.Call(subscription), stream, subscription)
	return errcode.Ignore(errcode.Ignore(err, CollectionNotFound), CollectionType) // dropping a stream drops its subscriptions, and other collections have none
}

// Backlog implements compute.Database.
func (b *Background) Backlog(ctx context.Context, stream, subscription string) (int64, error) {
	info, err := StreamsOf(b.service).Subscription(ctx, b.Call(subscription), stream, subscription)
	return info.Backlog, err
}

// AwaitSecondCopy implements compute.Database.
func (b *Background) AwaitSecondCopy(ctx context.Context, commits clock.Vector) error {
	return b.service.awaitSecondCopy(ctx, b.tenant, b.name, b.fabric, commits)
}

func (s *Service) awaitSecondCopy(ctx context.Context, tenant, name string, f *fabric.Fabric, commits clock.Vector) error {
	_, members := f.Membership()
	return s.planet.Await(ctx, tenant, name, replication.Want{Held: commits, Copies: min(2, len(members.Remaining()))})
}

// CheckStorage implements compute.Database.
func (b *Background) CheckStorage(ctx context.Context) error {
	c := b.Call("")
	b.service.tenants.BeginBackground(ctx, &c.work, b.tenant)
	defer b.service.tenants.End(&c.work)
	return c.CheckStorage()
}

// Turn implements compute.Database.
func (b *Background) Turn(ctx context.Context) (rows.Turn, func(time.Duration)) {
	return UpkeepTurn(ctx, b.service, b.tenant)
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
