package api

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/selvedge-db/selvedge/compute/streaming"
	"github.com/selvedge-db/selvedge/compute/subscription"
)

// StreamConsumer receives messages of a subscription. Next belongs to one goroutine, the other methods to any.
type StreamConsumer struct {
	*streaming.Consumer
	stream *storedStream
	kind   string // the type of the subscription
}

// ConsumerRequest is what a consumer asks for.
type ConsumerRequest struct {
	Stream, Subscription string
	Window               int    // messages at once; 0 for the default
	From                 string // where a subscription begins that does not exist yet; FromLatest when empty
	// Change declares the subscription if it does not exist yet, or has no consumers; nil leaves it as it is.
	Change SubscriptionChange
	// Wanted tells by their keys which messages the consumer gets; the others are acknowledged. Changed is for a gateway that knows when
	// there are such: it gives a channel that is closed when there may be more than before the call. Both are for exclusive subscriptions.
	Wanted  func(key string) bool
	Changed func() <-chan struct{}
	Make    bool // a subscription that does not exist yet is made, with defaults if there is no Change
}

// Consume adds a consumer to a subscription.
func (s Streams) Consume(ctx context.Context, c *Call, r ConsumerRequest) (*StreamConsumer, error) {
	if r.Window == 0 {
		r.Window = defaultWindow
	}
	if r.Window < 1 || r.Window > s.service.limits.Streams.Window {
		return nil, Fail(BadParameter, "a consumer has from 1 to %d messages at once, not %d", s.service.limits.Streams.Window, r.Window)
	}
	at, key, err := subscriptionOf(c, r.Stream, r.Subscription)
	if err != nil {
		return nil, err
	}
	kind, err := typeFor(c, &r, at)
	if err != nil {
		return nil, err
	}
	joined, err := s.service.streams.Join(ctx, key, r.Window, subscriptionTypes[kind], func() (streaming.Start, error) {
		err := s.loadToConsume(ctx, c, &r, at)
		begin := streaming.Start{Stream: at, Config: at.record.config(s.service.limits.Streams.Window), Position: at.record.Position}
		if r.Wanted != nil {
			begin.Config.Wanted = func(m *streaming.Message) bool { return r.Wanted(string(m.Key)) }
			begin.Stream = told{at, r.Changed}
		}
		return begin, err
	})
	if err != nil {
		return nil, streamError(err)
	}
	return &StreamConsumer{joined, at, kind}, nil
}

// told is a stream of which somebody else tells when there is more to read.
type told struct {
	*storedStream
	changed func() <-chan struct{}
}

// Changed is for package streaming.
func (t told) Changed() <-chan struct{} { return t.changed() }

// typeFor checks the request of a consumer, and gives the type of the subscription: that which the consumer asks for, or the declared one.
func typeFor(c *Call, r *ConsumerRequest, at *storedStream) (string, error) {
	stored, err := at.declaration()
	if err == nil {
		err = mayConsume(c, at, stored)
	}
	switch {
	case err != nil:
		return "", err
	case stored != nil && stored.Scope == ScopeGlobal:
		return "", notLocal(r.Subscription)
	case stored == nil && !r.Make:
		return "", noSubscription(r.Stream, r.Subscription)
	case r.Change == nil:
		r.Change = func(*SubscriptionSpec) {}
	}
	spec, err := revise(c, at, stored, r.Change)
	return spec.Type, err
}

// loadToConsume loads the subscription for its first consumer, and declares what the consumer asks for.
func (s Streams) loadToConsume(ctx context.Context, c *Call, r *ConsumerRequest, at *storedStream) error {
	if !r.Make { // it may have been removed since typeFor
		if found, err := at.load(); err != nil || !found {
			return cmp.Or(err, noSubscription(r.Stream, r.Subscription))
		}
	}
	return s.declareLocal(ctx, c, at, r.From, r.Change)
}

// Next waits for a message.
func (k *StreamConsumer) Next(ctx context.Context) (StreamMessage, error) {
	d, err := k.Consumer.Next(ctx)
	if err != nil {
		return StreamMessage{}, streamError(err)
	}
	m := shownMessage(&d.Message)
	m.Failed = int(d.Failed)
	return m, nil
}

// NextOf waits for a message whose key is wanted. Others are acknowledged.
func (k *StreamConsumer) NextOf(ctx context.Context, wanted func(key string) bool) (StreamMessage, error) {
	for {
		d, err := k.Consumer.Next(ctx)
		if err != nil {
			return StreamMessage{}, streamError(err)
		}
		if wanted(string(d.Key)) {
			m := shownMessage(&d.Message)
			m.Failed = int(d.Failed)
			return m, nil
		}
		if err := k.Pass(d.ID); err != nil {
			return StreamMessage{}, streamError(err)
		}
	}
}

// Received acknowledges a message of NextOf. It is durable soon.
func (k *StreamConsumer) Received(m *StreamMessage) error { return streamError(k.Done(m.at)) }

// SetFilter stores another SubscriptionSpec.Filter, while the consumer goes on. It is for exclusive subscriptions.
func (k *StreamConsumer) SetFilter(ctx context.Context, filter string) error {
	return streamError(k.Amend(ctx, func() { k.stream.record.Filter = filter }))
}

// place finds a message by the id that clients know.
func (s *storedStream) place(id string) (subscription.ID, error) {
	stamp, index, err := parseMessageID(id)
	if err != nil {
		return subscription.ID{}, err
	}
	v, in, err := s.open()
	if err != nil {
		return subscription.ID{}, streamError(err)
	}
	defer shut(v)
	number, found, err := v.BatchOf(in, stamp)
	if err != nil {
		return subscription.ID{}, AsError(err)
	}
	if !found {
		return subscription.ID{}, Fail(MessageNotHeld, "the stream has no message %s", quote(id))
	}
	return subscription.ID{Number: number, Index: index}, nil
}

// Acknowledgement says what became of a message.
type Acknowledgement struct {
	ID     string
	Failed bool          // the message is to be delivered again
	Delay  time.Duration // before that
	UpTo   bool          // all messages that were delivered before are acknowledged as well
	// Released gives the message back, which nobody began to handle. That is no failed attempt.
	Released bool
}

// Acknowledge takes an acknowledgement of a message that the consumer received. It is durable after Flush, or soon.
func (k *StreamConsumer) Acknowledge(a Acknowledgement) error {
	at, err := k.stream.place(a.ID)
	if err != nil {
		return err
	}
	switch {
	case a.Released:
		err = k.Release(at)
	case a.Failed:
		err = k.Fail(at, a.Delay)
	case a.UpTo:
		err = k.DoneUpTo(at)
	default:
		err = k.Done(at)
	}
	return streamError(err)
}

// PullRequest asks for messages without a connection that stays.
type PullRequest struct {
	Stream, Subscription string
	Most                 int
	Lease                time.Duration // for which the messages are the caller's
	Wait                 time.Duration // for the first message
}

const mostLease = 12 * time.Hour

// Pulled are messages that are the caller's for a time.
type Pulled struct {
	Lease    string // names that time in Answer; empty without messages
	Messages []StreamMessage
	Global   bool   // all locations share the subscription, so the caller may go on at another one
	Type     string // of the subscription
}

// Pull gives up to Most messages. If there is none it waits for one, and gives none when that time is over. Messages that are not acknowledged
// before the lease ends are delivered again.
func (s Streams) Pull(ctx context.Context, c *Call, r PullRequest) (out Pulled, err error) {
	if r.Most < 1 || r.Most > min(s.service.limits.Streams.Messages, s.service.limits.Streams.Window) {
		return out, Fail(BadParameter, "limit is %d, want 1 to %d", r.Most, min(s.service.limits.Streams.Messages, s.service.limits.Streams.Window))
	}
	if err := checkLease("lease", r.Lease); err != nil {
		return out, err
	}
	g, err := sharedOf(c, r.Stream, r.Subscription, mayConsume)
	if err != nil {
		return out, err
	}
	if out.Global = g != nil; out.Global {
		out.Type = g.spec.Type
		out.Lease, out.Messages, err = globalVerbs{s}.pullGlobal(ctx, c, &r, g)
	} else {
		out, err = s.pullLocal(ctx, c, &r)
	}
	return out, err
}

func (s Streams) pullLocal(ctx context.Context, c *Call, r *PullRequest) (Pulled, error) {
	_, key, err := subscriptionOf(c, r.Stream, r.Subscription)
	if err != nil {
		return Pulled{}, err
	}
	k, err := s.Consume(ctx, c, ConsumerRequest{Stream: r.Stream, Subscription: r.Subscription, Window: r.Most})
	if err != nil {
		return Pulled{}, err
	}
	waiting, cancel := context.WithTimeout(ctx, r.Wait)
	defer cancel()
	var out []StreamMessage
	for bytes := 0; len(out) < r.Most && bytes < s.service.limits.Streams.CallBytes && (k.More(ctx) || len(out) == 0 && r.Wait > 0); {
		m, err := k.Next(waiting)
		if errors.Is(err, context.DeadlineExceeded) {
			break
		}
		if err != nil {
			k.Leave(false)
			return Pulled{}, AsError(err)
		}
		m.holder = holder{key, k.Number()}
		out, bytes = append(out, m), bytes+len(m.Payload)
	}
	if len(out) == 0 {
		k.Leave(false)
		return Pulled{Type: k.kind}, nil
	}
	k.Lease(r.Lease)
	return Pulled{Lease: strconv.FormatUint(k.Number(), 10), Messages: out, Type: k.kind}, nil
}

// Answer takes acknowledgements of messages that a pull gave, and makes them durable. All are tried; the first error is returned.
func (s Streams) Answer(ctx context.Context, c *Call, stream, name, lease string, list []Acknowledgement) error {
	if len(list) > s.service.limits.Streams.Messages {
		return Fail(BadParameter, "%d acknowledgements: at most %d", len(list), s.service.limits.Streams.Messages)
	}
	if c.joined != nil {
		return c.joined.acknowledge(c, &s.service.limits.Streams, stream, name, lease, list)
	}
	at, key, err := subscriptionFor(c, stream, name, mayConsume)
	if err != nil {
		return err
	}
	if g, err := globalOf(at); err != nil || g != nil {
		if err != nil {
			return streamError(err)
		}
		return globalVerbs{s}.answerGlobal(ctx, c, g, lease, list)
	}
	var k *streaming.Consumer
	if number, err := strconv.ParseUint(lease, 10, 64); err == nil {
		k = s.service.streams.Consumer(key, number)
	}
	if k == nil {
		return at.repeated(lease, list)
	}
	consumer := StreamConsumer{Consumer: k, stream: at}
	var first error
	for i := range list {
		if err := consumer.Acknowledge(list[i]); err != nil && first == nil {
			e := AsError(err)
			e.Index = i
			first = e
		}
	}
	if err := k.Flush(ctx); err != nil {
		return Fail(DeadlineExceeded, "the acknowledgements are not on disk yet")
	}
	return first
}

// repeated takes acknowledgements again whose first answer was lost. The lease ends with its last message.
func (s *storedStream) repeated(lease string, list []Acknowledgement) error {
	if _, err := s.load(); err != nil {
		return streamError(err)
	}
	for i := range list {
		if list[i].Released {
			continue // the end of the lease did it
		}
		at, err := s.place(list[i].ID)
		if err != nil {
			return err
		}
		p := &s.record.Position
		left := slices.ContainsFunc(p.Left, func(l subscription.Left) bool { return l.ID == at })
		if list[i].Failed || left || p.Upto.Less(at) {
			return atIndex(i, Fail(MessageNotHeld, "the lease %s is over: the message %s is delivered again", quote(lease), quote(list[i].ID)))
		}
	}
	return nil
}
