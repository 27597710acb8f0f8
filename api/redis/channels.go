package redis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/presence"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/redis"
)

// Channels belong to a fabric, and have the rights of its database 0. A subscriber is a lease, which its connection polls like a waiter.

const (
	// subscriberTTL is how long the subscriber of a connection whose machine has failed still counts as a receiver.
	subscriberTTL     = 15 * time.Second
	maxPublishedBytes = 16 << 20 // by one transaction
)

// The types in which a gateway subscribes and receives.
type (
	Subscription = presence.Subscription
	Delivery     = presence.Delivery
)

// ChannelCollection returns the collection whose rights apply to channels.
func ChannelCollection() string { return redis.Database(0) }

func openChannels(s *api.Service, c *api.Call, write bool) (*presence.Rooms, error) {
	if err := authorizeOn(c, ChannelCollection(), write); err != nil {
		return nil, api.AsError(err)
	}
	if !c.Rights.Collection(ChannelCollection()).SeesAll() { // the request may have been admitted for another database
		return nil, api.AsError(policy.Missing(policy.Read, ChannelCollection()))
	}
	return s.PresenceOf(c)
}

// outbox holds what an attempt of a transaction has published, until it has committed.
type outbox struct {
	channels *presence.Rooms
	messages []Delivery
	bytes    int
}

// usesOnlyChannels reports whether the batch can run without its database, which it then must not create.
func (x *execution) usesOnlyChannels() bool {
	return !slices.ContainsFunc(x.Commands, func(args []string) bool {
		cmd, _ := redis.Check(args)
		return cmd == nil || cmd.Handler != redis.PubSub
	})
}

// runOnChannels runs PUBLISH, SPUBLISH or PUBSUB.
func (x *execution) runOnChannels(cmd *redis.Command, args []string) redis.Reply {
	channels, err := openChannels(x.service, x.call, cmd.Write)
	if x.keyspace.fail(err); err != nil {
		return redis.Reply{}
	}
	if cmd.Name == "pubsub" {
		return x.describeChannels(channels, args[1], args[2:])
	}
	o, channel, message := &x.outbox, args[1], args[2]
	if len(channel) > presence.MaxChannelBytes || len(message) > presence.MaxMessageBytes {
		return redis.Error(fmt.Sprintf("ERR a channel may have %d bytes, and a message %d", presence.MaxChannelBytes, presence.MaxMessageBytes))
	}
	if o.bytes += len(channel) + len(message) + itemBytes; o.bytes > maxPublishedBytes {
		x.keyspace.fail(api.Fail(api.ResourceLimit, "a transaction may publish at most %d bytes", maxPublishedBytes))
	}
	to := Subscription{Name: channel, IsSharded: cmd.Name == "spublish"}
	o.channels, o.messages = channels, append(o.messages, Delivery{Subscription: to, Message: message})
	return redis.Integer(int64(channels.Receivers(to)))
}

// sendOutbox publishes the messages of the last attempt. They stay at this location if the keys of database 0 do.
func (x *execution) sendOutbox() {
	if len(x.outbox.messages) == 0 {
		return
	}
	local := x.hasLocalChannels()
	for _, m := range x.outbox.messages {
		publish := x.outbox.channels.Publish
		if m.IsSharded {
			publish = x.outbox.channels.PublishSharded
		}
		publish(strings.Clone(m.Name), strings.Clone(m.Message), local) // the texts may be parts of a larger buffer, which a mailbox would keep
	}
}

func (x *execution) hasLocalChannels() bool {
	coll, exists := x.call.Fabric.Collection(ChannelCollection())
	return exists && coll.Local
}

func (x *execution) describeChannels(channels *presence.Rooms, subcommand string, args []string) redis.Reply {
	var items []redis.Reply
	switch name, sharded := strings.CutPrefix(strings.ToLower(subcommand), "shard"); {
	case name == "numpat" && !sharded && len(args) == 0:
		return redis.Integer(int64(channels.CountPatterns()))
	case name == "numsub":
		for i, elsewhere := range x.subscribersElsewhere(channels, args, sharded) {
			here := channels.CountSubscribers(Subscription{Name: args[i], IsSharded: sharded})
			items = append(items, redis.Bulk(args[i]), redis.Integer(int64(here+elsewhere)))
		}
	case name == "channels" && len(args) == 1 && len(args[0]) > redis.MaxPatternBytes:
		return redis.Error(fmt.Sprintf("ERR the pattern has more than %d bytes; use a shorter one", redis.MaxPatternBytes))
	case name == "channels" && len(args) <= 1:
		for _, channel := range slices.Sorted(slices.Values(channels.Channels(sharded))) {
			if (len(args) == 0 || redis.Match(args[0], channel)) && (sharded || mayListChannel(x.call, channel)) {
				items = append(items, redis.Bulk(channel))
			}
		}
	default:
		return redis.Error(fmt.Sprintf("ERR unknown subcommand or wrong number of arguments for %.128q. "+
			"PUBSUB has CHANNELS, NUMSUB, NUMPAT, SHARDCHANNELS and SHARDNUMSUB.", subcommand))
	}
	return redis.Array(items...)
}

type subscriber struct {
	*presence.Subscriber
	fabric *fabric.Fabric
}

func (s *subscriber) observed() *fabric.Fabric { return s.fabric }

func errSubscriberLost() error {
	return api.Fail(api.Overloaded, "the subscriptions have ended, for example because the fabric has moved: connect and subscribe again")
}

// SubscriptionChange adds subscriptions to a subscriber, or removes them.
type SubscriptionChange struct {
	Subscriber    string // empty for a new one
	Remove        bool
	Subscriptions []Subscription
}

// ChangeSubscriptions returns the id of the subscriber. Release ends it.
func ChangeSubscriptions(s *api.Service, c *api.Call, change SubscriptionChange) (id string, err error) {
	channels, err := openChannels(s, c, false)
	if err != nil {
		return "", err
	}
	if id = change.Subscriber; id != "" {
		item, _ := s.Connections.Peek(ownerOf(c), id) // a poll holds the lease, and a Subscriber is safe for concurrent use
		existing, ok := item.(*subscriber)
		if !ok || existing.fabric != c.Fabric {
			return "", errSubscriberLost()
		}
		return id, existing.apply(change)
	}
	created := &subscriber{channels.NewSubscriber(), c.Fabric}
	if err = created.apply(change); err == nil {
		if id, err = s.Connections.Put(ownerOf(c), created, subscriberTTL, false); err == nil {
			return id, nil
		}
		err = errTooManyLeases()
	}
	created.Close()
	return "", err
}

func (s *subscriber) apply(change SubscriptionChange) error {
	if change.Remove {
		s.Unsubscribe(change.Subscriptions)
		return nil
	}
	return subscriberError(s.Subscribe(change.Subscriptions))
}

// Receive waits for at most a second, and returns the messages that have arrived for a subscriber.
func Receive(ctx context.Context, s *api.Service, c *api.Call, id string) ([]Delivery, error) {
	if _, err := openChannels(s, c, false); err != nil {
		return nil, err
	}
	held, sub := take[*subscriber](ctx, s, c, id)
	if held == nil {
		return nil, errSubscriberLost()
	}
	defer held.Return()
	ctx, cancel := waitContext(ctx, maxWaitMs)
	defer cancel()
	if sub.Wait(ctx); s.CheckRightsUnchanged(c) != nil {
		return nil, nil // the next poll has the new rights
	}
	mail, err := sub.Take()
	return permittedMail(s, c, mail), subscriberError(err)
}

func subscriberError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, presence.ErrClosed):
		return errSubscriberLost()
	}
	return api.Fail(api.ResourceLimit, "%v", err)
}
