package trigger

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream"
)

// Rows that only certain locations may hold, such as those of EU customers, are stored in a region. A region is a fabric.Fabric of its own,
// replicated separately from the fabric that users see, its parent. Functions are deployed to the parent but also run in regions, so a region
// needs its own supporting collections and streams, and its own subscriptions to the streams that trigger functions.

// inRegion reports whether the runner triggers functions in a region, and not in the parent.
func (r *runner) inRegion() bool { return r.env.Fabric.Scope.Region != "" }

// removeObsoleteInRegion removes the region's subscriptions that no function needs.
func (r *runner) removeObsoleteInRegion(ctx context.Context, _ func()) error {
	obsolete := func() ([]compute.SubscriptionID, error) {
		stored, storedErr := r.env.StoredSubscriptions(SubscriptionPrefix)
		_, needed, err := storedTriggers(r.env)
		return slices.DeleteFunc(stored, func(id compute.SubscriptionID) bool { return needed[id] }), errors.Join(storedErr, err)
	}
	// A subscription can replicate before its function, so SweepRegion waits for other locations and checks again before it removes one.
	return r.env.SweepRegion(ctx, obsolete, func(ctx context.Context, id compute.SubscriptionID) error { return r.removeUnlessNeeded(ctx, nil, id) })
}

// Provision creates a region's own versions of the collections and streams that deploying a function has created in the parent fabric.
func Provision(ctx context.Context, clock env.Clock, f *fabric.Fabric, fn *function.Function) error {
	if f.Scope.Region == "" {
		return nil
	}
	parent, err := scope.DefiningFabric(f)
	if err != nil {
		return err
	}
	// The request and timer subscriptions begin at fn.Created. If this clock is behind, they would miss messages published now.
	if early := fn.Created - clock.WallMs(); early > 0 {
		if err := env.Sleep(ctx, clock, time.Duration(early)*time.Millisecond); err != nil {
			return err
		}
	}
	// Replies keeps the results of calls that may be retried. Exports is the region's outbox of rows to be written to the parent.
	collections, streams := []string{function.Replies, reserved.Exports}, []string(nil)
	if len(fn.Hosts) > 0 { // the function may send HTTP requests, which are queued in a stream
		streams = append(streams, fn.Name+RequestsSuffix)
	}
	_, usesTimers := parent.Collection(function.Timers)
	if _, hasStream := parent.Collection(fn.Name + TimersSuffix); usesTimers && hasStream {
		collections, streams = append(collections, function.Timers, function.Schedules), append(streams, fn.Name+TimersSuffix)
	}
	for _, name := range collections {
		err = errors.Join(err, reserved.Ensure(ctx, f, name))
	}
	for _, name := range streams {
		// AddSources records that readers of the stream need permission to read the function's code and all data of the fabric.
		err = errors.Join(err, stream.Ensure(ctx, f, name, false), stream.AddSources(ctx, f, name, Sources(fn.Name)...))
	}
	return err
}

// CheckStreams refuses a function if a "placed" collection, one whose rows are stored in regions, has the name of one of its streams.
func CheckStreams(f *fabric.Fabric, name string) error {
	for _, suffix := range []string{FaultsSuffix, RequestsSuffix, ScheduleSuffix, TimersSuffix} {
		if scope.Placement(f, name+suffix) != nil {
			return errcode.Fail(errcode.BadParameter, "the function needs the stream %s, and a placed collection has this name: choose another name for the function", errcode.Quote(name+suffix))
		}
	}
	return nil
}
