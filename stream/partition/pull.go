package partition

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// A client asks its location for the next batch of a global subscription, a consumer group that spans all locations. The messages are
// divided into partitions, and one location at a time owns each, so the batch can come only from the partitions that are owned here.
// A pull is a long poll. It joins those partitions as a temporary consumer, collects messages, and leases them to the client: those that
// are not acknowledged before the lease ends are delivered again. Ownership can move meanwhile, which shows as delivery.ErrStalePosition.

// Pull leases messages of the partitions that this location owns. While it waits, it takes ownership of partitions that have
// stalled at other locations.
func (c *Coordinator) Pull(ctx context.Context, s *Subscription, r stream.PullRequest) (stream.PullResult, error) {
	return (&puller{set: c.Set(s), request: r}).run(ctx)
}

// workerLinger keeps the messages that were read ahead in memory between two calls of PullAsWorker, so that they are not read twice.
const workerLinger = 50 * time.Millisecond

// PullAsWorker is Pull for a worker: a user function or stream processing job that runs in the database and pulls in a loop.
// If the messages published here have their own partition, this location keeps it between pulls. The subscription may also be a local one.
func (c *Coordinator) PullAsWorker(ctx context.Context, f *fabric.Fabric, streamName, subscription string, r stream.PullRequest) (stream.PullResult, error) {
	r.Linger = workerLinger
	l, err := stream.OpenLog(f, streamName)
	if err != nil {
		return stream.PullResult{}, err
	}
	s, err := Lookup(l, subscription)
	if err != nil {
		return stream.PullResult{}, stream.Translate(err)
	}
	if s != nil {
		return (&puller{set: c.Set(s), request: r, worker: true}).run(ctx)
	}
	// No global subscription has that name. A local one is a cursor in the stream, without partitions.
	cursor := l.Cursor(subscription)
	if err := cursor.LoadExisting(); err != nil {
		return stream.PullResult{}, stream.Translate(err)
	}
	return cursor.Pull(ctx, c.subscriptions, r, cursor.LoadExisting)
}

// puller is the state of one pull from a global subscription.
type puller struct {
	set     *Set // the subscription's partitions
	request stream.PullRequest
	worker  bool // see PullAsWorker

	// If messages are divided by key, each partition is a key group: a hash bucket of keys. Reading one means scanning all messages, so
	// a pull begins with one group, and adds others while the batch has room. firstGroup rotates from pull to pull.
	firstGroup, groupCount int

	ready     chan struct{} // wakes collect; shared by all consumers
	consumers []partitionConsumer
	retryJoin bool // a partition that seemed to be owned has refused its consumer
	messages  []stream.LeasedMessage
	bytes     int // the total size of their payloads
}

type partitionConsumer struct {
	*delivery.Consumer
	partition     Partition
	delivered     bool // the pull returns messages of this partition
	lostOwnership bool // this location's ownership of the partition has ended
}

// run collects a batch and leases it. The lease id has a "partition:consumer number" pair for each partition that contributed.
func (p *puller) run(ctx context.Context) (stream.PullResult, error) {
	p.ready = make(chan struct{}, 1)
	p.firstGroup, p.groupCount = int(p.set.pulls.Add(1)%KeyGroups), 1
	out := stream.PullResult{Type: p.set.sub.Spec.Type, Global: true}
	err := p.collect(ctx)
	var lease []string
	for _, k := range p.consumers {
		if !k.delivered || err != nil {
			const crashed = false // so its messages do not count as failed attempts
			k.Leave(crashed)
			continue
		}
		k.Lease(p.request.Lease)
		lease = append(lease, k.partition.Name+":"+strconv.FormatUint(k.Number(), 10))
	}
	if err == nil {
		out.Lease, out.Messages = strings.Join(lease, ","), p.messages
	}
	return out, err
}

// collect returns once it has filled the batch or read every owned partition, and has a message or has waited for request.Wait.
func (p *puller) collect(ctx context.Context) error {
	waitCtx, cancel := context.WithTimeout(ctx, p.request.Wait)
	defer cancel()
	expired := waitCtx.Done()
	timer := p.set.coordinator.cfg.Clock.Timer(PollInterval)
	defer timer.Stop()
	for {
		changed := p.set.sub.Log.Fabric.Changed()
		if err := p.joinOwnedPartitions(ctx); err != nil {
			return err
		}
		caughtUp, err := p.drainReady()
		if err == nil && caughtUp && p.groupCount < p.set.sub.Count && !p.full() {
			p.groupCount *= 4
			continue
		}
		if err != nil || caughtUp && (len(p.messages) > 0 || waitCtx.Err() != nil) {
			return err
		}
		if waitCtx.Err() != nil {
			expired = ctx.Done() // the wait is over, but some partition has yet to be read
		}
		timer.Reset(PollInterval)
		select {
		case <-p.ready:
		case <-timer.C():
			p.waitWhileIdle(timer, changed, expired)
		case <-expired:
		}
		if ctx.Err() != nil {
			return errcode.From(ctx.Err())
		}
	}
}

// waitWhileIdle delays the next poll until it can have another outcome. Owners, backlogs and the subscription itself change only with
// the fabric, and the set knows what is due by time.
func (p *puller) waitWhileIdle(timer env.Timer, changed, expired <-chan struct{}) {
	idle := p.set.untilPollNeeded()
	if idle == 0 || p.retryJoin {
		return
	}
	timer.Reset(idle)
	select {
	case <-p.ready:
	case <-changed:
	case <-timer.C():
	case <-expired:
	case <-p.set.coordinator.ctx.Done():
	}
}

func (p *puller) full() bool {
	return len(p.messages) >= p.request.Max || p.bytes >= p.request.MaxBytes
}

// partitions lists the partitions that the pull reads so far.
func (p *puller) partitions() []Partition {
	all := p.set.sub.Partitions()
	if p.set.sub.Count != KeyGroups {
		return all
	}
	return slices.Concat(all[p.firstGroup:], all[:p.firstGroup])[:min(p.groupCount, len(all))]
}

// joinOwnedPartitions adds a consumer to each owned partition in which this pull has none yet. It then checks whether to take over
// other partitions, which happens in the background.
func (p *puller) joinOwnedPartitions(ctx context.Context) error {
	sub, coordinator := p.set.sub, p.set.coordinator
	if coordinator.ctx.Err() != nil {
		return stream.Translate(delivery.ErrClosed)
	}
	if err := sub.Verify(); err != nil {
		return stream.Translate(err)
	}
	p.retryJoin = false
	for _, part := range p.partitions() {
		if slices.ContainsFunc(p.consumers, func(k partitionConsumer) bool { return k.partition.Name == part.Name }) {
			continue
		}
		owned, err := p.set.Owns(ctx, part)
		if err != nil {
			return err
		}
		if !owned {
			continue
		}
		k, err := coordinator.subscriptions.JoinWith(ctx, p.ready, sub.Key(part), p.request.Max, sub.Spec.Mode(), func() (delivery.Start, error) {
			return p.openPartition(part)
		})
		if errors.Is(err, delivery.ErrStalePosition) && !sub.Log.IsStale() {
			p.retryJoin = true
			continue // another location has taken it
		}
		if err != nil {
			return stream.Translate(err)
		}
		p.consumers = append(p.consumers, partitionConsumer{Consumer: k, partition: part})
	}
	if err := p.set.Poll(p.ready); err != nil {
		return errcode.From(err)
	}
	return nil
}

// openPartition opens a partition for its first consumer.
func (p *puller) openPartition(part Partition) (delivery.Start, error) {
	busy, ended := p.set.pinCallbacks(part, p.worker)
	owned, err := p.set.Open(part, busy)
	if err != nil {
		return delivery.Start{}, err
	}
	config := p.set.sub.Spec.DeliveryConfig(p.request.Window)
	// Skip the messages of other partitions, and those that are already acknowledged.
	config.Wanted = func(m *delivery.Message) bool { return owned.Tracker.Wanted(m.Stamp, m.ID.Index, m.Key) }
	config.Moved = func() bool { return errors.Is(owned.Verify(), delivery.ErrStalePosition) }
	config.OnEnd, config.Linger = ended, p.request.Linger
	// Keep the retry counts only of messages after the position at which delivery resumes.
	maps.DeleteFunc(owned.failedAttempts, func(id subscription.ID, _ uint16) bool { return !owned.Position.Upto.Less(id) })
	return delivery.Start{
		Stream: owned, Config: config, Position: owned.Position, FailedAttempts: maps.Clone(owned.failedAttempts),
		Parked: p.set.sub.parkedTable(part), // where delayed and failed messages wait until they are due
	}, nil
}

// pinCallbacks returns the callbacks that keep a partition here while it is in use. While busy is true, other locations that ask for
// it must wait, except its preferred owner (see Preferred). ended is called after the last consumer has left, and lets them proceed.
// For a worker, the partition of the messages published here stays busy for another joinGracePeriod, to last until the next pull.
func (s *Set) pinCallbacks(p Partition, worker bool) (busy func() bool, ended func()) {
	c, key := s.coordinator, s.sub.Key(p)
	if !worker || p.Origin != s.sub.self() {
		return func() bool { return c.subscriptions.Running(key) }, s.NotifyIdle
	}
	pin := c.newPin()
	return func() bool { return c.subscriptions.Running(key) || pin.active() }, func() {
		pin.extend(joinGracePeriod)
		c.spawn(claimTimeout, func(ctx context.Context) {
			if env.Sleep(ctx, c.cfg.Clock, joinGracePeriod) == nil {
				s.NotifyIdle()
			}
		})
	}
}

// drainReady collects the messages that are ready. caughtUp reports that the pull has its maximum number of messages, or that
// every partition was read since its consumer joined.
func (p *puller) drainReady() (caughtUp bool, err error) {
	caughtUp = true
	for i := range p.consumers {
		k := &p.consumers[i]
		_, read := k.Ready()
		caughtUp = caughtUp && read
		holder := stream.Holder{Subscriptions: p.set.coordinator.subscriptions, Key: p.set.sub.Key(k.partition), Number: k.Number()}
		for !p.full() {
			d, ok, err := k.TryNext()
			if errors.Is(err, delivery.ErrStalePosition) {
				k.lostOwnership = true
				break
			}
			if err != nil {
				return false, stream.Translate(err)
			}
			if !ok {
				break
			}
			p.messages = append(p.messages, stream.LeasedMessage{Delivery: d, Receipt: stream.Receipt{Holder: holder, ID: d.ID}})
			p.bytes, k.delivered = p.bytes+len(d.Payload), true
		}
	}
	joined := len(p.consumers)
	if p.consumers = slices.DeleteFunc(p.consumers, func(k partitionConsumer) bool { return k.lostOwnership && !k.delivered }); len(p.consumers) < joined {
		caughtUp = false // this location may have regained the partition, so try to join it again
		signal(p.ready)
	}
	return caughtUp || len(p.messages) == p.request.Max, nil
}
