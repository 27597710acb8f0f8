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

// FaultOwner describes a function to package faults, which lists and retries its dead letters. A retried event goes through the
// trigger that first delivered it.
func FaultOwner(env compute.Env, fn *function.Function) faults.Owner {
	triggers := slices.DeleteFunc(triggersOf(env, fn), func(t *trigger) bool { return t.kind == kindRequests })
	find := func(name string) int {
		return slices.IndexFunc(triggers, func(t *trigger) bool { return t.consumer.Stream == name })
	}
	return faults.Owner{Kind: faults.Function, Name: fn.Name, Faults: fn.Name + FaultsSuffix, Outbox: fn.Name + RequestsSuffix, Since: fn.Created, Function: fn,
		Consumes: func(name string) bool { return find(name) >= 0 },
		CallAction: func(ctx context.Context, name string, m *stream.LeasedMessage) error {
			return handler{trigger: triggers[find(name)]}.callAction(ctx, fn, m, nil)
		},
		Call: func(ctx context.Context, tx compute.Tx, name string, m *stream.LeasedMessage) error {
			return handler{trigger: triggers[find(name)]}.call(ctx, tx, fn, m, nil)
		}}
}

// Deliveries returns the latest attempts of this location to send the requests of a function, the newest first.
func Deliveries(env compute.Env, fn *function.Function) []requests.Delivery {
	return env.Deliveries.List(Subscription(fn.Name, fn.Created))
}
