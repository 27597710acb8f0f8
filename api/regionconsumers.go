package api

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/internal/scope/tail"
	"github.com/selvedge-db/selvedge/stream"
)

// ConnectedConsumer is the consumer of a connection. Acknowledge may be called while Next waits, but not during or after Leave.
type ConnectedConsumer interface {
	Next(context.Context) (StreamMessage, error)
	Acknowledge(Acknowledgement) error
	Leave(crashed bool)
}

const consumerFeed RegionFeed[subscriptionRequest, wireMessage] = "consume/1"

// consumerSource is a consumer in one region. It takes acknowledgements as JSON, and an empty message before a clean close.
type consumerSource struct {
	consumer *StreamConsumer
	clean    atomic.Bool
}

func (s Consumers) serveConsumer(ctx context.Context, c *Call, r subscriptionRequest) (regionfeed.Source[wireMessage], error) {
	name, err := StreamsOf(s.service).storedName(c, &r)
	if err != nil {
		return nil, err
	}
	consumer, err := s.Consume(ctx, c, ConsumerRequest{Stream: r.Stream, Subscription: name, Window: r.Limit})
	return &consumerSource{consumer: consumer}, err
}

func (s *consumerSource) Next(ctx context.Context) (wireMessage, error) {
	m, err := s.consumer.Next(ctx)
	return toWire(&m), err
}

func (s *consumerSource) Receive(message []byte) {
	var a Acknowledgement
	if len(message) == 0 {
		s.clean.Store(true)
	} else if json.Unmarshal(message, &a) == nil {
		_ = s.consumer.Acknowledge(a) // the message is delivered again
	}
}

func (s *consumerSource) Close() { s.consumer.Leave(!s.clean.Load()) }

// spanningConsumer is a consumer in each region of a stream. They share its window, and the id of a message names its region.
type spanningConsumer struct {
	*streamSpan
	request   ConsumerRequest
	merge     *regionfeed.Merge[wireMessage]
	refreshAt time.Duration

	mu        sync.Mutex
	joined    map[string]*joinedRegion
	delivered uint64
}

type joinedRegion struct {
	regionfeed.Source[wireMessage]
	window int
	held   []heldMessage // delivered and not acknowledged, for cumulative acknowledgements
}

// Close leaves the source open for the last acknowledgements. spanningConsumer.Leave closes it.
func (*joinedRegion) Close() {}

// Confirm ends the consumer if a message has waited through an erasure. Giving that one back would change the order.
func (r *joinedRegion) Confirm(ctx context.Context) (time.Duration, error) {
	return r.Source.(regionfeed.Holder).Confirm(ctx)
}

func (r *joinedRegion) acknowledge(a Acknowledgement) {
	message, _ := json.Marshal(a) // its fields always encode
	r.Source.(regionfeed.Receiver).Receive(message)
}

type heldMessage struct {
	id     string
	number uint64 // counts the deliveries of all regions
}

// Connect is Consume over the regions that the call spans.
func (s Consumers) Connect(ctx context.Context, c *Call, r ConsumerRequest) (ConnectedConsumer, error) {
	span, err := StreamsOf(s.service).span(ctx, c, r.Stream)
	if err != nil {
		return nil, err
	}
	if span == nil {
		return s.Consume(ctx, c, r)
	}
	if r.Window, err = s.windowOf(&r); err != nil {
		return nil, err
	}
	k := &spanningConsumer{streamSpan: span, request: r, merge: regionfeed.NewMerge[wireMessage](), joined: map[string]*joinedRegion{}}
	if err := k.join(ctx); err != nil {
		k.Leave(false)
		return nil, err
	}
	return k, nil
}

// join adds a consumer to each region that has none. Connections take turns, so that all regions choose the same one as exclusive or
// active.
func (k *spanningConsumer) join(ctx context.Context) error {
	r := &k.request
	k.refreshAt = k.service.realClock.Monotonic() + tail.RefreshInterval
	regions := slices.DeleteFunc(slices.Clone(k.regions), func(name string) bool { return k.joined[name] != nil })
	if len(regions) == 0 && len(k.joined) > 0 {
		return nil
	}
	return k.edit(ctx, r.Subscription, func(s *spannedSubscription) error {
		if err := k.prepare(ctx, s); err != nil {
			return err
		}
		request := subscriptionRequest{Stream: k.stream, Name: s.name, Location: k.service.Scopes.location, Limit: max(r.Window/len(k.regions), 1)}
		sources, errs := regionfeed.Each(regions, func(name string) (regionfeed.Source[wireMessage], error) {
			return consumerFeed.Open(ctx, k.caller, name, request)
		})
		k.mu.Lock()
		defer k.mu.Unlock()
		for i, name := range regions {
			if errs[i] == nil {
				k.joined[name] = &joinedRegion{Source: sources[i], window: request.Limit}
				k.merge.Add(name, k.joined[name])
			}
		}
		return cmp.Or(errs...)
	})
}

// prepare declares the subscription as ConsumerRequest describes.
func (k *spanningConsumer) prepare(ctx context.Context, s *spannedSubscription) error {
	r := &k.request
	change := func(p *SubscriptionSpec) {
		if r.Change != nil {
			r.Change(p)
		}
	}
	switch {
	case s.stored == nil && !r.CreateIfMissing:
		return s.complete(ctx)
	case s.stored == nil:
	case s.stored.Scope == ScopeGlobal:
		return errIsGlobal(s.name)
	case r.Change == nil || s.stored.Consumers > 0:
		spec := s.stored.SubscriptionSpec
		change(&spec)
		if spec.Normalize(); spec.Type != s.stored.Type {
			return s.checkIdle()
		}
		return s.complete(ctx)
	}
	_, err := s.declare(ctx, r.From, change)
	return err
}

func (k *spanningConsumer) Next(ctx context.Context) (none StreamMessage, _ error) {
	for {
		if k.service.realClock.Monotonic() >= k.refreshAt {
			if _, err := k.refresh(ctx); err != nil {
				return none, err
			}
			if err := k.join(ctx); err != nil {
				return none, err
			}
		}
		name, m, due, err := k.merge.NextWithin(ctx, tail.RefreshInterval)
		if err != nil {
			return none, err
		}
		if !due {
			k.hold(name, positionInScope(m.ID))
			m.ID = stream.IDIn(name, m.ID)
			return m.message(), nil
		}
	}
}

func (k *spanningConsumer) hold(regionName, id string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	r := k.joined[regionName]
	k.delivered++
	r.held = append(r.held, heldMessage{id, k.delivered})
	r.held = r.held[max(len(r.held)-2*r.window, 0):] // the oldest have timed out
}

// Acknowledge passes an acknowledgement to its region. A cumulative one also covers what other regions have delivered before it.
func (k *spanningConsumer) Acknowledge(a Acknowledgement) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	id, name := stream.SplitID(a.ID)
	own := k.joined[name]
	if own == nil {
		return Fail(MessageNotHeld, "the consumer has no message %s", quote(a.ID))
	}
	a.ID = id
	own.acknowledge(a)
	at := slices.IndexFunc(own.held, func(m heldMessage) bool { return m.id == id })
	if at < 0 {
		return nil
	}
	number := own.held[at].number
	if own.held = slices.Delete(own.held, at, at+1); !a.UpTo {
		return nil
	}
	for _, r := range k.joined {
		for ; len(r.held) > 0 && r.held[0].number < number; r.held = r.held[1:] {
			if r != own {
				r.acknowledge(Acknowledgement{ID: r.held[0].id, UpTo: true})
			}
		}
	}
	return nil
}

func (k *spanningConsumer) Leave(crashed bool) {
	k.merge.Close()
	regionfeed.Each(slices.Collect(maps.Keys(k.joined)), func(name string) (none struct{}, _ error) {
		source := k.joined[name].Source
		if !crashed {
			source.(regionfeed.Receiver).Receive(nil)
		}
		source.Close()
		return none, nil
	})
}
