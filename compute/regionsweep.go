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

// SweepRegion garbage-collects the subscriptions of a region that no function or pipeline needs: those that obsolete lists both
// before and after a wait. It waits until this location has all earlier definitions, because a subscription can replicate
// before its definition. It also waits until all locations know that the definition was dropped. Otherwise one of them would
// declare the subscription again and repeat its messages.
func (e Env) SweepRegion(ctx context.Context, obsolete func() ([]SubscriptionID, error), remove func(context.Context, SubscriptionID) error) error {
	candidates, err := obsolete()
	if err != nil || len(candidates) == 0 {
		return err
	}
	if err := e.awaitDefinitions(ctx); err != nil {
		return err
	}
	confirmed, err := obsolete()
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
	var seen clock.Vector
	for stable := false; !stable; {
		parent, err := scope.DefiningFabric(e.Fabric)
		if err != nil {
			return err
		}
		if seen == nil && parent.Watermark().Millis() >= until {
			seen = parent.Seen()
		}
		stable = seen != nil && parent.Core().Stable().Dominates(seen)
		if err := env.Sleep(ctx, e.Clock, sweepMargin); err != nil {
			return err
		}
	}
	return nil
}
