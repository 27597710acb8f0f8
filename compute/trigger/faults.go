package trigger

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/faults"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/stream"
)

// FaultOwner lets package faults list and retry the dead letters ("faults") of a user's function: stream messages that it failed to
// handle, and outgoing HTTP requests that failed. A retried message goes through the trigger (the stream consumer) that first
// delivered it. Call runs the function in the given transaction; CallAction is for a function that runs its own transactions.
func FaultOwner(env compute.Env, fn *function.Function) faults.Owner {
	// A trigger of kindRequests only sends the HTTP requests queued in the function's outbox stream.
	triggers := slices.DeleteFunc(triggersOf(env, fn), func(t *trigger) bool { return t.kind == kindRequests })
	find := func(streamName string) int {
		return slices.IndexFunc(triggers, func(t *trigger) bool {
			return t.stream == streamName || env.Fabric.Schema().SameStream(t.consumer.Stream, streamName)
		})
	}
	return faults.Owner{Kind: faults.Function, Name: fn.Name, FaultStream: fn.Name + FaultsSuffix, OutboxStream: fn.Name + RequestsSuffix, Since: fn.Created, Function: fn,
		Consumes: func(streamName string) bool { return find(streamName) >= 0 },
		CallAction: func(ctx context.Context, streamName string, m *stream.LeasedMessage) error {
			return handler{trigger: triggers[find(streamName)]}.callAction(ctx, fn, m, nil)
		},
		Call: func(ctx context.Context, tx compute.Tx, streamName string, m *stream.LeasedMessage) error {
			return handler{trigger: triggers[find(streamName)]}.call(ctx, tx, fn, m, nil)
		}}
}

// Deliveries returns the latest attempts of this location to send the outgoing HTTP requests of a function, the newest first.
func Deliveries(env compute.Env, fn *function.Function) []requests.Delivery {
	return env.Deliveries.List(Subscription(fn.Name, fn.QueueTag()))
}
