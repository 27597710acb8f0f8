package api

import (
	"context"

	"github.com/selvedge-db/selvedge/stream"
)

// SeekRequest moves a subscription to a position in its stream.
type SeekRequest struct {
	Stream, Subscription string
	After                string // as for Read
	DryRun               bool   // changes nothing
}

// Seek moves a subscription back, to deliver messages again, or forward, to skip them, and describes the result. Its consumers are disconnected, and can
// join again.
func (s Streams) Seek(ctx context.Context, c *Call, r SeekRequest) (SubscriptionInfo, error) {
	if r.After == "" {
		return SubscriptionInfo{}, Fail(BadParameter, "after is missing: want earliest, latest, a time as in 2026-01-31T12:00:00Z, or the id of a message")
	}
	if span, err := s.spanAllSets(ctx, c, r.Stream); err != nil {
		return SubscriptionInfo{}, err
	} else if span != nil {
		return span.move(ctx, verbSeek, r)
	}
	info, err := s.Subscription(ctx, c, r.Stream, r.Subscription)
	if err != nil {
		return info, err
	}
	if err := c.checkPosition(r.After); err != nil {
		return info, err
	}
	ref, err := s.locate(c, r.Stream, r.Subscription)
	if err != nil {
		return info, err
	}
	if r.DryRun {
		info.Backlog, err = backlogAfter(ctx, c, ref.Log, r.After)
		return info, err
	}
	if err := authorizeManage(c, ref.Cursor, &info.SubscriptionSpec); err != nil { // before its consumers are disconnected
		return SubscriptionInfo{}, err
	}
	if ref, err = s.resolve(c, r.Stream, r.Subscription, authorizeManage); err != nil { // also finds out whether the subscription is global
		return info, err
	}
	isSession, err := s.service.Sessions.manage(ctx, c, ref, func(m MQTTSessions) error { // runs only if the name is that of an MQTT session
		m.Disconnect(ctx, c, r.Subscription)
		return m.Move(ctx, c, r.Stream, r.Subscription, r.After)
	})
	switch {
	case isSession || err != nil:
	case ref.global != nil: // a subscription that all locations share
		err = s.moveGlobal(ctx, c, ref, r.After)
	default:
		err = ref.coordinator.Subscriptions().Replace(ctx, ref.Key(), func() error {
			if err := loadToManage(c, ref.Cursor); err != nil {
				return err
			}
			return s.storeLocal(ctx, c, ref.Cursor, r.After, ref.Spec)
		})
	}
	if err != nil {
		return info, stream.Translate(err)
	}
	return s.Subscription(ctx, c, r.Stream, r.Subscription)
}

// backlogAfter returns the backlog of a subscription that begins at a position.
func backlogAfter(ctx context.Context, c *Call, l stream.Log, position string) (int64, error) {
	v, coll, err := l.Open()
	if err != nil {
		return 0, stream.Translate(err)
	}
	defer shut(v)
	part := c.visibleMessages(v, coll)
	if position, err = part.Resolve(ctx, position); err != nil {
		return 0, AsError(err)
	}
	after, err := stream.Seek(v, coll, position)
	if err != nil {
		return 0, err
	}
	n, err := part.CountAfter(ctx, after)
	return n, orNil(err)
}
