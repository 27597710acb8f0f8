package api

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/stream"
)

const maxLeaseDuration = 12 * time.Hour

// PullRequest asks for messages without a persistent connection. They are leased to the caller, as with a visibility timeout.
type PullRequest struct {
	Stream, Subscription string
	Max                  int
	Lease                time.Duration // how long the caller holds the messages
	Wait                 time.Duration // how long to wait for the first message
}

// PullResult has the messages that the caller holds until their lease ends.
type PullResult struct {
	Lease    string // identifies the pull in acknowledgements; empty without messages
	Messages []StreamMessage
	Global   bool   // all locations share the subscription, so the caller may continue at another one
	Type     string // the subscription's type
	// Leased has the same messages as they are stored, with their receipts.
	Leased []stream.LeasedMessage

	release func() // replaces the receipts in a pull over regions
}

func checkLease(name string, d time.Duration) error {
	if d < time.Second || d > maxLeaseDuration {
		return Fail(BadParameter, "%s is %s, want 1s to %s", name, d, maxLeaseDuration)
	}
	return nil
}

// Pull leases messages. If there is none, it waits for one, and returns none after r.Wait. Messages that are not acknowledged before the lease
// ends are delivered again.
func (s Consumers) Pull(ctx context.Context, c *Call, r PullRequest) (PullResult, error) {
	limits := &s.service.limits.Streams
	if r.Max < 1 || r.Max > min(limits.Messages, limits.Window) {
		return PullResult{}, Fail(BadParameter, "limit is %d, want 1 to %d", r.Max, min(limits.Messages, limits.Window))
	}
	if err := checkLease("lease", r.Lease); err != nil {
		return PullResult{}, err
	}
	if span, err := StreamsOf(s.service).span(ctx, c, r.Stream); err != nil {
		return PullResult{}, err
	} else if span != nil {
		return span.pull(ctx, r)
	}
	ref, err := StreamsOf(s.service).resolve(c, r.Stream, r.Subscription, authorizeConsume)
	if err != nil {
		return PullResult{}, err
	}
	request := stream.PullRequest{Max: r.Max, MaxBytes: limits.CallBytes, Window: limits.Window, Lease: r.Lease, Wait: r.Wait}
	var result stream.PullResult
	if ref.global != nil {
		result, err = ref.coordinator.Pull(ctx, ref.global, request)
	} else {
		result, err = s.pullLocal(ctx, c, ref, request)
	}
	s.service.leases.addPull(machineroute.Fabric{Tenant: c.Tenant, Name: c.FabricName}, result.Messages)
	return PullResult{Lease: result.Lease, Messages: leasedMessages(result.Messages, stream.IDSuffix(c.Fabric)), Global: result.Global, Type: result.Type,
		Leased: result.Messages}, err
}

func (s Consumers) pullLocal(ctx context.Context, c *Call, ref *subscriptionRef, r stream.PullRequest) (out stream.PullResult, err error) {
	consumer := ConsumerRequest{Stream: ref.Name, Subscription: ref.Subscription}
	if ref.Spec, err = consumerSpec(c, &consumer, ref.Cursor); err != nil {
		return out, err
	}
	r.Filter = c.deliveryFilter(ref.Name)
	return ref.Pull(ctx, ref.coordinator.Subscriptions(), r, func() error { return s.loadToConsume(ctx, c, &consumer, ref) })
}

func leasedMessages(list []stream.LeasedMessage, idSuffix string) (out []StreamMessage) {
	for i := range list {
		m := deliveredMessage(&list[i].Delivery, idSuffix)
		m.receipt = list[i].Receipt
		out = append(out, m)
	}
	return out
}

// Extend renews the lease of a pull so that it expires d from now.
func (s Consumers) Extend(ctx context.Context, c *Call, streamName, name, lease string, d time.Duration) error {
	if err := checkLease("seconds", d); err != nil {
		return err
	}
	if sent, err := s.sendToLease(ctx, c, subscriptionRequest{Verb: verbExtend, Stream: streamName, Name: name, Lease: lease, Pull: PullRequest{Lease: d}}); sent {
		return err
	}
	name, lease, err := localLease(c, streamName, name, lease)
	if err != nil {
		return err
	}
	ref, err := StreamsOf(s.service).resolve(c, streamName, name, authorizeConsume)
	if err != nil {
		return err
	}
	holders, err := ref.holders(lease)
	if err != nil {
		return stream.Translate(err)
	}
	extended := false
	for _, h := range holders {
		if k := h.Consumer(); k != nil && k.Extend(d) == nil {
			extended = true
		}
	}
	if !extended {
		return Fail(MessageNotHeld, "the lease %s is no longer held: unacknowledged messages will be redelivered", quote(lease))
	}
	return nil
}

// holders returns the consumers that a lease names. A global subscription has one for each partition.
func (ref *subscriptionRef) holders(lease string) (out []stream.Holder, err error) {
	if ref.global == nil {
		return []stream.Holder{ref.Holder(ref.coordinator.Subscriptions(), lease)}, ref.LoadExisting()
	}
	for _, p := range ref.global.Partitions() {
		out = append(out, ref.coordinator.Holder(ref.global, p, lease))
	}
	return out, nil
}

// Release returns the messages of a pull that never reached its caller. That does not count as a failed attempt.
func (p *PullResult) Release() {
	if p.release != nil {
		p.release()
	}
	for i := range p.Messages {
		p.Messages[i].receipt.Release()
	}
}
