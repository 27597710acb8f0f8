package api

import (
	"context"
)

// SeekRequest moves a subscription to a place in its stream.
type SeekRequest struct {
	Stream, Subscription string
	After                string // as for Read
	DryRun               bool   // changes nothing
}

// Seek moves a subscription to a place, back to deliver messages again or forward to skip them, and describes it as it is then. Its
// consumers end, and can join again.
func (s Streams) Seek(ctx context.Context, c *Call, r SeekRequest) (SubscriptionInfo, error) {
	if r.After == "" {
		return SubscriptionInfo{}, Fail(BadParameter, "after is missing: want earliest, latest, a time as in 2026-01-31T12:00:00Z, or the id of a message")
	}
	info, err := s.Subscription(ctx, c, r.Stream, r.Subscription)
	if err != nil {
		return info, err
	}
	at, key, err := subscriptionOf(c, r.Stream, r.Subscription)
	if err != nil {
		return info, err
	}
	if r.DryRun {
		info.Backlog, err = backlogAfter(at, r.After)
		return info, err
	}
	if err := mayManage(c, at, &info.SubscriptionSpec); err != nil { // before its consumers are disconnected
		return SubscriptionInfo{}, err
	}
	if g, err := sharedOf(c, r.Stream, r.Subscription, mayManage); err != nil || g != nil {
		if err == nil {
			err = globalVerbs{s}.moveGlobal(ctx, c, g, r.After)
		}
		if err != nil {
			return info, streamError(err)
		}
		return s.Subscription(ctx, c, r.Stream, r.Subscription)
	}
	err = s.service.streams.Replace(ctx, key, func() error {
		if err := at.loadToManage(c); err != nil {
			return err
		}
		return s.declare(ctx, c, at, r.After, at.record.SubscriptionSpec)
	})
	if err != nil {
		return info, streamError(err)
	}
	return s.Subscription(ctx, c, r.Stream, r.Subscription)
}

// backlogAfter is how many messages a subscription has not handled that begins at a place.
func backlogAfter(at *storedStream, place string) (int64, error) {
	v, in, err := at.open()
	if err != nil {
		return 0, streamError(err)
	}
	defer shut(v)
	after, err := placeOf(v, in, place)
	if err != nil {
		return 0, err
	}
	n, err := countAfter(v, in, after)
	return n, orNil(err)
}
