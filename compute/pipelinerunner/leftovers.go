package pipelinerunner

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// leftoverInterval is how often a location looks for leftovers.
const leftoverInterval = 10 * time.Minute

// How long an unused subscription of another location counts as part of a running deployment there.
const (
	RemovalGrace = maxDeploymentTime
	// ReplacementGrace applies to a deployment that subscribes again. It can be short, because a slower one continues on the new subscription.
	ReplacementGrace = 5 * time.Second
)

// Leftover returns a pipeline's input subscription of a stream if no definition uses it, and otherwise nil. A subscription and its
// definition are separate commits, so an interrupted deployment or drop can leave one, and users cannot remove it directly.
func Leftover(f *fabric.Fabric, name, streamName string, grace time.Duration) (*partition.Subscription, error) {
	s, err := partition.Lookup(stream.NewLog(f, streamName, ""), SubscriptionPrefix+name)
	if errors.Is(err, delivery.ErrGone) {
		return nil, nil
	}
	if err != nil || s == nil || s.Spec.Pipeline != name { // a user may have chosen the same name
		return nil, err
	}
	if MayBeDeployingElsewhere(f, s.StoredAt(), grace) && !hasState(f, s) {
		return nil, nil
	}
	core := f.Core()
	d, err := Find(f, name)
	if err != nil || !f.Here() || f.Core() != core { // a fabric is empty during a state transfer
		return nil, err
	}
	if d != nil {
		if plan, err := Compile(d.Text); err != nil || f.Schema().SameStream(d.SubscribedName(f, plan), streamName) {
			return nil, nil
		}
	}
	return s, nil
}

// hasState reports whether a pipeline has run on a subscription, which proves that its definition has arrived.
func hasState(f *fabric.Fabric, s *partition.Subscription) bool {
	v := f.View()
	defer closeView(v)
	return slices.ContainsFunc(s.Partitions(), func(part partition.Partition) bool {
		record, err := s.Record(v, part)
		return err == nil && len(record.State) > 0
	})
}

// KeepsAbandoned reports whether a deployment that replaces all inputs leaves the old subscription to the runner, which removes it once
// no concurrent deployment can need it.
func KeepsAbandoned(f *fabric.Fabric) bool {
	return !isSoleWriter(f)
}

// abandonTasks returns the task that removes the subscription of a pipeline after a deployment has abandoned it.
func (r *Runner) abandonTasks(d Definition) []compute.Task {
	plan, err := r.Plan(&d)
	if err != nil {
		return nil
	}
	f, name := r.cfg.Fabric, SubscriptionPrefix+d.Name
	subscribed := func() string { return d.SubscribedName(f, plan) }
	currentID := func() string {
		if s, err := partition.Lookup(stream.NewLog(f, subscribed(), ""), name); err == nil && s != nil && s.Spec.Pipeline == d.Name {
			return s.ID
		}
		return "" // sweepLeftovers makes up for an error
	}
	id := currentID()
	if id == "" {
		return nil
	}
	cleanup := r.cfg.CleanupWhenStable(func(ctx context.Context, _ clock.Vector) error {
		next, err := Find(f, d.Name)
		if next == nil || !KeepsAbandoned(f) {
			return err
		}
		if plan, err := r.Plan(next); err != nil || f.Schema().SameStream(next.SubscribedName(f, plan), subscribed()) || currentID() != id {
			return nil
		}
		return r.cfg.DB.Unsubscribe(ctx, subscribed(), name)
	})
	return []compute.Task{{Name: d.Name + "/subscription", Version: id, Run: func(context.Context, func()) error { return nil }, Cleanup: cleanup}}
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
	s, err := Leftover(f, name, id.Stream, RemovalGrace)
	if s == nil || r.cfg.Clock.WallMs() < s.StoredAt().Time.Millis()+RemovalGrace.Milliseconds() { // this location may be deploying
		return err
	}
	if err := r.cfg.AwaitStable(ctx); err != nil {
		return err
	}
	if again, err := Leftover(f, name, id.Stream, RemovalGrace); again == nil || again.ID != s.ID || f.WritesRefused() != nil {
		return err
	}
	return r.cfg.DB.Unsubscribe(ctx, id.Stream, id.Name)
}
