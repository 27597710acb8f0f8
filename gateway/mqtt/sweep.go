package mqtt

import (
	"context"
	"encoding/json"

	"github.com/selvedge-db/selvedge/api"
)

// consume makes the client a consumer of its own subscription. When the stream has as many as it can have, those of sessions that have
// expired make room.
func (n *session) consume(ctx context.Context, r api.ConsumerRequest) (*api.StreamConsumer, error) {
	streams := api.StreamsOf(n.server.service)
	c, err := streams.Consume(ctx, &n.call, r)
	if err == nil || api.AsError(err).Code != api.TooManyOpen {
		return c, err
	}
	if swept, failed := n.sweep(ctx, r.Stream); failed != nil || !swept {
		return nil, err
	}
	return streams.Consume(ctx, &n.call, r)
}

// sweep removes the subscriptions of sessions that have expired while their clients were away, and tells whether there were any. A client
// that nobody saw leave, because the location was killed, counts as leaving now.
func (n *session) sweep(ctx context.Context, stream string) (swept bool, err error) {
	streams := api.StreamsOf(n.server.service)
	all, err := streams.Subscriptions(ctx, &n.call, stream)
	if err != nil {
		return false, err
	}
	now := n.server.clock.WallMs()
	for i := range all {
		one, k := &all[i], kept{}
		if !api.IsSessionSubscription(one.Name) || one.Consumers > 0 || json.Unmarshal([]byte(one.Filter), &k) != nil || k.Expires == 0 {
			continue
		}
		call := n.beside()
		call.OwnSubscription = one.Name // the server ends the session, whatever this client may do
		if k.Left == 0 {
			k.Left = now
			text, _ := json.Marshal(k)
			one.Filter = string(text)
			_, err = streams.Subscribe(ctx, call, stream, one.Name, "", one.SubscriptionSpec)
		} else if k.over(now) {
			_, err = streams.Unsubscribe(ctx, call, stream, one.Name)
			swept = swept || err == nil
		}
		if err != nil && api.AsError(err).Code != api.SubscriptionInUse { // else the client is back
			return swept, err
		}
	}
	return swept, nil
}

// over says whether the session has expired.
func (k *kept) over(now int64) bool {
	return k.Expires > 0 && k.Left > 0 && now-k.Left > int64(k.Expires)*1000
}
