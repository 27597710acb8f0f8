package partition

import (
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/stream/parking"
)

// Consumers at several locations can share one subscription to a stream, much like a Kafka consumer group. Its messages are divided
// into partitions. One location at a time owns a partition, delivers its messages, and records its progress in a replicated checkpoint.
//
// Suppose the consumers in Paris disconnect. Tokyo sees that messages are waiting while the checkpoint stands still, and after
// stallTimeout it claims the partition: it asks Paris to hand it over. This file only decides when to claim; the caller makes the
// claim. Locations are identified by their replica id, a clock.Origin.

const (
	// PollInterval is how often a location with consumers checks the partitions that it does not own, unless the fabric is idle.
	PollInterval = 500 * time.Millisecond

	stallTimeout     = 2 * time.Second // how long a partition with a backlog may make no progress before another location claims it
	claimTimeout     = 5 * time.Second // how long a claim waits for the location that holds the partition to answer
	maxClaimInterval = time.Minute
)

// Assignment restricts the partitions of a subscription to some locations.
type Assignment struct {
	Homes   map[string]clock.Origin // the preferred owner of each partition, by name
	Allowed []clock.Origin          // the locations that may own a partition in place of the preferred owner
	Fixed   bool                    // no other location claims a partition that has a preferred owner
}

// Scheduler decides when a location with consumers claims partitions of one subscription. The zero value is ready.
// Whenever PollDue is true, the caller calls Observe and then Select. It claims what Select returns, and then calls ClaimFinished.
type Scheduler struct {
	Watch
	Assignment *Assignment // nil if every location may own partitions

	lastPoll      time.Duration
	pollSkipped   bool // the last PollDue returned false, so messages may have arrived unobserved
	claiming      bool // the partitions of the last Select are being claimed
	claimedAtOnce bool // ClaimAtOnce has returned true
}

// PollDue reports whether the caller has to poll now, and counts that poll.
func (m *Scheduler) PollDue(now time.Duration) bool {
	m.pollSkipped = m.claiming || m.lastPoll != 0 && now-m.lastPoll < PollInterval
	if m.pollSkipped {
		return false
	}
	m.lastPoll = now
	return true
}

// NeedsPoll reports whether the caller has to poll again even if no further message arrives.
func (m *Scheduler) NeedsPoll() bool { return m.pollSkipped || m.Watch.NeedsPoll() }

// Select returns the partitions that this location (self) should claim now: one that has stalled, or several that are at the wrong
// location (isMisplaced). One location holds them all (Status.Home), so an unreachable one does not delay claims from another.
func (m *Scheduler) Select(now time.Duration, self clock.Origin, all []Status) (wanted []Partition) {
	var holder clock.Origin
	for i := range all {
		s := &all[i]
		if s.OwnedBy(self) || m.reservedForAnother(s.Partition, self) {
			m.Forget(s.Partition)
			continue
		}
		misplaced := m.isMisplaced(s, self)
		if len(wanted) > 0 && (s.Home != holder || !misplaced) {
			continue
		}
		if !m.isClaimDue(s, now, m.Preferred(s.Partition) == self, misplaced) {
			continue
		}
		if wanted, holder = append(wanted, s.Partition), s.Home; !misplaced {
			break
		}
	}
	m.claiming = len(wanted) > 0
	return wanted
}

// ClaimFinished records that the claim of what Select returned was committed or has failed.
func (m *Scheduler) ClaimFinished() { m.claiming = false }

// ClaimAtOnce reports whether a consumer claims an unowned partition without waiting for a poll. Only the first consumer does, and only
// for the partition of the messages published at its own location, so that its first pull returns them.
func (m *Scheduler) ClaimAtOnce(p Partition, self clock.Origin) bool {
	if p.Origin != self || m.claimedAtOnce {
		return false
	}
	m.claimedAtOnce = true
	return true
}

// Preferred returns the location that owns a partition whenever it can, or 0 if there is none. Without an Assignment it is
// the location that published the partition's messages, if the subscription is partitioned that way.
func (m *Scheduler) Preferred(p Partition) clock.Origin {
	if m.Assignment != nil {
		return m.Assignment.Homes[p.Name]
	}
	return p.Origin
}

func (m *Scheduler) reservedForAnother(p Partition, self clock.Origin) bool {
	preferred := m.Preferred(p)
	return m.Assignment != nil && m.Assignment.Fixed && preferred != 0 && preferred != self
}

// isMisplaced reports whether self should claim a partition even without a backlog. Without an Assignment, that is the partition of
// the messages published at self, which self may have missed while it was disconnected. With one, it is a partition that has an
// owner, if self is the preferred owner or the current one is not allowed.
func (m *Scheduler) isMisplaced(s *Status, self clock.Origin) bool {
	if m.Assignment == nil {
		return s.Origin == self
	}
	everClaimed := s.Term != ""
	return everClaimed && (m.Assignment.Homes[s.Name] == self || !slices.Contains(m.Assignment.Allowed, s.Home))
}

// Watch detects partitions of one stream that other locations own and whose checkpoints stall although messages wait. The zero value is ready.
type Watch struct {
	// core is the local replica that was scanned. Installing a snapshot from another location replaces it and renumbers the
	// stream's batches of messages, which invalidates next.
	core   *fabric.Core
	next   uint64       // the first batch that newest does not include
	newest clock.Vector // the timestamp of the last message that each location has published
	remote map[string]*remotePartition
}

// remotePartition is a partition that this location may have to claim.
type remotePartition struct {
	checkpoint string          // as last seen; progress restarts the timeout
	overdue    parking.Summary // the delayed or failed messages, if one is due for delivery; a change also restarts the timeout
	claimAt    time.Duration   // monotonic
	claims     int             // claims attempted since the last progress
}

// Observe scans the batches that have arrived since the last call, to track the newest message from each location.
func (w *Watch) Observe(v *fabric.View, coll *fabric.Collection, core *fabric.Core) error {
	if w.core != core {
		_, next, err := v.Bounds(coll)
		if err == nil {
			w.newest = nil
			err = v.EachStamp(coll, func(s clock.Stamp, _ uint64) bool { w.newest = w.newest.With(s.Origin, s.Time); return true })
		}
		if err == nil { // otherwise the next call repeats the scan
			w.core, w.next = core, next
		}
		return err
	}
	return v.Batches(coll, w.next, func(b fabric.Batch) bool {
		w.newest, w.next = w.newest.With(b.Stamp.Origin, b.Stamp.Time), b.Number+1
		return true
	})
}

// Due reports whether it is time to claim a partition with a backlog: at once for its preferred location, after stallTimeout without progress
// for others, and then again with backoff.
func (w *Watch) Due(p Partition, c Checkpoint, now time.Duration, preferred bool) bool {
	return w.isClaimDue(&Status{Partition: p, Checkpoint: c}, now, preferred, false)
}

// isClaimDue implements Due. With evenIfIdle, a partition can be due without a backlog.
func (w *Watch) isClaimDue(s *Status, now time.Duration, preferred, evenIfIdle bool) bool {
	p, c := s.Partition, s.Checkpoint
	if !evenIfIdle && s.Overdue.Messages == 0 && !w.hasBacklog(p, &c) {
		w.Forget(p)
		return false
	}
	text := fabric.CheckpointText(&c)
	r := w.remote[p.Name]
	if r == nil || r.checkpoint != text || r.overdue != s.Overdue {
		r = &remotePartition{checkpoint: text, overdue: s.Overdue, claimAt: now}
		if !preferred {
			r.claimAt += stallTimeout
		}
		if w.remote == nil {
			w.remote = map[string]*remotePartition{}
		}
		w.remote[p.Name] = r
	}
	if now < r.claimAt {
		return false
	}
	r.claims++
	r.claimAt = now + backoff.Policy{Min: claimTimeout, Max: maxClaimInterval}.Delay(r.claims)
	return true
}

// hasBacklog reports whether the checkpoint lists unfinished messages, or is behind the newest messages that have arrived here.
func (w *Watch) hasBacklog(p Partition, c *Checkpoint) bool {
	switch {
	case len(c.Pending) > 0:
		return true
	case p.Origin != 0: // the partition has the messages of one location
		return c.Done.At(p.Origin) < w.newest.At(p.Origin)
	}
	return !c.Done.Dominates(w.newest)
}

// Forget stops watching a partition, because this location owns it or it has no backlog.
func (w *Watch) Forget(p Partition) { delete(w.remote, p.Name) }

// NeedsPoll reports whether some partition may become due, so that the caller has to keep polling.
func (w *Watch) NeedsPoll() bool { return len(w.remote) > 0 }
