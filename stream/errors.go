package stream

import (
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// Translate converts an error from consuming a message stream to an API error with a code for the client. It leaves nil and context errors
// unchanged.
func Translate(err error) error {
	switch {
	case err == nil, errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return err
	case errors.Is(err, delivery.ErrClosed):
		return errcode.Fail(errcode.ShuttingDown, "%v", delivery.ErrClosed)
	case errors.Is(err, delivery.ErrGone):
		return errcode.Fail(errcode.CollectionNotFound, "%v", delivery.ErrGone)
	case errors.Is(err, delivery.ErrStalePosition):
		return errcode.Fail(errcode.Overloaded, "%v", delivery.ErrStalePosition)
	case errors.Is(err, delivery.ErrRepositioned):
		return errcode.Fail(errcode.Overloaded, "%v", delivery.ErrRepositioned)
	case errors.Is(err, subscription.ErrExclusiveInUse), errors.Is(err, delivery.ErrMode), errors.Is(err, delivery.ErrBusy):
		return errcode.Fail(errcode.SubscriptionInUse, "%v", err)
	case errors.Is(err, subscription.ErrCumulative):
		return errcode.Fail(errcode.BadParameter, "%v", err)
	case errors.Is(err, delivery.ErrNotHeld), errors.Is(err, subscription.ErrUndelivered), errors.Is(err, delivery.ErrLeft):
		return errcode.Fail(errcode.MessageNotHeld, "%v", err)
	}
	return errcode.From(err)
}

// CommitError marks the errors of a commit or read after which package delivery must stop sending a subscription's messages to its
// consumers. One location at a time serves each partition of a subscription: if another has taken over, CommitError adds
// delivery.ErrStalePosition. If the fabric is closed, it adds delivery.ErrClosed.
func CommitError(err error) error {
	switch {
	case err == nil:
		return nil
	case fabric.CodeOf(err) == fabric.PartitionMoved:
		return errors.Join(delivery.ErrStalePosition, err)
	case errcode.From(err).Code == errcode.ShuttingDown:
		return errors.Join(delivery.ErrClosed, err)
	}
	return err
}

// NoSubscription returns the error for a subscription that does not exist.
func NoSubscription(stream, name string) error {
	return errcode.Fail(errcode.SubscriptionNotFound, "the stream %s has no subscription %s", errcode.Quote(stream), errcode.Quote(name))
}

// LeaseExpired returns the error for an acknowledgement that comes too late: the lease that reserved the message for the consumer has
// ended.
func LeaseExpired(lease, id string) *errcode.Error {
	return errcode.Fail(errcode.MessageNotHeld, "the lease %s is over: the message %s is delivered again", errcode.Quote(lease), errcode.Quote(id))
}

// AtIndex attaches the index of a request's item to err.
func AtIndex(i int, err error) error {
	e := errcode.From(err)
	e.Index = i
	return e
}
