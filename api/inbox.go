package api

import (
	"context"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/compute/streaming"
	"github.com/selvedge-db/selvedge/compute/worker"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

// inbox has the messages of a stream that this location handles for a worker, such as a function. The locations share a global subscription:
// each message is handled once on the planet, where it was published as long as that location is up. The messages of a local stream stay at
// their location.
type inbox struct {
	service      *Service
	fabric       *fabric.Fabric
	tenant, name string // of the fabric
	stream       string
	subscription string
	faults       string // the stream for messages that the worker cannot handle
	since        int64  // Unix milliseconds: when the worker was deployed, and its subscription declared there
	held         []StreamMessage
}

const (
	inboxWait  = 20 * time.Second // for messages, before the subscription is looked at again
	inboxLease = time.Hour        // for a step and all that it is divided into; the messages of a location that ends are free at once
	joinAfter  = 5 * time.Second  // for the location where the worker was deployed to declare the subscription
	joinEvery  = 200 * time.Millisecond
)

// call is one of the location itself, with all rights in the fabric.
func (b *inbox) call() *Call {
	return &Call{Identity: access.Identity{Tenant: b.tenant, User: access.RootUser}, Tenant: b.tenant, FabricName: b.name, Fabric: b.fabric,
		OwnSubscription: b.subscription}
}

// open declares the subscription, which begins at a place in the stream, and the stream of faults, unless they are there.
func (b *inbox) open(ctx context.Context, from string) error {
	in, ok := b.fabric.Collection(b.stream)
	if !ok {
		return Fail(CollectionNotFound, "there is no stream %s", quote(b.stream))
	}
	if err := ensureDerived(ctx, b.fabric, b.faults, in.Local, b.stream); err != nil {
		return AsError(err)
	}
	spec := SubscriptionSpec{Type: "shared"}
	if !in.Local {
		spec.Scope = ScopeGlobal
	}
	_, err := StreamsOf(b.service).Subscribe(ctx, b.call(), b.stream, b.subscription, from, spec)
	return err
}

// Receive is for package worker. It waits while the location takes no writes: a request that was sent then could not be acknowledged, and would
// be sent again.
func (b *inbox) Receive(ctx context.Context, most int) ([]StreamMessage, error) {
	for {
		for b.fabric.WritesRefused() != nil {
			if err := env.Sleep(ctx, b.service.clock, joinEvery); err != nil {
				return nil, err
			}
		}
		got, err := StreamsOf(b.service).Pull(ctx, b.call(), PullRequest{Stream: b.stream, Subscription: b.subscription, Most: most, Lease: inboxLease, Wait: inboxWait})
		switch {
		case err == nil && len(got.Messages) > 0:
			if b.held = got.Messages; b.fabric.WritesRefused() == nil {
				return got.Messages, nil
			}
			b.release()
		case err == nil:
			err = ctx.Err() // a pull that ends early gives no messages
		case AsError(err).Code != SubscriptionNotFound:
			return nil, err
		case b.service.Now() < b.since+joinAfter.Milliseconds():
			err = env.Sleep(ctx, b.service.clock, joinEvery)
		default:
			err = b.open(ctx, time.UnixMilli(b.since).UTC().Format(time.RFC3339Nano))
		}
		if err != nil {
			return nil, err
		}
	}
}

// commit runs something in a transaction that acknowledges the messages, with the call that takes part in it.
func (b *inbox) commit(ctx context.Context, messages []StreamMessage, do func(ctx context.Context, c *Call, done handled) error) error {
	ctx, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	c := b.call()
	defer b.service.tenants.End(&c.work)
	if err := b.service.tenants.Begin(ctx, &c.work, c.Tenant, ClassQueries); err != nil {
		return limited(c, err)
	}
	var done handled
	for i := range messages {
		m := &messages[i]
		if err := done.claim(&b.service.limits.Streams, m.holder.subscription, streaming.Claim{Consumer: m.holder.consumer, ID: m.at}); err != nil {
			return err
		}
	}
	return do(ctx, c, done)
}

// stepTime is how long a step may take. One with several messages is divided then.
const stepTime = 100 * time.Second

// unavailable marks errors that are not the fault of the messages, for package worker.
func unavailable(err error) error {
	if err == nil {
		return nil
	}
	switch e := AsError(err); {
	case e.RetryAfter > 0, e.Code == MessageNotHeld, e.Code == WriteConflict:
		return fmt.Errorf("%w: %w", worker.ErrUnavailable, err)
	}
	return err
}

// fail gives a message back after a failed attempt. It is delivered again after a delay that grows.
func (b *inbox) fail(m *StreamMessage) error {
	if k := b.service.streams.Consumer(m.holder.subscription, m.holder.consumer); k != nil {
		return unavailable(streamError(k.Fail(m.at, 0)))
	}
	return unavailable(streamError(streaming.ErrNotHeld))
}

// giveUp puts a message into the stream of faults and acknowledges it, in one transaction.
func (b *inbox) giveUp(ctx context.Context, m *StreamMessage, fault []byte) error {
	in, ok := b.fabric.Collection(b.stream)
	if err := ensureDerived(ctx, b.fabric, b.faults, ok && in.Local, b.stream); err != nil { // it may have been dropped
		return unavailable(err)
	}
	return unavailable(b.commit(ctx, []StreamMessage{*m}, func(ctx context.Context, c *Call, done handled) error {
		_, err := step(ctx, b.service, c, done, func() error {
			if depthAt(m) > mostDepth { // it goes in circles through streams of faults
				return nil
			}
			_, err := StreamsOf(b.service).Publish(ctx, c, b.faults, []StreamMessage{{Key: m.Key, Properties: atDepth(value.Null(), depthAt(m)+1), Payload: fault, JSON: true}})
			return err
		})
		return err
	}))
}

// release gives back the messages that are not handled.
func (b *inbox) release() {
	for i := range b.held {
		m := &b.held[i]
		if k := b.service.streams.Consumer(m.holder.subscription, m.holder.consumer); k != nil {
			_ = k.Release(m.at) // it may be handled
		}
	}
	b.held = nil
}

// remove removes the subscription when no location needs it.
func (b *inbox) remove(ctx context.Context) error {
	_, err := StreamsOf(b.service).Unsubscribe(ctx, b.call(), b.stream, b.subscription)
	if err != nil && AsError(err).Code == CollectionNotFound { // the stream was dropped, and took it along
		return nil
	}
	return err
}
