package pipelinerunner

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// leftoverInterval is how often a location looks for leftovers.
const leftoverInterval = 10 * time.Minute

// Leftover returns a pipeline's input subscription of a stream if no definition uses it, and otherwise nil. A subscription and its
// definition are separate commits, so an interrupted deployment or drop can leave one, and users cannot remove it directly.
func Leftover(f *fabric.Fabric, name, streamName string) (*partition.Subscription, error) {
	s, err := partition.Lookup(stream.NewLog(f, streamName, ""), SubscriptionPrefix+name)
	if errors.Is(err, delivery.ErrGone) {
		return nil, nil
	}
	if err != nil || s == nil || s.Spec.Pipeline != name || MayBeDeployingElsewhere(f, s.StoredAt()) { // a user may have chosen the same name
		return nil, err
	}
	core := f.Core()
	d, err := Find(f, name)
	if err != nil || !f.Here() || f.Core() != core { // a fabric is empty during a state transfer
		return nil, err
	}
	if d != nil {
		if plan, err := Compile(d.Text); err != nil || d.SubscribedStream(plan) == streamName {
			return nil, nil
		}
	}
	return s, nil
}

// sweepLeftovers removes leftovers until the context ends.
func (r *Runner) sweepLeftovers(ctx context.Context, _ func()) error {
	for env.Sleep(ctx, r.cfg.Clock, leftoverInterval) == nil {
		stored, err := r.cfg.StoredSubscriptions(SubscriptionPrefix)
		for _, id := range stored {
			err = errors.Join(err, r.removeIfLeftover(ctx, id))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *Runner) removeIfLeftover(ctx context.Context, id compute.SubscriptionID) error {
	f, name := r.cfg.Fabric, strings.TrimPrefix(id.Name, SubscriptionPrefix)
	s, err := Leftover(f, name, id.Stream)
	if s == nil || r.cfg.Clock.WallMs() < s.StoredAt().Time.Millis()+maxDeploymentTime.Milliseconds() { // this location may be deploying
		return err
	}
	if err := r.cfg.AwaitStable(ctx); err != nil {
		return err
	}
	if again, err := Leftover(f, name, id.Stream); again == nil || again.ID != s.ID || f.WritesRefused() != nil {
		return err
	}
	return r.cfg.DB.Unsubscribe(ctx, id.Stream, id.Name)
}
