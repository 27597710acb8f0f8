// Package consumer feeds the messages of a stream to a handler that processes each of them exactly once.
//
// # Guarantees
//
//   - A handler processes a batch of messages in one transaction, which also acknowledges them.
//   - Batches grow while they succeed and messages are waiting, and shrink after a failure.
//   - A batch that fails is split until one message fails alone. Only that counts as a failed attempt.
//   - An error that the messages did not cause ends the run and counts against none of them.
//
// Run is the batching algorithm alone, which the simulator drives too. Consumer connects it to a subscription. The package starts no goroutine.
package consumer

import (
	"context"
	"errors"
)

// Handler processes messages of the type M.
type Handler[M any] interface {
	// Handle processes and acknowledges a batch. After an error nothing has happened, and the messages can be handled again.
	Handle(ctx context.Context, messages []M) error
	// Failed is called when Handle has failed on a batch of just this message. It decides whether the message is tried again.
	Failed(ctx context.Context, message M, cause error) error
}

// Steps is a handler together with the source of its messages.
type Steps[M any] interface {
	Handler[M]
	// Receive waits for messages and returns up to limit of them.
	Receive(ctx context.Context, limit int) ([]M, error)
}

// ErrUnavailable marks errors of Handle that the messages did not cause, such as overload or a partition that has moved.
var ErrUnavailable = errors.New("the step cannot run now")

// Run handles batches of up to maxBatch messages until the context ends or an error occurs that the messages did not cause. The caller
// releases the messages that were received and not handled.
func Run[M any](ctx context.Context, s Steps[M], maxBatch int) error {
	for n := 1; ; {
		messages, err := s.Receive(ctx, n)
		if err != nil {
			return err
		}
		undivided, err := handleOrSplit(ctx, s, messages)
		switch {
		case err != nil:
			return err
		case !undivided:
			n = max(1, n/2)
		case len(messages) >= n:
			n = min(2*n, maxBatch)
		}
	}
}

// handleOrSplit handles a batch, in halves if it fails. undivided reports that it succeeded without being split.
func handleOrSplit[M any](ctx context.Context, h Handler[M], messages []M) (undivided bool, err error) {
	err = h.Handle(ctx, messages)
	switch {
	case err == nil:
		return true, nil
	case ctx.Err() != nil || errors.Is(err, ErrUnavailable):
		return false, err
	case len(messages) == 1:
		return false, h.Failed(ctx, messages[0], err)
	}
	half := len(messages) / 2
	for _, part := range [][]M{messages[:half], messages[half:]} {
		if _, err := handleOrSplit(ctx, h, part); err != nil {
			return false, err
		}
	}
	return false, nil
}
