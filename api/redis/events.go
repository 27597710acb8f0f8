package redis

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/presence"
	"github.com/selvedge-db/selvedge/compute/room"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/redis"
)

// The location that commits a write sends its keyspace events over the channels. Each keeps its database, so that the poll of a
// subscriber can apply the rights that hold then.

// maxEventBytes bounds the events of one transaction. A script can make any number of them with a single key.
const maxEventBytes = 64 << 20

// EventFlags returns the fabric's setting of keyspace events.
func EventFlags(ctx context.Context, c *api.Call) (string, error) {
	flags, err := c.Fabric.Keys().EventFlags(ctx)
	if err != nil {
		return "", api.AsError(err)
	}
	return flags, nil
}

// SetEventFlags changes the setting, which needs the right to administer the fabric. Any caller may repeat the current value, because
// many programs send theirs at each start.
func SetEventFlags(ctx context.Context, c *api.Call, text string) error {
	flags, err := redis.ParseEventFlags(text)
	if err != nil {
		return api.Fail(api.BadParameter, "%v", err)
	}
	f := c.Fabric
	current, err := EventFlags(ctx, c)
	// An administrator still writes, to beat an earlier change that has not arrived here.
	if err != nil || current == flags.String() && (c.RequireAdmin() != nil || !f.AllUpgraded()) {
		return err
	}
	return c.Request().DoNested(operation.Find("configureRedis"), "", func() error {
		if err := c.RequireAdmin(); err != nil {
			return err
		}
		if !f.AllUpgraded() { // the writes at an older location would have no events
			if err := f.Require(ctx, feature.Repairs); err != nil {
				return api.AsError(err)
			}
		}
		if err := reserved.Ensure(ctx, f, reserved.RedisSettings); err != nil {
			return api.AsError(err)
		}
		receipt, err := f.Keys().SetEventFlags(ctx, flags.String())
		if err != nil {
			return api.AsError(err)
		}
		c.ObserveCommit(&receipt)
		return nil
	})
}

// flagsFor returns the flags that apply to a collection. Only databases have events.
func flagsFor(ctx context.Context, f *fabric.Fabric, collection string) (redis.EventFlags, error) {
	text, err := f.Keys().EventFlags(ctx)
	if text == "" || !redis.IsDatabase(collection) {
		return 0, err
	}
	return redis.ParseEventFlags(text)
}

// eventOutbox holds the events of the last attempt of a write.
type eventOutbox struct {
	redis.EventLog
	channels *presence.Rooms
}

// collectEvents prepares a write for its events. It returns the function that sends them, or nil if they are off.
func (x *execution) collectEvents() (committed func(fabric.Receipt), _ error) {
	flags, err := flagsFor(x.ctx, x.call.Fabric, x.Collection)
	if !flags.IsOn() {
		return nil, err
	}
	channels, err := x.service.PresenceOf(x.call)
	if err != nil {
		return nil, err
	}
	o := &eventOutbox{EventLog: redis.EventLog{Keyspace: &x.keyspace, Flags: flags}, channels: channels}
	x.events = o
	return func(receipt fabric.Receipt) { o.send(x.call.Fabric, x.Collection, receipt.Stamp) }, nil
}

// begin discards the events of an earlier attempt. The outbox may be nil.
func (o *eventOutbox) begin(tx *fabric.KeyTx) {
	if o != nil {
		o.Events, o.Bytes, o.ExpiredAt = nil, 0, tx.ExpiredAt
	}
}

// runWithEvents runs a data command, and collects its events if they are on.
func (x *execution) runWithEvents(cmd *redis.Command, args []string) redis.Reply {
	if x.events == nil {
		return cmd.Run(&x.keyspace, args)
	}
	reply := cmd.Run(&x.events.EventLog, args)
	if x.events.Bytes > maxEventBytes {
		x.keyspace.fail(api.Fail(api.ResourceLimit, "the keyspace events of a transaction may have %d bytes: use several transactions", maxEventBytes))
	}
	return reply
}

func (o *eventOutbox) send(f *fabric.Fabric, collection string, commit clock.Stamp) {
	coll, exists := f.Collection(collection)
	if !exists || len(o.Events) == 0 {
		return
	}
	database, _ := redis.DatabaseNumber(collection)
	all := room.KeyEvents{Database: database, Commit: commit, Events: make([]room.KeyEvent, len(o.Events)),
		Keyspace: o.Flags&redis.OnKeyspaceChannel != 0, Keyevent: o.Flags&redis.OnKeyeventChannel != 0}
	for i, e := range o.Events {
		if all.Events[i] = (room.KeyEvent{Name: e.Name, Key: []byte(e.Key)}); !coll.Local && !coll.Promises.Strong() {
			all.Events[i].ExpiredMs = e.ExpiredMs // elsewhere only one location can remove the key
		}
	}
	o.channels.PublishEvents(all, coll.Local)
}

// ConnectEvents lets the channels of a fabric report its expiries, and wait for its commits. It must precede their first use.
func ConnectEvents(f *fabric.Fabric, channels *presence.Rooms) {
	channels.AwaitCommit = func(ctx context.Context, commit clock.Stamp) bool {
		return f.Seen().Covers(commit) || // the wait also ends for a commit that an eviction has lost
			f.Await(ctx, clock.VectorOf(clock.Row{Origin: commit.Origin, Time: commit.Time})) == nil && f.Seen().Covers(commit)
	}
	f.Keys().OnExpiry(func(ctx context.Context, collection string, keys []fabric.ExpiredKey, receipt fabric.Receipt) {
		flags, _ := flagsFor(ctx, f, collection) // only a fabric that has failed or is closing cannot read them
		if !flags.IsOn() || flags&redis.ExpiryEvents == 0 {
			return
		}
		o := eventOutbox{EventLog: redis.EventLog{Flags: flags}, channels: channels}
		for _, key := range keys {
			o.Events = append(o.Events, redis.Expired(key.Name, key.AtMs))
		}
		o.send(f, collection, receipt.Stamp)
	})
}

// mayListKeys reports whether the caller may run KEYS in a database, and so may learn the names of its keys.
func mayListKeys(c *api.Call, database int) bool {
	name := redis.Database(database)
	return authorizeOn(c, name, false) == nil && c.Rights.Collection(name).SeesAll() && checkOperations(c, "exportCollection") == nil
}

// mayListChannel hides the subscriptions of other callers that name a key.
func mayListChannel(c *api.Call, channel string) bool {
	database, namesKey := presence.KeyspaceDatabase(channel)
	return !namesKey || mayListKeys(c, database)
}

// permittedMail leaves out the events of the databases whose keys the caller may not list.
func permittedMail(s *api.Service, c *api.Call, mail []presence.Mail) []Delivery {
	var deliveries []Delivery
	permitted := map[int]bool{}
	for _, m := range mail {
		if _, known := permitted[m.Database]; m.IsEvent && !known {
			// An event may have arrived after the poll's own check of the rights.
			permitted[m.Database] = mayListKeys(c, m.Database) && s.CheckRightsUnchanged(c) == nil
		}
		if !m.IsEvent || permitted[m.Database] {
			deliveries = append(deliveries, m.Delivery)
		}
	}
	return deliveries
}
