package apply

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regionfeed"
)

// regionListTimeout keeps the status of an application available while a region is cut off.
const regionListTimeout = 3 * time.Second

// inRegions runs an operation on the subscriptions of a stream. Those of a placed stream are in its regions, which a dry run lacks.
func (t *target) inRegions(operation func() error) error {
	t.call.SpansRegions = !t.isDryRun
	defer func() { t.call.SpansRegions = false }()
	return operation()
}

// subscriptions lists the subscriptions of a stream, as far as its regions answer this location.
func (t *target) subscriptions(ctx context.Context, stream string) (list []api.SubscriptionInfo, err error) {
	if t.service.Scopes.Placed(t.call, stream) == nil {
		return t.streams().Subscriptions(ctx, t.call, stream)
	}
	if t.isDryRun {
		for key, spec := range t.simulated {
			if key[0] == stream {
				list = append(list, api.SubscriptionInfo{Name: key[1], SubscriptionSpec: spec})
			}
		}
		return list, nil
	}
	ctx, cancel := context.WithTimeout(ctx, regionListTimeout)
	defer cancel()
	err = t.inRegions(func() error {
		list, err = t.streams().Subscriptions(ctx, t.call, stream)
		return err
	})
	if err != nil && (regionfeed.Interrupted(err) || api.AsError(err).Code == api.OutsideRegion) {
		err = nil
	}
	return list, err
}

// simulates reports whether a dry run must keep the subscriptions of a stream in t.simulated.
func (t *target) simulates(stream string) bool {
	return t.isDryRun && t.service.Scopes.Placed(t.call, stream) != nil
}

func (t *target) subscribe(ctx context.Context, stream, name, after string, spec api.SubscriptionSpec) error {
	if !t.simulates(stream) {
		return t.inRegions(func() error { return errorOf(t.streams().Subscribe(ctx, t.call, stream, name, after, spec)) })
	}
	if _, exists := t.call.Fabric.Collection(spec.DeadLetter); exists {
		return api.Fail(api.WrongScope, "dead letters must stay in the shard or region of their message: leave out deadLetter")
	}
	if t.simulated == nil {
		t.simulated = map[[2]string]api.SubscriptionSpec{}
	}
	spec.Normalize()
	t.simulated[[2]string{stream, name}] = spec
	return spec.Validate(name)
}

func (t *target) unsubscribe(ctx context.Context, stream, name string) error {
	if t.simulates(stream) {
		delete(t.simulated, [2]string{stream, name})
		return nil
	}
	return t.inRegions(func() error { return errorOf(t.streams().Unsubscribe(ctx, t.call, stream, name)) })
}
