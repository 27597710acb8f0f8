package compute

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/internal/env"
)

// sweepMargin allows for clock skew, and for the time that a supervisor takes to react to a change.
const sweepMargin = 10 * time.Second

// SweepRegion garbage-collects the subscriptions of a region that no function or pipeline needs. A region is a child fabric
// that replicates separately from its parent, which stores the definitions. A subscription is removed only if listObsolete
// returns it both before and after a wait. The wait lasts until this location has all earlier definitions, because a
// subscription can replicate before its definition. It also lasts until all locations know that the definition was dropped.
// Otherwise one of them would declare the subscription again and repeat its messages.
func (e Env) SweepRegion(ctx context.Context, listObsolete func() ([]SubscriptionID, error), remove func(context.Context, SubscriptionID) error) error {
	candidates, err := listObsolete()
	if err != nil || len(candidates) == 0 {
		return err
	}
	if err := e.awaitDefinitions(ctx); err != nil {
		return err
	}
	confirmed, err := listObsolete()
	if err != nil {
		return err
	}
	for _, id := range confirmed {
		if slices.Contains(candidates, id) {
			err = errors.Join(err, remove(ctx, id))
		}
	}
	return err
}

// awaitDefinitions waits until every write to the parent fabric that precedes the call has reached all locations, and then for sweepMargin.
func (e Env) awaitDefinitions(ctx context.Context) error {
	until := e.Clock.WallMs() + sweepMargin.Milliseconds()
	var target clock.Vector
	for stable := false; !stable; {
		parent, err := scope.DefiningFabric(e.Fabric)
		if err != nil {
			return err
		}
		if target == nil && parent.Watermark().Millis() >= until { // all earlier writes have arrived here
			target = parent.Seen() // the version vector of the writes applied here
		}
		stable = target != nil && parent.Core().Stable().Dominates(target) // every location has applied them
		if err := env.Sleep(ctx, e.Clock, sweepMargin); err != nil {
			return err
		}
	}
	return nil
}
