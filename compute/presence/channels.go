package presence

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/compute/room"
	"github.com/selvedge-db/selvedge/redis"
)

// Limits of channels. Each publication is matched against each pattern, which can take time for the product of their lengths.
const (
	MaxChannelBytes = 1024
	MaxMessageBytes = 1 << 20

	maxPatternBytes      = 256
	maxPatterns          = 1024     // different ones in a fabric at a location
	maxSubscriptionBytes = 64 << 20 // of all subscriptions of a fabric at a location
	maxBacklogBytes      = 16 << 20 // of one subscriber
	maxTakeBytes         = 1 << 20  // Take stops after the message that exceeds it
	entryBytes           = 128      // counted for each subscription and each waiting message, besides its text
)

// Errors of subscribers.
var (
	ErrSubscriptionLimit = errors.New("subscription limit")
	ErrSlow              = errors.New("the subscriber has fallen too far behind")
)

// Subscription names a channel, or a pattern of channels as in redis.Match.
type Subscription struct {
	Name      string
	IsPattern bool
	IsSharded bool // sharded channels have names of their own, and no pattern matches them
}

// Delivery is a message for one subscription.
type Delivery struct {
	Subscription
	Channel, Message string
}

// Mail is a delivery in a mailbox. The caller of Take must check that the subscriber may see an event.
type Mail struct {
	Delivery
	IsEvent  bool // it is a keyspace event, and no publication
	Database int  // of an event
}

func (d *Delivery) size() int { return len(d.Channel) + len(d.Message) + entryBytes }

type subscribersByName = map[string]map[*Subscriber]struct{}

// channels holds the subscriptions at this location. It has its own mutex, so that matching patterns does not delay rooms.
type channels struct {
	subscribers atomic.Int64

	mu       sync.Mutex
	exact    subscribersByName
	patterns subscribersByName
	sharded  subscribersByName
	expiries knownExpiries
	bytes    int // for maxSubscriptionBytes
}

func (c *channels) index(s Subscription) subscribersByName {
	if c.exact == nil {
		c.exact, c.patterns, c.sharded = subscribersByName{}, subscribersByName{}, subscribersByName{}
	}
	if s.IsSharded {
		return c.sharded
	}
	if s.IsPattern {
		return c.patterns
	}
	return c.exact
}

// receivers visits the subscriptions that match a channel, and counts them. The caller holds c.mu.
func (c *channels) receivers(channel Subscription, visit func(*Subscriber, Subscription)) (count int) {
	for s := range c.index(channel)[channel.Name] {
		visit(s, channel)
		count++
	}
	if channel.IsSharded {
		return count
	}
	for pattern, subscribers := range c.patterns {
		if redis.Match(pattern, channel.Name) {
			for s := range subscribers {
				visit(s, Subscription{Name: pattern, IsPattern: true})
				count++
			}
		}
	}
	return count
}

func (c *channels) deliver(channel Subscription, message string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.receivers(channel, func(s *Subscriber, via Subscription) { s.enqueue(Mail{Delivery: Delivery{via, channel.Name, message}}) })
}

// Publish delivers a message to the subscribers here, and returns their number. Unless local is set, it also sends the message to all
// reachable locations, at most once.
func (r *Rooms) Publish(channel, message string, local bool) (receivers int) {
	return r.publish(Subscription{Name: channel}, message, local)
}

// PublishSharded is Publish for a sharded channel.
func (r *Rooms) PublishSharded(channel, message string, local bool) (receivers int) {
	return r.publish(Subscription{Name: channel, IsSharded: true}, message, local)
}

func (r *Rooms) publish(channel Subscription, message string, local bool) (receivers int) {
	if !local {
		r.mu.Lock()
		if len(r.peers) > 0 {
			r.apply(r.machine.Publish(room.Publication{Channel: []byte(channel.Name), Message: []byte(message), Sharded: channel.IsSharded}))
		}
		r.mu.Unlock()
	}
	return r.channels.deliver(channel, message)
}

// Receivers returns what Publish or PublishSharded would return.
func (r *Rooms) Receivers(channel Subscription) int {
	r.channels.mu.Lock()
	defer r.channels.mu.Unlock()
	return r.channels.receivers(channel, func(*Subscriber, Subscription) {})
}

// Channels lists the channels that have subscribers here, without those of patterns, in no order.
func (r *Rooms) Channels(sharded bool) []string {
	r.channels.mu.Lock()
	defer r.channels.mu.Unlock()
	return slices.Collect(maps.Keys(r.channels.index(Subscription{IsSharded: sharded})))
}

// CountSubscribers counts the subscribers of a channel here, without those of patterns.
func (r *Rooms) CountSubscribers(channel Subscription) int {
	r.channels.mu.Lock()
	defer r.channels.mu.Unlock()
	return len(r.channels.index(channel)[channel.Name])
}

// CountPatterns counts the different patterns here.
func (r *Rooms) CountPatterns() int {
	r.channels.mu.Lock()
	defer r.channels.mu.Unlock()
	return len(r.channels.patterns)
}

// Subscriber is a client of channels at this location, with its mailbox.
type Subscriber struct {
	rooms *Rooms
	wake  chan struct{} // holds one element while there may be something to take

	// Guarded by the mutex of the channels.
	subscriptions map[Subscription]struct{} // nil after Close
	backlog       []Mail
	bytes         int
	slow          bool
}

// NewSubscriber returns a subscriber without subscriptions. The caller must close it.
func (r *Rooms) NewSubscriber() *Subscriber {
	if r.channels.subscribers.Add(1) == 1 && r.OnShared != nil {
		r.OnShared()
	}
	return &Subscriber{rooms: r, wake: make(chan struct{}, 1), subscriptions: map[Subscription]struct{}{}}
}

// Subscribe adds all the subscriptions, or none.
func (s *Subscriber) Subscribe(all []Subscription) error {
	c := &s.rooms.channels
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.subscriptions == nil {
		return ErrClosed
	}
	var added []Subscription
	for _, to := range all {
		if _, exists := s.subscriptions[to]; exists {
			continue
		}
		index := c.index(to)
		if index[to.Name] == nil {
			index[to.Name] = map[*Subscriber]struct{}{}
		}
		index[to.Name][s], s.subscriptions[to] = struct{}{}, struct{}{}
		c.bytes, added = c.bytes+len(to.Name)+entryBytes, append(added, to)
		if err := c.checkLimits(to); err != nil {
			s.remove(added)
			return err
		}
	}
	return nil
}

func (c *channels) checkLimits(added Subscription) error {
	switch {
	case len(added.Name) > MaxChannelBytes, added.IsPattern && len(added.Name) > maxPatternBytes:
		return fmt.Errorf("%w: a channel may have %d bytes, and a pattern %d", ErrSubscriptionLimit, MaxChannelBytes, maxPatternBytes)
	case len(c.patterns) > maxPatterns:
		return fmt.Errorf("%w: a fabric may have %d different patterns at a location; subscribe to channels by name", ErrSubscriptionLimit, maxPatterns)
	case c.bytes > maxSubscriptionBytes:
		return fmt.Errorf("%w: the fabric has too many subscriptions at this location; end some", ErrSubscriptionLimit)
	}
	return nil
}

// Unsubscribe removes those of the subscriptions that exist.
func (s *Subscriber) Unsubscribe(all []Subscription) {
	s.rooms.channels.mu.Lock()
	defer s.rooms.channels.mu.Unlock()
	s.remove(all)
}

func (s *Subscriber) remove(all []Subscription) {
	c := &s.rooms.channels
	for _, from := range all {
		if _, exists := s.subscriptions[from]; !exists {
			continue
		}
		delete(s.subscriptions, from)
		c.bytes -= len(from.Name) + entryBytes
		index := c.index(from)
		if delete(index[from.Name], s); len(index[from.Name]) == 0 {
			delete(index, from.Name)
		}
	}
}

// Close ends all subscriptions.
func (s *Subscriber) Close() {
	c := &s.rooms.channels
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.subscriptions != nil {
		s.remove(slices.Collect(maps.Keys(s.subscriptions)))
		s.subscriptions, s.backlog, s.bytes = nil, nil, 0
		if c.subscribers.Add(-1) == 0 {
			c.expiries = knownExpiries{}
		}
	}
}

func (s *Subscriber) enqueue(d Mail) {
	if s.slow = s.slow || s.bytes+d.size() > maxBacklogBytes; s.slow {
		s.backlog, s.bytes = nil, 0
	} else {
		s.backlog, s.bytes = append(s.backlog, d), s.bytes+d.size()
	}
	s.signal()
}

func (s *Subscriber) signal() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Wait returns when Take may have a result, or the context has ended.
func (s *Subscriber) Wait(ctx context.Context) {
	select {
	case <-s.wake:
		s.signal()
	case <-s.rooms.closed:
	case <-ctx.Done():
	}
}

// Take removes the oldest messages from the mailbox, if any. After ErrSlow or ErrClosed no more arrive.
func (s *Subscriber) Take() ([]Mail, error) {
	s.rooms.channels.mu.Lock()
	defer s.rooms.channels.mu.Unlock()
	switch {
	case s.slow:
		return nil, ErrSlow
	case s.rooms.isClosed():
		return nil, ErrClosed
	}
	count, bytes := 0, 0
	for ; count < len(s.backlog) && bytes < maxTakeBytes; count++ {
		bytes += s.backlog[count].size()
	}
	taken := slices.Clone(s.backlog[:count])
	clear(s.backlog[:count])
	if s.backlog, s.bytes = s.backlog[count:], s.bytes-bytes; len(s.backlog) == 0 {
		s.backlog = nil
		select {
		case <-s.wake:
		default:
		}
	}
	return taken, nil
}
