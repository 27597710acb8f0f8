package consumer

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/deadline"
	"github.com/selvedge-db/selvedge/stream"
)

// Deferred messages are tried again after a time in this range.
const (
	minDeferral = 5 * time.Second
	maxDeferral = time.Minute
)

var (
	errDeferred  = errors.New("the message waits for another location")
	errRoundOver = errors.New("the deferred messages are due")
)

// ConsumeDeferring is Consume without head-of-line blocking during an outage. A handler's write may need another location, for
// example to claim a unique value. If that location is unreachable, the message is deferred, as are later ones with the same
// key, and the others are handled. Deferred messages are delivered again in their order, without counting an attempt.
func (c Consumer) ConsumeDeferring(ctx context.Context, h Handler[stream.LeasedMessage], maxBatch int, log *slog.Logger) error {
	for logged := ""; ; {
		r := deferralRound{session: session{Handler: h, consumer: c}}
		if err := r.run(ctx, maxBatch); !errors.Is(err, errRoundOver) || ctx.Err() != nil {
			return err
		}
		if cause := r.cause.Error(); cause != logged {
			logged = cause
			log.Warn("messages are deferred until another location is available; messages with other keys are still processed", "messages", len(r.deferred), "error", r.cause)
		}
	}
}

// deferralRound is one run of the receive-and-handle loop (Run). It keeps deferred messages leased and unacknowledged. Between
// minDeferral and maxDeferral after the first deferral it ends and releases them, so that they are delivered again.
type deferralRound struct {
	session
	deferred     []stream.Receipt // bounded by the subscription's limit on unacknowledged messages
	deferredKeys map[string]bool  // the keys of the deferred messages
	start        time.Duration    // monotonic time of the first deferral
	blockedTime  time.Duration    // time spent in transactions that needed the unreachable location
	cause        error            // the error that caused the first deferral
}

func (r *deferralRound) run(ctx context.Context, maxBatch int) error {
	err := Run(fabric.FailFast(ctx), r, maxBatch) // all transactions share one grace period for an unreachable location
	if len(r.deferred) == 0 {
		r.release()
		return err
	}
	receipts := r.deferred
	for i := range r.held { // the messages of the last pull
		receipts = append(receipts, r.held[i].Receipt)
	}
	// Return the messages for redelivery, then leave the subscription as a consumer (EndLease).
	for _, receipt := range receipts {
		receipt.Release()
	}
	for _, receipt := range receipts {
		receipt.EndLease()
	}
	return err
}

// Receive implements Steps. A round lasts longer when its failed transactions took long, so that they leave time for the other messages.
func (r *deferralRound) Receive(ctx context.Context, limit int) ([]stream.LeasedMessage, error) {
	if len(r.deferred) == 0 {
		return r.session.Receive(ctx, limit)
	}
	left := r.start + min(minDeferral+2*r.blockedTime, maxDeferral) - r.consumer.Clock.Monotonic()
	if left <= 0 {
		return nil, errRoundOver
	}
	ctx, cancel := deadline.After(ctx, r.consumer.Clock, left)
	defer cancel()
	messages, err := r.session.Receive(ctx, limit)
	if err != nil && ctx.Err() != nil {
		err = errRoundOver
	}
	return messages, err
}

// Handle implements Steps. Run splits a batch that fails with errDeferred until it has found the messages that must wait.
func (r *deferralRound) Handle(ctx context.Context, messages []stream.LeasedMessage) error {
	for i := range messages {
		if r.deferredKeys[string(messages[i].Key)] {
			return errDeferred
		}
	}
	start := r.consumer.Clock.Monotonic()
	err := r.session.Handle(ctx, messages)
	if err == nil {
		return nil
	}
	e := errcode.From(err)
	// These codes mean that a write has to wait for another location: the owner (home) of a document or unique value, one that holds
	// a share of a bounded counter, a deputy, a member of a region, or those between which a person's data is moving.
	switch e.Code {
	case errcode.HomeUnreachable, errcode.RightsUnreachable, errcode.DeputyUnreachable, errcode.SubjectMoving, errcode.RegionUnreachable:
	default:
		return err
	}
	if r.blockedTime += r.consumer.Clock.Monotonic() - start; r.cause == nil {
		r.cause = e
	}
	return errDeferred
}

// Failed implements Steps.
func (r *deferralRound) Failed(ctx context.Context, m stream.LeasedMessage, cause error) error {
	if !errors.Is(cause, errDeferred) {
		return r.Handler.Failed(ctx, m, cause)
	}
	if len(r.deferred) == 0 {
		r.start, r.deferredKeys = r.consumer.Clock.Monotonic(), map[string]bool{}
	}
	if r.deferred = append(r.deferred, m.Receipt); len(m.Key) > 0 {
		r.deferredKeys[string(m.Key)] = true
	}
	return nil
}
