package client

import (
	"context"
	"errors"
)

// handled is a message, and what is to be written with its acknowledgement.
type handled struct {
	message    StreamMessage
	operations []Operation
}

// ConsumeOnce hands over the messages of a subscription as Consume does. The operations that handle returns are committed in the transaction
// that acknowledges the message. So each message has its effect exactly once, also when this program or the location stops in between.
// Messages for which handle or the transaction fails are delivered again.
func (s Stream) ConsumeOnce(ctx context.Context, subscription string, handle func(StreamMessage) ([]Operation, error)) error {
	var ready []handled
	return s.consume(ctx, subscription, func(m StreamMessage) error {
		operations, err := handle(m)
		if err == nil {
			ready = append(ready, handled{m, operations})
		}
		return err
	}, func(ctx context.Context, at Stream, lease string, o *outcomes) {
		list := ready
		ready = nil
		at.commit(ctx, subscription, lease, list, o)
	})
}

// commit commits the operations for messages in one transaction, and notes the messages that fail. When several fail together, it finds
// those that fail alone.
func (s Stream) commit(ctx context.Context, subscription, lease string, all []handled, o *outcomes) {
	done := Operation{Op: "ack", Stream: s.Name, Subscription: subscription, Lease: lease}
	var list []handled
	var operations []Operation
	for i := range all {
		h := &all[i]
		if o.blocked[h.message.Key] {
			o.released = append(o.released, h.message.ID)
			continue
		}
		list, done.IDs = append(list, *h), append(done.IDs, h.message.ID)
		operations = append(operations, h.operations...)
	}
	if len(list) == 0 {
		return
	}
	_, err := s.client.Atomic(ctx, append(operations, done), WriteOptions{})
	var refused *Error
	switch {
	case !errors.As(err, &refused) || refused.ErrorNum == numMessageNotHeld:
		// The transaction is committed, or the messages are delivered again.
	case refused.Undecided() || len(list) == 1:
		for i := range list {
			o.fail(&list[i].message)
		}
	default:
		half := len(list) / 2
		s.commit(ctx, subscription, lease, list[:half], o)
		s.commit(ctx, subscription, lease, list[half:], o)
	}
}
