package command

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
	verbs "github.com/selvedge-db/selvedge/api/redis"
	"github.com/selvedge-db/selvedge/internal/feature"
)

// RedisSubscribe changes the subscriptions of a subscriber. Its result is the subscriber's id, which RedisConnect releases.
type RedisSubscribe verbs.SubscriptionChange

// Name implements Command.
func (RedisSubscribe) Name() string { return "redis-subscribe" }

// Address implements Command.
func (r RedisSubscribe) Address() Address {
	a := redisAddress("readRedis", verbs.ChannelCollection())
	if len(r.Subscriptions) > 0 && r.Subscriptions[0].IsSharded { // one command has one kind
		a.Level = feature.Repairs
	}
	return a
}

// Run implements Command.
func (r RedisSubscribe) Run(_ context.Context, s *api.Service, c *api.Call) (string, error) {
	return verbs.ChangeSubscriptions(s, c, verbs.SubscriptionChange(r))
}

// Code implements Command.
func (r RedisSubscribe) Code(c *Coder) RedisSubscribe {
	c.String(&r.Subscriber)
	c.Bools(&r.Remove)
	Slice(c, &r.Subscriptions, codeRedisSubscription)
	return r
}

// CodeResult implements Command.
func (RedisSubscribe) CodeResult(c *Coder, id *string) { c.String(id) }

func codeRedisSubscription(c *Coder, s *verbs.Subscription) {
	c.String(&s.Name)
	c.Bools(&s.IsPattern, &s.IsSharded)
}

// RedisReceive waits for at most a second. Its result has the messages that have arrived for a subscriber.
type RedisReceive struct {
	Subscriber string
}

// Name implements Command.
func (RedisReceive) Name() string { return "redis-receive" }

// Address implements Command.
func (RedisReceive) Address() Address { return redisAddress("awaitRedis", verbs.ChannelCollection()) }

// Run implements Command.
func (r RedisReceive) Run(ctx context.Context, s *api.Service, c *api.Call) ([]verbs.Delivery, error) {
	return verbs.Receive(ctx, s, c, r.Subscriber)
}

// Code implements Command.
func (r RedisReceive) Code(c *Coder) RedisReceive {
	c.String(&r.Subscriber)
	return r
}

// CodeResult implements Command.
func (RedisReceive) CodeResult(c *Coder, messages *[]verbs.Delivery) {
	Slice(c, messages, func(c *Coder, d *verbs.Delivery) {
		codeRedisSubscription(c, &d.Subscription)
		c.Strings(&d.Channel, &d.Message)
	})
}
