package api

import (
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/compute/worker"
	"github.com/selvedge-db/selvedge/fabric"
)

// round is a trigger that puts off the messages which need an unreachable location, and later ones with the same key, and handles the others.
// It keeps them until it ends. The subscription then delivers them again in their order, without counting an attempt. It is for package worker.
type round struct {
	*trigger
	deferred []StreamMessage // without their content; the window of the subscription bounds them
	keys     map[string]bool // of those
	first    time.Duration   // monotonic time at which the first was put off
	wasted   time.Duration   // by steps that needed the location
	cause    error           // why the first was put off
}

// longestRound bounds how long messages are put off before they are tried again.
const longestRound = time.Minute

var (
	errDeferred  = errors.New("the message waits for another location")
	errRoundOver = errors.New("the messages that wait are tried again")
)

// run handles messages until it fails, or it is time to try the deferred ones again. It gives all messages back.
func (r *round) run(ctx context.Context, most int) error {
	err := worker.Run(fabric.FailFast(ctx), r, most) // the steps share one grace for an unreachable location
	held := append(r.deferred, r.held...)
	r.held = held
	if r.release(); len(r.deferred) == 0 {
		return err
	}
	for i := range held { // without consumers the subscription is loaded again, which frees its window of the messages that are done
		if k := r.service.streams.Consumer(held[i].holder.subscription, held[i].holder.consumer); k != nil {
			k.Leave(false)
		}
	}
	return err
}

// Receive is for package worker. A round lasts longer when its failed steps took long, so that they leave time for the other messages.
func (r *round) Receive(ctx context.Context, most int) ([]StreamMessage, error) {
	if len(r.deferred) == 0 {
		return r.trigger.Receive(ctx, most)
	}
	left := r.first + min(triggerRest+2*r.wasted, longestRound) - r.service.Monotonic()
	if left <= 0 {
		return nil, errRoundOver
	}
	rest, cancel := context.WithTimeout(ctx, left)
	defer cancel()
	messages, err := r.trigger.Receive(rest, most)
	if err != nil && rest.Err() != nil {
		err = errRoundOver
	}
	return messages, err
}

// Handle is for package worker, which divides a step that fails with errDeferred until it has the message that waits.
func (r *round) Handle(ctx context.Context, messages []StreamMessage) error {
	for i := range messages {
		if r.keys[messages[i].Key] {
			return errDeferred
		}
	}
	began := r.service.Monotonic()
	err := r.trigger.Handle(ctx, messages)
	if err == nil || AsError(err).Code != HomeUnreachable && AsError(err).Code != RightsUnreachable {
		return err
	}
	if r.wasted += r.service.Monotonic() - began; r.cause == nil {
		r.cause = AsError(err)
	}
	return errDeferred
}

// Failed is for package worker.
func (r *round) Failed(ctx context.Context, m StreamMessage, why error) error {
	if !errors.Is(why, errDeferred) {
		return r.trigger.Failed(ctx, m, why)
	}
	if len(r.deferred) == 0 {
		r.first, r.keys = r.service.Monotonic(), map[string]bool{}
	}
	if r.deferred = append(r.deferred, StreamMessage{at: m.at, holder: m.holder}); m.Key != "" {
		r.keys[m.Key] = true
	}
	return nil
}
