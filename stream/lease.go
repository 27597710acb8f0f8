package stream

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/parking"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// A client can pull messages in one request and acknowledge them in another, as with the visibility timeout of Amazon SQS. Each pull joins
// the subscription as a temporary consumer, whose number is the lease ID. Messages that it still holds when the lease ends are delivered again.
//
// A Cursor is a local subscription, which belongs to one location, with its stored position. All locations share a global subscription.

// PullRequest asks for messages that the caller holds for a limited time.
type PullRequest struct {
	Max      int             // the maximum number of messages
	MaxBytes int             // limits the total payload; the message that reaches the limit is the last one
	Window   int             // the subscription's limit on unacknowledged messages in memory, used if it has no consumer yet; 0 for DefaultWindow
	Lease    time.Duration   // unacknowledged messages are delivered again after this time
	Wait     time.Duration   // how long to wait for the first message
	Linger   time.Duration   // how long a subscription that has read ahead keeps running after its last consumer
	Filter   delivery.Filter // of the consumer of a local subscription
}

// PullResult is the result of a pull.
type PullResult struct {
	Lease    string // identifies the pull in acknowledgements; empty without messages
	Messages []LeasedMessage
	Type     string // the type of the subscription
	Global   bool
}

// LeasedMessage is a message that a pull returned.
type LeasedMessage struct {
	delivery.Delivery
	Receipt Receipt
}

// Holder identifies a consumer that holds leased messages. The consumer may have left.
type Holder struct {
	Subscriptions *delivery.Subscriptions
	Key           string // name of the subscription or partition in Subscriptions
	Number        uint64 // the consumer's number; 0 matches no consumer
}

// Consumer returns the consumer, or nil if its lease has ended.
func (h Holder) Consumer() *delivery.Consumer {
	if h.Subscriptions == nil {
		return nil
	}
	return h.Subscriptions.Consumer(h.Key, h.Number)
}

// Receipt identifies one delivery of a message.
type Receipt struct {
	Holder
	ID subscription.ID
}

// Release returns the message for another delivery without counting a failed attempt.
func (r Receipt) Release() {
	if consumer := r.Consumer(); consumer != nil {
		_ = consumer.Release(r.ID) // it fails only if the consumer no longer has the message
	}
}

// Done acknowledges the message. That becomes durable in the background.
func (r Receipt) Done() {
	if consumer := r.Consumer(); consumer != nil {
		_ = consumer.Done(r.ID) // it fails only if the message is delivered again
	}
}

// Fail counts a failed attempt. The message is delivered again after the backoff of its subscription, or after delay if that is longer.
func (r Receipt) Fail(delay time.Duration) error {
	if consumer := r.Consumer(); consumer != nil {
		return consumer.Fail(r.ID, delay)
	}
	return delivery.ErrNotHeld
}

// EndLease makes the consumer leave, which releases all of its messages.
func (r Receipt) EndLease() {
	if consumer := r.Consumer(); consumer != nil {
		consumer.Leave(false) // false: no failed attempt is counted
	}
}

// Holder returns the consumer that the lease of a local subscription names.
func (c *Cursor) Holder(subscriptions *delivery.Subscriptions, lease string) Holder {
	number, _ := strconv.ParseUint(lease, 10, 64) // a malformed lease names no consumer
	return Holder{subscriptions, c.Key(), number}
}

// Pull leases messages of a local subscription whose Spec is loaded. reload is called if the subscription has no other consumer, and loads
// the cursor again.
func (c *Cursor) Pull(ctx context.Context, subscriptions *delivery.Subscriptions, r PullRequest, reload func() error) (PullResult, error) {
	out, key := PullResult{Type: c.Spec.Type}, c.Key()
	consumer, err := subscriptions.Join(ctx, key, r.Max, c.Spec.Mode(), func() (delivery.Start, error) {
		err := reload()
		start := c.Start(r.Window)
		start.Config.Linger = r.Linger
		return start, err
	})
	if err != nil {
		return PullResult{}, Translate(err)
	}
	consumer.Filter = r.Filter
	waitCtx, cancel := context.WithTimeout(ctx, r.Wait)
	defer cancel()
	holder := Holder{subscriptions, key, consumer.Number()}
	for bytes := 0; len(out.Messages) < r.Max && bytes < r.MaxBytes && (consumer.HasNext(ctx) || len(out.Messages) == 0 && r.Wait > 0); {
		d, err := consumer.Next(waitCtx)
		if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) && ctx.Err() == nil && len(out.Messages) > 0 {
			break
		}
		if err != nil {
			consumer.Leave(false)
			return PullResult{}, errcode.From(Translate(err))
		}
		out.Messages, bytes = append(out.Messages, LeasedMessage{d, Receipt{holder, d.ID}}), bytes+len(d.Payload)
		cancel() // only the first message is waited for, even if a truncation removes those that HasNext saw
	}
	if len(out.Messages) == 0 {
		consumer.Leave(false)
		return out, nil
	}
	consumer.Lease(r.Lease)
	out.Lease = strconv.FormatUint(consumer.Number(), 10)
	return out, nil
}

// Acknowledgement reports the outcome of one delivery.
type Acknowledgement struct {
	ID     string
	Failed bool          // the message is to be delivered again
	Delay  time.Duration // the minimum wait before a failed message is delivered again
	UpTo   bool          // earlier messages of the stream that were delivered before it are acknowledged as well
	// Released returns a message that the consumer has not begun to handle. That does not count as a failed attempt.
	Released bool
}

// Acknowledge applies an acknowledgement for a consumer of the stream. It becomes durable in the background, or with Flush.
func (l Log) Acknowledge(consumer *delivery.Consumer, a Acknowledgement) error {
	id, err := l.LocateFor(consumer, a.ID)
	if err != nil {
		return err
	}
	return a.Apply(consumer, id)
}

// Apply is Log.Acknowledge for a message whose ID the caller got from LocateFor. It also handles a message that has since been
// parked: stored on disk for a later delivery.
func (a Acknowledgement) Apply(consumer *delivery.Consumer, id subscription.ID) (err error) {
	held := consumer.Holds(id)
	switch {
	case a.Released:
		err = consumer.Release(id)
	case a.Failed:
		err = consumer.Fail(id, a.Delay)
	case a.UpTo:
		err = consumer.DoneUpTo(id)
	default:
		err = consumer.Done(id)
	}
	if held {
		return Translate(err)
	}
	ref, _ := ParseRef(a.ID)
	parked, readErr := consumer.IsParked(id, ref) // the in-memory state cannot tell a parked message from one that is done
	switch {
	case parked && (a.Failed || a.Released):
		return nil
	case parked:
		err = consumer.DoneParked(id, ref, a.UpTo)
	}
	return Translate(cmp.Or(err, readErr))
}

// Flush waits until the acknowledgements of consumers are durable.
func Flush(ctx context.Context, consumers ...*delivery.Consumer) error {
	for _, consumer := range consumers {
		if err := consumer.Flush(ctx); err != nil {
			return errcode.Fail(errcode.DeadlineExceeded, "the acknowledgements are not on disk yet")
		}
	}
	return nil
}

// AcknowledgeLease applies acknowledgements of pulled messages and makes them durable. It tries all, and returns the first error.
func (c *Cursor) AcknowledgeLease(ctx context.Context, subscriptions *delivery.Subscriptions, lease string, list []Acknowledgement) error {
	consumer := c.Holder(subscriptions, lease).Consumer()
	if consumer == nil {
		return c.checkAcknowledged(lease, list)
	}
	var first error
	for i := range list {
		if err := c.Acknowledge(consumer, list[i]); err != nil && first == nil {
			first = AtIndex(i, err)
		}
	}
	if err := Flush(ctx, consumer); err != nil {
		return err
	}
	return first
}

// checkAcknowledged accepts acknowledgements that are stored already. A lease ends with its last message, so a client whose reply was lost
// repeats them after the lease.
func (c *Cursor) checkAcknowledged(lease string, list []Acknowledgement) error {
	if _, err := c.Load(); err != nil {
		return Translate(err)
	}
	for i := range list {
		if list[i].Released {
			continue // the end of the lease has released it
		}
		id, err := c.Locate(list[i].ID)
		if err != nil {
			return err
		}
		ref, _ := ParseRef(list[i].ID)
		done, err := c.IsAcknowledged(id, ref)
		if err != nil {
			return Translate(err)
		}
		if list[i].Failed || !done {
			return AtIndex(i, LeaseExpired(lease, list[i].ID))
		}
	}
	return nil
}

// IsAcknowledged reports whether the loaded position has passed a message, and has neither left nor parked it.
func (c *Cursor) IsAcknowledged(id subscription.ID, ref parking.Ref) (bool, error) {
	if c.Position.Upto.Less(id) || slices.ContainsFunc(c.Position.Left, func(l subscription.Unacked) bool { return l.ID == id }) {
		return false, nil
	}
	parked, err := parking.ReadCopy(c.parked, ref)
	return parked == nil, err
}
