package partition

import (
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/parking"
)

// Set lets the consumers at one location take their share of a subscription that spans all locations, much like a member of a
// Kafka consumer group. The subscription's messages are partitioned by key hash or by publishing location (clock.Origin).
//
// Each partition has a replicated document with its checkpoint. Only one location at a time, the document's home, may write it. To
// own a partition, a location claims it: it commits a new fencing token (term) to the document, which also makes it the home.
//
// Consumers call Poll to claim the partitions that the Scheduler selects, Owns to learn whether they may start on one, and Open to
// continue from its checkpoint. A Set is safe for concurrent use.
type Set struct {
	coordinator *Coordinator
	sub         *Subscription
	*setState
}

// setState is shared by all Sets of a subscription, and outlives the requests of its consumers.
type setState struct {
	requesting atomic.Bool   // a RequestClaim is in flight
	pulls      atomic.Uint32 // counts consumers' fetches, to rotate the partition that they try first

	mu        sync.Mutex
	scheduler Scheduler
	parkedDue int64             // as of the last poll, when a message is due that is parked in a partition of another location, in Unix milliseconds
	owned     map[string]*Owned // by name; an entry is stale after its term has ended
}

// ClaimAll makes this location the first owner of all partitions of a new subscription, unless it is partitioned by publishing
// location. It ignores a failure, because the first location with consumers claims the partitions then.
func (s *Set) ClaimAll(ctx context.Context) {
	if s.sub.Count > 0 {
		_ = s.coordinator.claim(ctx, s.sub, 0, s.sub.Partitions()...)
	}
}

// Claim makes this location the owner of a partition, unless it is. The stored checkpoint is then the latest.
func (s *Set) Claim(ctx context.Context, p Partition) error {
	return s.coordinator.claim(ctx, s.sub, joinGracePeriod, p)
}

// Owns reports whether consumers at this location may start on a partition. It waits for a claim that is about to make that true.
func (s *Set) Owns(ctx context.Context, p Partition) (bool, error) {
	self := s.sub.self()
	status, err := s.sub.ownership(p, self)
	if err != nil {
		return false, stream.Translate(err)
	}
	if status.OwnedBy(self) {
		return s.coordinator.awaitClaim(ctx, status.Key) == nil, nil
	}
	s.mu.Lock()
	atOnce := s.scheduler.ClaimAtOnce(p, self) // true only once, for the partition of the messages published here
	s.mu.Unlock()
	return atOnce && s.coordinator.claim(ctx, s.sub, joinGracePeriod, p) == nil, nil // Poll repeats a failed claim
}

// Poll claims in the background what the Scheduler selects, and signals ready when that claim has finished.
func (s *Set) Poll(ready chan<- struct{}) error {
	now := s.coordinator.cfg.Clock.Monotonic()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.scheduler.PollDue(now) {
		return nil
	}
	v, coll, err := s.sub.Log.Open()
	if err != nil {
		return err
	}
	defer closeView(v)
	if err := s.scheduler.Observe(v, coll, s.sub.Log.Core); err != nil {
		return err
	}
	var statuses []Status
	s.parkedDue = math.MaxInt64
	for _, p := range s.sub.Partitions() {
		status, err := s.sub.Status(v, p)
		if err == nil && !status.OwnedBy(s.sub.self()) {
			// Delayed and failed messages are set aside (parked), and the checkpoint advances past them. So a partition that looks caught up
			// may still have a message due.
			err = status.ReadOverdue(v, coll, s.sub.parkedTable(p), s.coordinator.cfg.Clock.WallMs())
		}
		if err != nil {
			return err
		}
		if status.parkedDue != 0 {
			s.parkedDue = min(s.parkedDue, status.parkedDue)
		}
		statuses = append(statuses, status)
	}
	if wanted := s.scheduler.Select(now, s.sub.self(), statuses); len(wanted) > 0 {
		s.claimInBackground(wanted, ready, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.scheduler.ClaimFinished()
		})
	}
	return nil
}

// RequestClaim claims a partition in the background, and signals ready, which may be nil, when the claim has finished. It does
// nothing while the claim of an earlier call is in flight.
func (s *Set) RequestClaim(p Partition, ready chan<- struct{}) {
	if s.requesting.CompareAndSwap(false, true) {
		s.claimInBackground([]Partition{p}, ready, func() { s.requesting.Store(false) })
	}
}

func (s *Set) claimInBackground(wanted []Partition, ready chan<- struct{}, finished func()) {
	s.coordinator.spawn(claimTimeout, func(ctx context.Context) {
		_ = s.coordinator.claim(ctx, s.sub, joinGracePeriod, wanted...) // a later poll repeats a failed claim
		finished()
		signal(ready)
	})
}

func signal(ready chan<- struct{}) {
	select {
	case ready <- struct{}{}:
	default:
	}
}

// NeedsPoll reports whether a later Poll may claim a partition even if no message arrives.
func (s *Set) NeedsPoll() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.scheduler.NeedsPoll()
}

// untilPollNeeded returns for how long Poll would claim nothing, provided that the fabric does not change.
func (s *Set) untilPollNeeded() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.scheduler.NeedsPoll() {
		return 0
	}
	return parking.Until(s.parkedDue, s.coordinator.cfg.Clock.WallMs())
}

// Assign sets which locations own the partitions; nil allows all.
func (s *Set) Assign(a *Assignment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.scheduler.Assignment = a
}

// Preferred returns the location that owns a partition whenever it can, or 0 if there is none.
func (s *Set) Preferred(p Partition) clock.Origin {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.scheduler.Preferred(p)
}

// NotifyIdle reports that a busy callback passed to Open has become false. Locations that wait for the partition may then take it.
func (s *Set) NotifyIdle() { s.sub.Log.Core.Promises().RecheckPins() }

// Open returns a partition that this location owns, or fails with delivery.ErrStalePosition. It returns the same Owned until the
// partition has a new term, another location has advanced it, or the local replica is replaced.
//
// While busy returns true, only the Preferred location can take the partition away. busy must not wait for a commit.
func (s *Set) Open(p Partition, busy func() bool) (*Owned, error) {
	self := s.sub.self()
	home, homeErr := s.sub.Home(p) // read before the snapshot v is taken, so that v has all commits of the previous owner
	v, coll, err := s.sub.Log.Open()
	if err != nil {
		return nil, err
	}
	defer closeView(v)
	r, doc, err := s.sub.readHeader(v, p)
	if err != nil || homeErr != nil || home != self || r.Term == "" {
		return nil, errors.Join(delivery.ErrStalePosition, err, homeErr)
	}
	s.mu.Lock()
	preferred, o := s.scheduler.Preferred(p), s.owned[p.Name]
	s.mu.Unlock()
	s.sub.Log.Core.Promises().PinHome(fabric.PartitionsCollection, s.sub.Key(p), preferred, busy) // keep ownership here while busy is true
	// The checkpoint is compared too, because the home can move to another location and back without a new term.
	checkpoint, _ := doc.Get("reached")
	sameReplicaAndTerm := o != nil && o.Log.Core == s.sub.Log.Core && o.term == r.Term
	// A merge can take the plain name from a stream, and the handle of the cached partition then finds nothing.
	if !sameReplicaAndTerm || !s.sub.Log.Fabric.Schema().SameStream(o.Log.Name, s.sub.Log.Name) ||
		checkpoint.Str() != "" && checkpoint.Str() != o.checkpoint {
		o = &Owned{Partition: p, Log: s.sub.Log, sub: s.sub, self: self, term: r.Term, checkpoint: fabric.CheckpointText(&r.Checkpoint)}
		// Begin translates the checkpoint, which is valid at every location, into a position in the local copy of the stream.
		if o.Tracker, o.Position, o.failedAttempts, err = Begin(v, coll, p, r.Checkpoint); err != nil {
			return nil, err
		}
		if o.State, err = fabric.StateIn(doc); err != nil {
			return nil, err
		}
		o.current = o.Tracker
		s.mu.Lock()
		s.owned[p.Name] = o
		s.mu.Unlock()
	}
	o.spec = s.sub.Spec
	return o, nil
}
