package redis

import (
	"context"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	verbs "github.com/selvedge-db/selvedge/api/redis"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/redis"
	"github.com/selvedge-db/selvedge/redis/resp"
)

// maxUnsentMessageBytes is how far a subscriber may fall behind before it is disconnected.
const maxUnsentMessageBytes = 16 << 20

// subscriber is the state of a connection while it has subscriptions. A goroutine polls for its messages, and writes them to the client.
// If that fails, it closes the connection, because only this tells a client to subscribe again.
type subscriber struct {
	id   string
	stop func() // returns when the goroutine has ended

	// mu keeps messages between the confirmations of SUBSCRIBE and UNSUBSCRIBE. Only the connection's goroutine changes the set.
	mu            sync.Mutex
	subscriptions map[verbs.Subscription]struct{}
	counts        subscriptionCounts
}

// subscriptionCounts has the number of subscriptions of each kind.
type subscriptionCounts struct{ channels, patterns, sharded int }

func (n *subscriptionCounts) add(s verbs.Subscription, delta int) {
	switch {
	case s.IsSharded:
		n.sharded += delta
	case s.IsPattern:
		n.patterns += delta
	default:
		n.channels += delta
	}
}

// kindOf returns the subscriptions that a command changes, without a name.
func kindOf(command string) verbs.Subscription {
	return verbs.Subscription{IsPattern: command[0] == 'p', IsSharded: command == "ssubscribe" || command == "sunsubscribe"}
}

func isSubscription(name string) bool { return strings.HasSuffix(name, "subscribe") }

// answerSubscriber answers the commands that differ while a connection has subscriptions, and reports whether cmd is one.
func (c *conn) answerSubscriber(cmd *redis.Command, args []string) bool {
	switch name := cmd.Name; {
	case isSubscription(name), name == "quit", name == "reset":
		return false
	case c.version == 2 && name == "ping" && len(args) <= 2:
		c.reply(redis.Array(redis.Bulk("pong"), redis.Bulk(strings.Join(args[1:], ""))))
	case c.version == 2 && name != "ping":
		c.reply(redis.Error("ERR Can't execute '" + name + "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"))
	case name == "auth", name == "hello" && len(args) > 1: // the subscriptions belong to one caller and one protocol
		c.refuse(redis.Error("ERR Can't execute '" + name + "' with subscriptions: unsubscribe first"))
	default:
		return false
	}
	return true
}

// changeSubscriptions answers SUBSCRIBE, UNSUBSCRIBE and their forms for patterns and sharded channels.
func (c *conn) changeSubscriptions(name string, names []string, size int) {
	s := c.subscriber
	if s == nil {
		s = &subscriber{subscriptions: map[verbs.Subscription]struct{}{}}
	}
	change := command.RedisSubscribe{Subscriber: s.id, Remove: strings.HasSuffix(name, "unsubscribe"), Subscriptions: s.resolve(names, kindOf(name))}
	s.mu.Lock()
	id, err := s.id, error(nil)
	if id != "" || !change.Remove {
		id, err = dispatchChecked(c, change, size)
	}
	if err != nil {
		c.reply(errorReply(err))
	} else {
		s.confirm(c, name, change)
		c.subscriptions = s.counts
	}
	c.flush()
	s.mu.Unlock()
	switch {
	case err != nil:
		c.logOutIfRefused(err)
	case len(s.subscriptions) == 0:
		c.unsubscribeAll()
	case c.subscriber == nil:
		s.id, c.subscriber = id, s
		c.server.counters.subscribers.Add(1)
		s.start(c)
	}
}

// resolve returns the named subscriptions. Without names it returns all existing ones of the kind.
func (s *subscriber) resolve(names []string, kind verbs.Subscription) (out []verbs.Subscription) {
	if len(names) == 0 {
		for existing := range s.subscriptions {
			if existing.IsPattern == kind.IsPattern && existing.IsSharded == kind.IsSharded {
				names = append(names, existing.Name)
			}
		}
		slices.Sort(names)
	}
	for _, name := range names {
		kind.Name = strings.Clone(name) // it must not keep the command's buffer
		out = append(out, kind)
	}
	return out
}

// confirm applies a change, and replies once for each of its subscriptions.
func (s *subscriber) confirm(c *conn, name string, change command.RedisSubscribe) {
	reply := func(subject redis.Reply) {
		count := s.counts.channels + s.counts.patterns
		if kindOf(name).IsSharded {
			count = s.counts.sharded
		}
		c.reply(push(redis.Bulk(name), subject, redis.Integer(int64(count))))
	}
	for _, changed := range change.Subscriptions {
		before := len(s.subscriptions)
		if change.Remove {
			delete(s.subscriptions, changed)
		} else {
			s.subscriptions[changed] = struct{}{}
		}
		s.counts.add(changed, len(s.subscriptions)-before)
		reply(redis.Bulk(changed.Name))
	}
	if len(change.Subscriptions) == 0 {
		reply(redis.Reply{Kind: redis.KindNull})
	}
}

func push(items ...redis.Reply) redis.Reply { return redis.Reply{Kind: redis.KindPush, Items: items} }

// unsubscribeAll ends the subscriptions without a reply.
func (c *conn) unsubscribeAll() {
	if s := c.subscriber; s != nil {
		c.subscriber, c.subscriptions = nil, subscriptionCounts{}
		c.server.counters.subscribers.Add(-1)
		s.stop()
		c.release(s.id)
	}
}

// start starts the goroutine, with its own session for the caller of the connection.
func (s *subscriber) start(c *conn) {
	c.session.RenewToken()
	session := c.server.dispatcher.NewSession(c.session.Client)
	session.Envelope, session.Local, session.PasswordAccepted = c.session.Envelope, c.session.Local, true
	ctx, cancel := context.WithCancel(c.ctx)
	done, version := make(chan struct{}), c.version
	s.stop = func() {
		cancel()
		<-done
	}
	go func() {
		defer close(done)
		defer session.Close()
		for s.forward(ctx, c, session, version) {
		}
		if ctx.Err() == nil {
			_ = c.socket.Close() // the connection's goroutine then fails to read
		}
	}()
}

// forward polls once, and reports whether the subscriber can go on. It uses only the parts of c that are safe for concurrent use.
func (s *subscriber) forward(ctx context.Context, c *conn, session *dispatch.Session, version resp.Version) bool {
	messages, err := dispatch.Run(ctx, session, command.RedisReceive{Subscriber: s.id})
	if d := session.Device; err != nil || ctx.Err() != nil || d != nil && !time.UnixMilli(c.server.clock.WallMs()).Before(d.Expires) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var data []byte
	for _, m := range messages {
		switch _, subscribed := s.subscriptions[m.Subscription]; {
		case subscribed && m.IsPattern:
			data = version.Append(data, push(redis.Bulk("pmessage"), redis.Bulk(m.Name), redis.Bulk(m.Channel), redis.Bulk(m.Message)))
		case subscribed && m.IsSharded:
			data = version.Append(data, push(redis.Bulk("smessage"), redis.Bulk(m.Channel), redis.Bulk(m.Message)))
		case subscribed:
			data = version.Append(data, push(redis.Bulk("message"), redis.Bulk(m.Channel), redis.Bulk(m.Message)))
		}
	}
	if len(data) == 0 {
		return true
	}
	session.Sent(len(data))
	return c.out.unsentBytes() <= maxUnsentMessageBytes && c.out.send(data, false, math.MaxInt)
}
