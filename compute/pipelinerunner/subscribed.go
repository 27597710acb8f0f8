package pipelinerunner

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// Several locations run the same pipeline (a streaming SQL program), but only one of them should process each message. They share the
// input through a subscription, which works like a Kafka consumer group. Its messages are partitioned, for example by publishing
// location or by key hash, and each partition has one owner at a time. A location claims a partition that has a backlog: at once if
// it is the partition's preferred owner, and otherwise when the checkpoint has stalled.
//
// A pipeline with several inputs subscribes to only one. The partitions' checkpoints also hold its positions in the others, and
// this file watches those inputs for backlogs itself.

// subscriptionRun processes the partitions that this location owns, and claims those that it should own.
type subscriptionRun struct {
	*pipelineRun
	subscription    *partition.Subscription
	subscriptionKey string                      // see fabric.SubscriptionKey
	partitionSet    *partition.Set              // tracks and claims ownership
	owned           map[string]*partitionRun    // by the name of the partition
	watches         map[string]*partition.Watch // by the name of an input without a subscription
	closed          atomic.Bool                 // until it is set, this location keeps its partitions

	nextAssign  time.Duration // the earliest time of the next updateAssignment
	nextPoll    time.Duration // the earliest time of the next pollInputs
	pollSkipped bool          // the last pollInputs came before nextPoll and was skipped
}

func (r *pipelineRun) openSubscription(ctx context.Context) (*subscriptionRun, error) {
	log, err := stream.OpenLog(r.Fabric, r.program.def.StreamName(r.Fabric, r.program.subscribed))
	if err != nil {
		return nil, err
	}
	name := r.program.def.Scope.Subscription(r.program.def.Name)
	subscription, err := partition.Lookup(log, name)
	if err != nil {
		return nil, err
	}
	if subscription == nil {
		return nil, errcode.Fail(errcode.SubscriptionNotFound, "the subscription %s of %s does not exist, as after a drop of the pipeline or the stream: resume or deploy the pipeline to run it again, or drop it",
			errcode.Quote(name), errcode.Quote(log.Name))
	}
	// Restart if the stored definition differs from the one being run. When a lost subscription is created again, MoveLostStarts first
	// writes new start positions into the definition, and this run may have been started with the old ones.
	if stored, err := Find(r.Fabric, r.program.def.Name); err != nil || stored == nil || *stored != r.program.def {
		return nil, cmp.Or(err, compute.ErrRestart)
	}
	s := &subscriptionRun{pipelineRun: r, subscription: subscription, partitionSet: r.Streams.Set(subscription), owned: map[string]*partitionRun{}, watches: map[string]*partition.Watch{}}
	for _, in := range r.program.plan.Inputs {
		if in.Target != r.program.subscribed {
			s.watches[in.Target] = &partition.Watch{}
		}
	}
	v, coll, err := log.Open()
	if err != nil {
		return nil, err
	}
	closeView(v)
	s.subscriptionKey = fabric.SubscriptionKey(coll, name)
	// If this location has rejoined the fabric, remove the local state from its earlier membership.
	return s, s.dropEarlierTables(ctx)
}

// close lets other locations take the partitions.
func (s *subscriptionRun) close() {
	s.closed.Store(true)
	s.shardWatch.close()
	s.partitionSet.NotifyIdle()
}

// busy reports whether this location still uses its partitions. While it does, only a partition's preferred owner can take one away.
func (s *subscriptionRun) busy() bool { return !s.closed.Load() }

// step processes one batch in each partition that this location owns, and returns how long to wait before the next call.
func (s *subscriptionRun) step(ctx context.Context) (delay time.Duration, err error) {
	if err := s.subscription.Verify(); err != nil { // fails if the subscription was removed or repositioned
		return 0, err
	}
	if err := s.erase(ctx); err != nil {
		return 0, err
	}
	parts, partial := s.nextPartitions()
	if !partial {
		delay = idleInterval
	}
	for _, part := range parts {
		next, err := s.stepPartition(ctx, part)
		if err != nil {
			return 0, err
		}
		delay = min(delay, next)
	}
	s.updateAssignment()
	// Poll claims, in the background, the partitions that this location should take over.
	if err := s.partitionSet.Poll(s.wake); err != nil {
		return 0, err
	}
	if err := s.pollInputs(); err != nil {
		return 0, err
	}
	if s.mayNeedTakeover() {
		delay = min(delay, partition.PollInterval)
	}
	return delay, nil
}

// nextPartitions lists the partitions to step next. Hash partitions all read the same messages, and share the decoding if they stay
// at the same position. So while some have pending events and may run, it lists only those and sets partial.
func (s *subscriptionRun) nextPartitions() (parts []partition.Partition, partial bool) {
	all := s.subscription.Partitions()
	for _, part := range all {
		byPublisher := part.Origin != 0
		if run := s.owned[part.Name]; run != nil && !byPublisher && run.processor.Pending() > 0 {
			parts = append(parts, part)
		}
	}
	if len(parts) == 0 {
		return all, false
	}
	return parts, true
}

// mayNeedTakeover reports whether a partition at another location may have a backlog that this location has to take over.
func (s *subscriptionRun) mayNeedTakeover() bool {
	for _, w := range s.watches {
		if w.NeedsPoll() {
			return true
		}
	}
	return s.pollSkipped || s.partitionSet.NeedsPoll()
}

// stepPartition does a step of a partition if this location owns it.
func (s *subscriptionRun) stepPartition(ctx context.Context, part partition.Partition) (delay time.Duration, err error) {
	if !s.mayOwn(part) {
		return idleInterval, nil
	}
	if run := s.owned[part.Name]; run != nil {
		if left := run.idleTimeLeft(); left > 0 {
			return left, nil
		}
	}
	owns, err := s.partitionSet.Owns(ctx, part)
	if err != nil {
		return 0, err
	}
	if owns {
		delay, err = s.stepOwned(ctx, part)
	}
	// ErrStalePosition means that another location has taken the partition, unless the cause is a snapshot that has replaced the local
	// copy of the stream (IsStale).
	if !owns || errors.Is(err, delivery.ErrStalePosition) && !s.subscription.Log.IsStale() {
		delete(s.owned, part.Name)
		s.shardWatch.close()
		return idleInterval, nil
	}
	return delay, err
}

func (s *subscriptionRun) stepOwned(ctx context.Context, part partition.Partition) (delay time.Duration, err error) {
	run, err := s.runOf(part)
	if err != nil || run == nil {
		return handoverInterval, err
	}
	if err := run.erase(ctx, nil); err != nil { // the partition may be new here
		return 0, err
	}
	delay, err = s.stepOrHandOver(ctx, run)
	run.idleFor(delay)
	return delay, err
}

// runOf returns the run of a partition that this location owns, or nil while that waits for a handover.
func (s *subscriptionRun) runOf(part partition.Partition) (*partitionRun, error) {
	owned, err := s.partitionSet.Open(part, s.busy)
	if err != nil {
		return nil, err
	}
	run := s.owned[part.Name]
	if run == nil || run.owned != owned {
		if run, err = s.openPartition(owned); err != nil || run == nil {
			return nil, err
		}
		s.owned[part.Name] = run
	}
	return run, nil
}

// pollInputs claims a partition in the two cases that Set.Poll cannot see:
//   - It has never had an owner. The pipeline's timers (triggers) and other shards need one even if no message arrives here.
//   - It has a backlog in an input other than the subscribed one.
func (s *subscriptionRun) pollInputs() error {
	now := s.Clock.Monotonic()
	if inputs := s.program.plan.Inputs; len(inputs) == 1 && len(s.watches) == 0 && !s.program.def.Scope.Gathers() {
		return nil
	}
	if s.pollSkipped = now < s.nextPoll; s.pollSkipped {
		return nil
	}
	s.nextPoll = now + partition.PollInterval
	v := s.Fabric.View()
	defer closeView(v)
	self, _ := s.Fabric.Membership()
	for _, part := range s.subscription.Partitions() {
		status, err := s.subscription.Status(v, part)
		if err != nil {
			return err
		}
		neverOwned := status.Term == ""
		preferred := s.partitionSet.Preferred(part)
		prefersOther := preferred != self && preferred != 0
		if neverOwned && !prefersOther && s.mayOwn(part) {
			s.partitionSet.RequestClaim(part, s.wake)
			return nil
		}
	}
	for _, in := range s.program.plan.Inputs {
		if requested, err := s.pollInput(v, in.Target, now); requested || err != nil {
			return err
		}
	}
	return nil
}

// pollInput requests the first partition whose messages in one input have waited too long at another location.
func (s *subscriptionRun) pollInput(v *fabric.View, name string, now time.Duration) (requested bool, err error) {
	watch := s.watches[name]
	if watch == nil {
		return false, nil // Set.Poll watches the subscribed stream
	}
	coll, err := inputStream(v, s.program.def.StreamName(v, name))
	if err != nil {
		return false, err
	}
	if err := watch.Observe(v, coll, s.subscription.Log.Core); err != nil {
		return false, err
	}
	self, _ := s.Fabric.Membership()
	for _, part := range s.subscription.Partitions() {
		if s.owned[part.Name] != nil || !s.mayOwn(part) {
			watch.Forget(part)
			continue
		}
		record, err := s.subscription.Record(v, part)
		if err != nil {
			return false, err
		}
		positions, _, err := fabric.SplitInputPositions(record.State)
		if err != nil {
			return false, err
		}
		checkpoint := checkpointIn(coll.ID(), part, positions, s.program.starts)
		if watch.Due(part, checkpoint, now, s.partitionSet.Preferred(part) == self) {
			s.partitionSet.RequestClaim(part, s.wake)
			return true, nil
		}
	}
	return false, nil
}
