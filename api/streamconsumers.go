package api

import (
	"cmp"
	"context"

	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
)

// Consumers has the operations that receive and acknowledge the messages of subscriptions.
type Consumers struct{ service *Service }

// ConsumersOf returns the consumer operations of a service.
func ConsumersOf(s *Service) Consumers { return Consumers{s} }

// StreamConsumer receives messages of a local subscription (one that other locations do not share). Only one goroutine
// may call Next; the other methods are safe for concurrent use.
type StreamConsumer struct {
	*delivery.Consumer
	Holder   stream.Holder // names the consumer in acknowledgements that are part of a transaction
	cursor   *stream.Cursor
	idSuffix string
}

// ConsumerRequest is what a consumer asks for.
type ConsumerRequest struct {
	Stream, Subscription string
	Window               int    // unacknowledged messages at once; 0 for the default
	From                 string // where a new subscription begins; FromLatest when empty
	// Change declares the subscription if it is new or has no consumers; nil leaves it as it is.
	Change          SubscriptionChange
	CreateIfMissing bool // creates the subscription if it does not exist, with defaults if there is no Change
}

const defaultConsumerWindow = 1000

func (s Consumers) windowOf(r *ConsumerRequest) (int, error) {
	window, maxWindow := cmp.Or(r.Window, defaultConsumerWindow), s.service.limits.Streams.Window
	if window < 1 || window > maxWindow {
		return 0, Fail(BadParameter, "a consumer's window must be from 1 to %d messages, not %d", maxWindow, window)
	}
	return window, nil
}

// Consume adds a consumer to a local subscription.
func (s Consumers) Consume(ctx context.Context, c *Call, r ConsumerRequest) (*StreamConsumer, error) {
	window, err := s.windowOf(&r)
	if err != nil {
		return nil, err
	}
	ref, err := StreamsOf(s.service).locate(c, r.Stream, r.Subscription)
	if err != nil {
		return nil, err
	}
	spec, err := consumerSpec(c, &r, ref.Cursor)
	if err != nil {
		return nil, err
	}
	k, err := ref.coordinator.Subscriptions().Join(ctx, ref.Key(), window, spec.Mode(), func() (delivery.Start, error) {
		err := s.loadToConsume(ctx, c, &r, ref)
		return ref.Start(s.service.limits.Streams.Window), err
	})
	if err != nil {
		return nil, stream.Translate(err)
	}
	k.Filter = c.deliveryFilter(r.Stream)
	return &StreamConsumer{k, stream.Holder{Subscriptions: ref.coordinator.Subscriptions(), Key: ref.Key(), Number: k.Number()}, ref.Cursor, stream.IDSuffix(c.Fabric)}, nil
}

// MayConsume returns the declaration of a subscription that the caller may consume from, or nil if there is no such subscription.
func (s Consumers) MayConsume(c *Call, streamName, name string) (*SubscriptionSpec, error) {
	ref, err := StreamsOf(s.service).resolve(c, streamName, name, authorizeConsume)
	if err != nil {
		return nil, err
	}
	if ref.global != nil {
		return &ref.global.Spec, nil
	}
	return storedSpec(ref.Cursor)
}

// consumerSpec checks the request of a consumer, and returns the declaration that results from it.
func consumerSpec(c *Call, r *ConsumerRequest, cursor *stream.Cursor) (SubscriptionSpec, error) {
	stored, err := storedSpec(cursor)
	if err == nil {
		err = authorizeConsume(c, cursor, stored)
	}
	switch {
	case err != nil:
		return SubscriptionSpec{}, err
	case stored != nil && stored.Scope == ScopeGlobal:
		return SubscriptionSpec{}, errIsGlobal(r.Subscription)
	case stored == nil && !r.CreateIfMissing:
		return SubscriptionSpec{}, stream.NoSubscription(r.Stream, r.Subscription)
	case r.Change == nil:
		r.Change = func(*SubscriptionSpec) {}
	}
	return applySpecChange(c, cursor, stored, r.Change)
}

// loadToConsume loads the subscription for its first consumer, and creates or updates it as the request specifies.
func (s Consumers) loadToConsume(ctx context.Context, c *Call, r *ConsumerRequest, ref *subscriptionRef) error {
	if !r.CreateIfMissing { // it may have been removed since consumerSpec
		if err := ref.LoadExisting(); err != nil {
			return err
		}
	}
	ref.Wanted = s.wantedBy(c, ref.Name)
	return StreamsOf(s.service).declareLocal(ctx, c, ref, r.From, r.Change)
}

// Next waits for a message.
func (k *StreamConsumer) Next(ctx context.Context) (StreamMessage, error) {
	d, err := k.Consumer.Next(ctx)
	if err != nil {
		return StreamMessage{}, stream.Translate(err)
	}
	return deliveredMessage(&d, k.idSuffix), nil
}

func deliveredMessage(d *delivery.Delivery, idSuffix string) StreamMessage {
	m := toStreamMessage(&d.Message, idSuffix)
	m.Failed = int(d.Failed)
	return m
}

// Acknowledge applies an acknowledgement. It becomes durable in the background, or with Flush.
func (k *StreamConsumer) Acknowledge(a Acknowledgement) error {
	return k.cursor.Acknowledge(k.Consumer, a)
}
