package presence

import (
	"context"
	"crypto/sha256"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/room"
)

// Keyspace events travel like publications, which can overtake the log. So a location holds those of another until it has their commit.
// A subscriber that reads the key then finds the write.

const (
	maxEventFrameBytes = 64 << 10 // a frame ends after the event that exceeds it
	maxHeldEventBytes  = 16 << 20 // of one location; further events are dropped
	maxKnownExpiries   = 1 << 15  // of one location
	eventBytes         = 64       // counted for each event, besides its key

	keyspacePrefix, keyeventPrefix = "__keyspace@", "__keyevent@"
)

// KeyspaceDatabase returns the database whose key a channel names.
func KeyspaceDatabase(channel string) (database int, namesKey bool) {
	rest, hasPrefix := strings.CutPrefix(channel, keyspacePrefix)
	digits, _, hasKey := strings.Cut(rest, "__:")
	database, err := strconv.Atoi(digits)
	return database, hasPrefix && hasKey && err == nil
}

// PublishEvents delivers events to the subscribers here. Unless local is set, it also sends them to all reachable locations, at most once.
func (r *Rooms) PublishEvents(all room.KeyEvents, local bool) {
	for rest := all.Events; len(rest) > 0; {
		part, count := all, 0
		for bytes := 0; count < len(rest) && bytes < maxEventFrameBytes; count++ {
			bytes += len(rest[count].Key) + eventBytes
		}
		part.Events, rest = rest[:count], rest[count:]
		if !local {
			r.mu.Lock()
			r.apply(r.machine.PublishEvents(&part))
			r.mu.Unlock()
		}
		r.channels.deliverEvents(r.location, &part)
	}
}

func (c *channels) deliverEvents(location string, part *room.KeyEvents) {
	if c.subscribers.Load() == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	infix := strconv.Itoa(part.Database) + "__:"
	deliver := func(channel, message string) {
		c.receivers(Subscription{Name: channel}, func(s *Subscriber, via Subscription) {
			s.enqueue(Mail{Delivery: Delivery{via, channel, message}, IsEvent: true, Database: part.Database})
		})
	}
	for _, e := range part.Events {
		if e.ExpiredMs != 0 && !c.expiries.add(location, expiry{part.Database, sha256.Sum256(e.Key), e.ExpiredMs}) {
			continue
		}
		key := string(e.Key)
		if part.Keyspace && len(keyspacePrefix)+len(infix)+len(key) <= MaxChannelBytes { // the limit bounds the time to match patterns
			deliver(keyspacePrefix+infix+key, e.Name)
		}
		if part.Keyevent {
			deliver(keyeventPrefix+infix+e.Name, key)
		}
	}
}

// expiry identifies one expiry of a key.
type expiry struct {
	database int
	key      [sha256.Size]byte
	atMs     int64
}

// knownExpiries has the latest expiries that were delivered here. In a merging database several locations can remove one expired key.
type knownExpiries struct {
	all       map[expiry]struct{}
	reporters map[string]*reportedExpiries // by location, so that a mass expiry at one does not displace those of the others
}

type reportedExpiries struct {
	order       []expiry // oldest first
	forgottenMs int64    // the latest expiry that no longer fits
}

// add reports whether an expiry is certainly new. One that another location may have reported long ago is not.
func (k *knownExpiries) add(location string, e expiry) bool {
	if _, known := k.all[e]; known {
		return false
	}
	for other, reported := range k.reporters {
		if other != location && e.atMs <= reported.forgottenMs {
			return false
		}
	}
	if k.all == nil {
		k.all, k.reporters = map[expiry]struct{}{}, map[string]*reportedExpiries{}
	}
	own := k.reporters[location]
	if own == nil {
		own = new(reportedExpiries)
		k.reporters[location] = own
	}
	if k.all[e], own.order = struct{}{}, append(own.order, e); len(own.order) > maxKnownExpiries {
		delete(k.all, own.order[0])
		own.order, own.forgottenMs = own.order[1:], max(own.forgottenMs, own.order[0].atMs)
	}
	return true
}

// heldEvents has the events of another location that wait for their commits. It is guarded by the mutex of the rooms.
type heldEvents struct {
	parts  []*room.KeyEvents
	bytes  int
	cancel context.CancelFunc // ends the goroutine that delivers them
}

func sizeOfEvents(part *room.KeyEvents) (bytes int) {
	for _, e := range part.Events {
		bytes += len(e.Key) + eventBytes
	}
	return bytes + eventBytes
}

// holdEvents queues the events of another location. The caller holds r.mu.
func (r *Rooms) holdEvents(location string, part *room.KeyEvents) {
	if part == nil || r.AwaitCommit == nil || r.isClosed() || r.channels.subscribers.Load() == 0 {
		return
	}
	held := r.held[location]
	if held == nil {
		ctx, cancel := context.WithCancel(context.Background())
		held = &heldEvents{cancel: cancel}
		r.held[location] = held
		r.work.Go(func() {
			defer cancel()
			r.deliverHeld(ctx, location)
		})
	}
	if size := sizeOfEvents(part); held.bytes+size <= maxHeldEventBytes {
		held.parts, held.bytes = append(held.parts, part), held.bytes+size
	}
}

func (r *Rooms) deliverHeld(ctx context.Context, location string) {
	for part := r.nextHeld(location); part != nil; part = r.nextHeld(location) {
		if part.Commit == (clock.Stamp{}) || r.AwaitCommit(ctx, part.Commit) {
			r.channels.deliverEvents(location, part)
		}
	}
}

// nextHeld takes the oldest events of a location. If there are none, it removes the queue.
func (r *Rooms) nextHeld(location string) *room.KeyEvents {
	r.mu.Lock()
	defer r.mu.Unlock()
	held := r.held[location]
	if len(held.parts) == 0 || r.isClosed() {
		delete(r.held, location)
		return nil
	}
	part := held.parts[0]
	held.parts[0] = nil
	held.parts, held.bytes = held.parts[1:], held.bytes-sizeOfEvents(part)
	return part
}
