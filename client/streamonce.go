package client

import (
	"context"
	"errors"
)

// pendingAck is a handled message and the operations to commit with its acknowledgement.
type pendingAck struct {
	message    StreamMessage
	operations []Operation
}

// ConsumeOnce is like Consume, but commits the operations that handle returns in the
// transaction that acknowledges the message. Each message therefore takes effect exactly
// once, even if this program or the location stops. A message whose handler or transaction
// fails is redelivered.
func (s Stream) ConsumeOnce(ctx context.Context, subscription string, handle func(StreamMessage) ([]Operation, error)) error {
	var ready []pendingAck
	return s.consume(ctx, subscription, func(m StreamMessage) error {
		operations, err := handle(m)
		if err == nil {
			ready = append(ready, pendingAck{m, operations})
		}
		return err
	}, func(ctx context.Context, pinned Stream, lease string, o *pullOutcomes) {
		list := ready
		ready = nil
		pinned.commit(ctx, subscription, lease, list, o)
	})
}

// commit commits the operations of several messages in one transaction. If that is refused or cannot be encoded,
// it bisects the list to find the messages that fail.
func (s Stream) commit(ctx context.Context, subscription, lease string, all []pendingAck, o *pullOutcomes) {
	ack := Operation{Op: "ack", Stream: s.Name, Subscription: subscription, Lease: lease}
	var list []pendingAck
	var operations []Operation
	for i := range all {
		h := &all[i]
		if o.blocked[h.message.Key] { // an earlier message with this key has failed, so give this one back to keep their order
			o.released = append(o.released, h.message.ID)
			continue
		}
		list, ack.IDs = append(list, *h), append(ack.IDs, h.message.ID)
		operations = append(operations, h.operations...)
	}
	if len(list) == 0 {
		return
	}
	_, err := s.client.Atomic(ctx, append(operations, ack), WriteOptions{})
	if err == nil {
		return
	}
	_, encodeErr := encodeBody(operations)
	var refused *Error
	switch isRefusal := errors.As(err, &refused); {
	case !isRefusal && encodeErr == nil, NumOf(err) == numMessageNotHeld:
		// The transaction is committed, or the messages are delivered again.
	case isRefusal && refused.Undecided() || len(list) == 1: // bisecting cannot help with a transient error or a single message
		for i := range list {
			o.fail(&list[i].message)
		}
	default:
		half := len(list) / 2
		s.commit(ctx, subscription, lease, list[:half], o)
		s.commit(ctx, subscription, lease, list[half:], o)
	}
}
