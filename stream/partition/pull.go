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

// Pull leases messages of the partitions that this location owns. While it waits, it takes ownership of partitions that have
// stalled at other locations.
func (c *Coordinator) Pull(ctx context.Context, s *Subscription, r stream.PullRequest) (stream.PullResult, error) {
	return (&puller{set: c.Set(s), request: r}).run(ctx)
}

// workerLinger bridges the gap between two pulls of a function or pipeline (a worker), so that it reads each batch once.
const workerLinger = 50 * time.Millisecond

// PullAsWorker pulls from a local or global subscription for a function or pipeline. A worker pulls again right after each
// lease, so between pulls this location keeps its ownership of the partition with the messages that were published here.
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
	cursor := l.Cursor(subscription)
	if err := cursor.LoadExisting(); err != nil {
		return stream.PullResult{}, stream.Translate(err)
	}
	return cursor.Pull(ctx, c.subscriptions, r, cursor.LoadExisting)
}

// puller collects the messages for one PullRequest of a global subscription, which all locations share. One location at a time
// owns each partition of the subscription. The puller adds one consumer to each partition that this location owns.
type puller struct {
	set     *Set
	request stream.PullRequest
	worker  bool // the caller is a function or pipeline; see PullAsWorker

	// In a key-shared subscription, each partition is a key group: a hash bucket of message keys. Each group reads all messages to
	// find its own. So a pull begins with one group, and adds others while it has room. firstGroup rotates from pull to pull.
	firstGroup, groupCount int

	ready     chan struct{} // shared by all consumers
	consumers []partitionConsumer
	messages  []stream.LeasedMessage
	bytes     int // the total size of their payloads
}

type partitionConsumer struct {
	*delivery.Consumer
	partition     Partition
	delivered     bool // the pull returns messages of this partition
	lostOwnership bool // this location's ownership of the partition has ended
}

func (p *puller) run(ctx context.Context) (stream.PullResult, error) {
	p.ready = make(chan struct{}, 1)
	p.firstGroup, p.groupCount = int(p.set.pulls.Add(1)%KeyGroups), 1
	out := stream.PullResult{Type: p.set.sub.Spec.Type, Global: true}
	err := p.collect(ctx)
	var lease []string
	for _, k := range p.consumers {
		if !k.delivered || err != nil {
			k.Leave(false)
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

// collect returns once it has read every owned partition, and has a message or has waited long enough.
func (p *puller) collect(ctx context.Context) error {
	waitCtx, cancel := context.WithTimeout(ctx, p.request.Wait)
	defer cancel()
	expired := waitCtx.Done()
	timer := p.set.coordinator.cfg.Clock.Timer(PollInterval)
	defer timer.Stop()
	for {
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
			expired = ctx.Done()
		}
		timer.Reset(PollInterval)
		select {
		case <-p.ready:
		case <-timer.C():
		case <-expired:
		}
		if ctx.Err() != nil {
			return errcode.From(ctx.Err())
		}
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

// joinOwnedPartitions adds a consumer to each owned partition in which this pull has none yet, and polls the partitions of other owners.
func (p *puller) joinOwnedPartitions(ctx context.Context) error {
	sub, coordinator := p.set.sub, p.set.coordinator
	if coordinator.ctx.Err() != nil {
		return stream.Translate(delivery.ErrClosed)
	}
	if err := sub.Verify(); err != nil {
		return stream.Translate(err)
	}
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
	o, err := p.set.Open(part, busy)
	if err != nil {
		return delivery.Start{}, err
	}
	config := p.set.sub.Spec.DeliveryConfig(p.request.Window)
	config.Wanted = func(m *delivery.Message) bool { return o.Tracker.Wanted(m.Stamp, m.ID.Index, m.Key) }
	config.Moved = func() bool { return errors.Is(o.Verify(), delivery.ErrStalePosition) }
	config.Ended, config.Linger = ended, p.request.Linger
	maps.DeleteFunc(o.failedAttempts, func(id subscription.ID, _ uint16) bool { return !o.Position.Upto.Less(id) })
	return delivery.Start{Stream: o, Config: config, Position: o.Position, Failed: maps.Clone(o.failedAttempts), Parked: p.set.sub.parkedTable(part)}, nil
}

// pinCallbacks returns busy, which reports whether this location still needs to own a partition, and ended, which is called
// after its last consumer has left. For a worker, the partition with the messages that were published here stays busy for
// joinGracePeriod longer.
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
		caughtUp = false // this location may own the partition again in a later term
		signal(p.ready)
	}
	return caughtUp || len(p.messages) == p.request.Max, nil
}
