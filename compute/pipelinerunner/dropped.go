package pipelinerunner

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/fabric"
)

// A pipeline (a streaming SQL program) can record progress outside the subscription of its input: in a local checkpoint, if each
// location runs it independently, and in a subscription to its outbox, the stream that queues its calls to sinks. This file deletes
// those two after the pipeline is dropped.
//
// It cannot do so at once. If an older release drops the pipeline while another location edits it, the definition returns. Without its recorded
// progress, the pipeline would start over and repeat its output. So the deletion waits until the drop is stable: all locations have
// it, and no concurrent edit can arrive any more.

// droppedCleanupTask returns the background task for removeDropped. It runs at the start, and again whenever its Version changes: when a
// snapshot from another location replaces the fabric's data (and so its Core), or a pipeline with an id appears or disappears.
// A pipeline without an id stores nothing outside the subscription of its input.
func (r *Runner) droppedCleanupTask(listed []Definition) compute.Task {
	version := struct {
		core *fabric.Core
		ids  string
	}{core: r.cfg.Fabric.Core()}
	for _, d := range listed {
		version.ids += d.id
	}
	return compute.Task{Name: "dropped pipelines", Version: version, Run: func(ctx context.Context, _ func()) error {
		err := r.removeDropped(ctx, listed)
		if err != nil && r.cfg.Fabric.WritesRefused() != nil {
			return compute.ErrRestart
		}
		return err
	}}
}

// removeDropped removes the local states and outbox subscriptions that no pipeline needs. It spares those of the listed
// pipelines, which may still be running even if they were just dropped.
func (r *Runner) removeDropped(ctx context.Context, listed []Definition) error {
	f := r.cfg.Fabric
	// A definition is stored before its state and its outbox subscription. Read them in the opposite order, so that new ones are
	// never mistaken for obsolete ones.
	subscriptions, subscriptionsErr := r.cfg.StoredSubscriptions(SubscriptionPrefix)
	keys, keysErr := localStateKeys(f)
	excludeNeeded := func() error {
		all, complete, err := listComplete(f)
		if !complete {
			return cmp.Or(err, compute.ErrRestart)
		}
		all = slices.Concat(all, listed)
		keys = slices.DeleteFunc(keys, func(key string) bool { return ownsState(all, key) })
		subscriptions = slices.DeleteFunc(subscriptions, func(s compute.SubscriptionID) bool { return !isObsoleteOutbox(s, all) })
		return nil
	}
	if err := cmp.Or(subscriptionsErr, keysErr, excludeNeeded()); err != nil || len(keys)+len(subscriptions) == 0 {
		return err
	}
	var err error
	// A dropped pipeline may have emitted provisional results for windows that will never close. Retract those now, but keep the state.
	// Runner.cleanUp usually does that, but it misses a drop that arrived while no runner was active.
	for _, key := range keys {
		err = errors.Join(err, cleanLocalState(ctx, f, key, false))
	}
	if err != nil {
		return err
	}
	if err := cmp.Or(r.cfg.AwaitStable(ctx), excludeNeeded()); err != nil {
		return err
	}
	for _, key := range keys {
		err = errors.Join(err, cleanLocalState(ctx, f, key, true))
	}
	for _, s := range subscriptions {
		if f.WritesRefused() != nil {
			return compute.ErrRestart
		}
		err = errors.Join(err, r.cfg.DB.Unsubscribe(ctx, s.Stream, s.Name))
	}
	return err
}

// isObsoleteOutbox reports whether a subscription is that of an outbox, and none of the pipelines needs it.
func isObsoleteOutbox(s compute.SubscriptionID, all []Definition) bool {
	name, isOutbox := strings.CutSuffix(s.Stream, OutboxSuffix)
	return isOutbox && strings.HasPrefix(s.Name, SubscriptionPrefix+name+":") && !slices.ContainsFunc(all, func(d Definition) bool { return d.needsOutbox(s.Name) })
}
