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

// Functions and pipelines read streams through durable subscriptions. Messages that only some locations may store, say those in the EU,
// are in a region: a separate fabric at those locations, which also holds their subscriptions. The definitions of the functions and
// pipelines are in the application's main fabric, the parent. No transaction spans both, so dropping a definition leaves its
// subscriptions in the region behind.

// sweepMargin allows for clock skew, and for the time that a location takes to start or stop a job whose definition has changed.
const sweepMargin = 10 * time.Second

// SweepRegion removes the subscriptions of the region e.Fabric that listObsolete returns both before and after a wait. The wait prevents
// two races. A new subscription can replicate here before its definition, and so look obsolete. And a location that has not yet learned
// that a definition was dropped would create the subscription again, and repeat its messages.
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
		alone := parent.IdleAlone() && e.Clock.WallMs() >= until              // the watermark stands still then, but no write can be missing
		if target == nil && (alone || parent.Watermark().Millis() >= until) { // all earlier writes have arrived here
			target = parent.Seen() // the version vector of the writes applied here
		}
		stable = target != nil && parent.Core().Stable().Dominates(target) // every location has applied them
		if err := env.Sleep(ctx, e.Clock, sweepMargin); err != nil {
			return err
		}
	}
	return nil
}
