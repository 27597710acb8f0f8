package api

import (
	"context"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/access/policy"
)

// MQTTSessions shows persistent MQTT sessions as subscriptions of the streams that they read. Package api checks the rights before it calls a method.
type MQTTSessions interface {
	// List describes up to limit sessions. If the argument only is set, it selects the session of that name.
	List(ctx context.Context, c *Call, streamName, only string, limit int) ([]SubscriptionInfo, error)
	Count(c *Call, streamName string) (int, error)
	Remove(ctx context.Context, c *Call, streamName, name string) error
	Move(ctx context.Context, c *Call, streamName, name, to string) error
	Disconnect(ctx context.Context, c *Call, name string)
	// EraseFilters ends the subscriptions with matching filters, which it passes without $share and the group.
	EraseFilters(ctx context.Context, c *Call, isErased func(filter string) bool) error
}

// SessionDirectory exposes the MQTT gateway's sessions to the subscription API. It is empty until the gateway has registered.
type SessionDirectory struct {
	gateway atomic.Pointer[MQTTSessions]
	listed  int // the maximum number of sessions in a listing
}

// listedSessions caps a listing at a stream's subscription limit plus the two 10% reserves that admitSubscription allows beyond it.
func listedSessions(subscriptions int) int { return subscriptions + 2*((subscriptions+9)/10) }

// Register adds the sessions of the gateway.
func (d *SessionDirectory) Register(sessions MQTTSessions) { d.gateway.Store(&sessions) }

// CountUnlisted counts the sessions of a stream that Streams.Subscriptions leaves out.
func (d *SessionDirectory) CountUnlisted(c *Call, streamName string) (int, error) {
	if c.Omitted != nil { // the listing has come from regions
		return 0, nil
	}
	v, _, err := openMessages(c, streamName, policy.Read)
	if err != nil {
		return 0, err
	}
	shut(v) // the snapshot was opened only to check access to the stream
	sessions := d.gateway.Load()
	if sessions == nil || c.RestrictsReading(streamName) {
		return 0, nil
	}
	count, err := (*sessions).Count(c, streamName)
	return max(count-d.listed, 0), err
}

// manage runs a change if a reference names an MQTT session that the caller may manage. It reports whether there is such a session.
func (d *SessionDirectory) manage(ctx context.Context, c *Call, ref *subscriptionRef, change func(MQTTSessions) error) (found bool, err error) {
	sessions := d.gateway.Load()
	if sessions == nil || !IsSessionSubscription(ref.Subscription) {
		return false, nil
	}
	list, err := (*sessions).List(ctx, c, ref.Name, ref.Subscription, 1)
	if err != nil || len(list) == 0 {
		return false, err
	}
	if err := authorizeManage(c, ref.Cursor, &list[0].SubscriptionSpec); err != nil {
		return true, err
	}
	return true, change(*sessions)
}

// removeFilters removes the filters of a placed stream from a session, which would otherwise restore its parts that were just removed.
func (d *SessionDirectory) removeFilters(ctx context.Context, c *Call, streamName, name string) error {
	sessions := d.gateway.Load()
	if sessions == nil {
		return nil
	}
	if err := (*sessions).Remove(ctx, c, streamName, name); !hasCode(err, SubscriptionNotFound) {
		return err
	}
	return nil
}
