package pipelinerunner

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// Suppose that a pipeline (a stream processing job) counts each location's messages per hour, and a location rejoins or is
// restored at half past. It returns as a new incarnation, with a new replica id (origin). With the placement "origin", the input has
// one partition per origin, so the count would restart at zero. To avoid that, the old partition hands its state over to the new one.
//
// One location at a time owns and processes a partition, and stores its progress in a replicated partition.Record. The two
// partitions may have different owners, so they coordinate through those records:
//
//  1. The owner of the old partition processes its last messages and marks it as final. A final partition processes nothing more.
//  2. The new partition waits for that mark, and starts from the state of the final partition.

// handoverInterval is how often a partition checks whether a handover can proceed.
const handoverInterval = 100 * time.Millisecond

// everOwned reports whether any location has claimed the partition. Each claim stores a fencing token, the term.
func everOwned(r *partition.Record) bool { return r.Term != "" }

// incarnations lists the incarnations of one location, relative to the one (own) that a partition belongs to.
type incarnations struct {
	own     member.Member
	earlier []member.Member
	// previous and next are the neighbours of own in time. Their Origin is 0 when there is none.
	previous, next member.Member
}

func incarnationsOf(f *fabric.Fabric, origin clock.Origin) (out incarnations) {
	_, members := f.Membership()
	var known bool
	if out.own, known = members.ByOrigin(origin); !known {
		return out
	}
	for _, m := range members.Members() {
		switch {
		case m.Name != out.own.Name:
		case m.Incarnation < out.own.Incarnation:
			if out.earlier = append(out.earlier, m); m.Incarnation > out.previous.Incarnation {
				out.previous = m
			}
		case m.Incarnation > out.own.Incarnation && (out.next.Origin == 0 || m.Incarnation < out.next.Incarnation):
			out.next = m
		}
	}
	return out
}

// openPartition loads the state of a partition. It returns nil while the partition waits for the state of the previous incarnation.
func (s *subscriptionRun) openPartition(owned *partition.Owned) (*partitionRun, error) {
	// Read the membership before taking the snapshot v. If an incarnation has ended (member.Closed), v then has all its messages.
	history := incarnationsOf(s.Fabric, owned.Origin)
	v, err := s.inputView()
	if err != nil {
		return nil, err
	}
	defer closeView(v)
	own, err := s.subscription.Record(v, owned.Partition)
	if err != nil {
		return nil, err
	}
	run := &partitionRun{pipelineRun: s.pipelineRun, owned: owned, subscription: s.subscription, record: own.State}
	self, _ := s.Fabric.Membership()
	cursor := &Cursor{
		Self: self, Declaration: s.subscriptionKey, SubscriptionID: s.subscription.ID,
		StreamID: owned.Log.ID, Tracker: owned.Tracker, Upto: owned.Position.Upto,
	}
	var inherited []byte
	isNewSuccessor := len(own.State) == 0 && history.previous.Origin != 0
	if isNewSuccessor && !s.program.hasFixedPartitions() { // fixed partitions have unreplicated state, which is not handed over
		var ready bool
		if inherited, ready, err = s.inheritedRecord(v, history); err != nil || !ready {
			return nil, err
		}
	}
	if run.processor, err = NewProcessor(v, s.core.Streams().Tables(), s.program, owned.Partition, cursor, own.State); err == nil && len(inherited) > 0 {
		err = run.processor.inherit(v, inherited)
	}
	if err == nil && s.program.def.Scope.Gathers() {
		run.processor.gatherer = s.newGatherer(&own, run.processor.stored.positions)
	}
	return run, err
}

// inherit continues from the record (stored checkpoint) of the previous incarnation. It takes over the state table that the
// record names, without copying it.
func (p *Processor) inherit(v *fabric.View, previous []byte) (err error) {
	if p.stored, err = decodeRecord(previous); err != nil {
		return err
	}
	p.inherits = true
	return p.open(v)
}

// inheritedRecord returns the initial record for a partition that has none. ready is false while the previous partition has yet to become final.
func (s *subscriptionRun) inheritedRecord(v *fabric.View, history incarnations) (stored []byte, ready bool, err error) {
	part := partition.OfOrigin(history.previous.Origin)
	previous, err := s.subscription.Record(v, part)
	if err != nil {
		return nil, false, err
	}
	if previous.Final {
		return previous.State, true, nil
	}
	// Do not wait if there is no state to inherit.
	if !s.program.stateful() {
		return nil, true, nil
	}
	if unused, err := s.allUnused(v, history.earlier); err != nil || unused {
		return nil, unused, err
	}
	if !everOwned(&previous) {
		s.partitionSet.RequestClaim(part, nil) // only an owner can mark it as final
	}
	return nil, false, nil
}

// allUnused reports whether all the given incarnations have ended without publishing a message for the pipeline. Then there is no
// state to wait for.
func (s *subscriptionRun) allUnused(v *fabric.View, ended []member.Member) (bool, error) {
	for _, m := range ended {
		part := partition.OfOrigin(m.Origin)
		record, err := s.subscription.Record(v, part)
		if err != nil || m.State != member.Closed || everOwned(&record) {
			return false, err
		}
		if backlog, err := s.hasBacklog(v, part, &record); err != nil || backlog {
			return false, err
		}
	}
	return true, nil
}

// hasBacklog reports whether a partition has messages after its stored positions, in any stream.
func (s *subscriptionRun) hasBacklog(v *fabric.View, part partition.Partition, record *partition.Record) (bool, error) {
	others, _, err := s.program.def.backlog(v, s.program.plan, part, record.State)
	if err != nil {
		return false, err
	}
	coll, err := inputStream(v, s.program.def.StreamName(v, s.program.subscribed))
	if err != nil {
		return false, err
	}
	backlog, err := partition.Backlog(v, coll, part, record.Checkpoint)
	return others+backlog > 0, err
}

// stepOrHandOver processes one batch of a partition, unless it is final. It returns how long to wait before the next call.
func (s *subscriptionRun) stepOrHandOver(ctx context.Context, run *partitionRun) (delay time.Duration, err error) {
	final, err := s.handOver(ctx, run)
	switch {
	case err != nil:
		return 0, err
	case run.handedOver:
		return idleInterval, nil
	case final:
		return handoverInterval, nil
	}
	if delay, err = run.step(ctx); delay > 0 && run.timeLimit != 0 {
		// The partition is waiting to hand over. No message announces when it can, so poll.
		delay = handoverInterval
	}
	return delay, err
}

// handOver marks the partition of a replaced incarnation as final once it has processed all its messages. It reports whether the partition is final.
func (s *subscriptionRun) handOver(ctx context.Context, run *partitionRun) (final bool, err error) {
	// Read the membership before taking the snapshot v. If an incarnation has ended (member.Closed), v then has all its messages.
	history := incarnationsOf(s.Fabric, run.owned.Origin)
	if run.handedOver || history.next.Origin == 0 || s.program.hasFixedPartitions() {
		return run.handedOver, nil
	}
	v := s.Fabric.View()
	defer closeView(v)
	own, err := s.subscription.Record(v, run.owned.Partition)
	if err != nil {
		return false, err
	}
	successor := partition.OfOrigin(history.next.Origin)
	next, err := s.subscription.Record(v, successor)
	if err != nil {
		return false, err
	}
	if own.Final {
		if run.handedOver = everOwned(&next); !run.handedOver { // the handover is complete once the next partition has had an owner
			s.partitionSet.RequestClaim(successor, nil) // open windows must close even if no message follows
		}
		return true, nil
	}
	run.timeLimit = 0
	successorHasOwnState := len(next.State) > 0 && s.program.stateful()
	// The successor in a program without windows does not wait for this state, so this partition releases its own delayed messages.
	keepsDelayed := !s.program.stateful() && run.processor.cells.size() > 0
	if successorHasOwnState || keepsDelayed {
		return false, nil // the next partition does without this state, so this partition closes its own windows
	}
	// Stop event time at the start of the next incarnation. Otherwise this partition could close a window for which the next one still
	// has events, and those would count as late.
	run.timeLimit = history.next.Incarnation.Millis()
	// The partition can end only when no more messages can arrive and its state is stored.
	if history.own.State != member.Closed || run.processor.needsCheckpoint {
		return false, nil
	}
	if backlog, err := s.hasBacklog(v, run.owned.Partition, &own); err != nil || backlog {
		return false, err
	}
	return true, run.markFinal(ctx)
}

// markFinal commits the partition's current position together with the final mark.
func (r *partitionRun) markFinal(ctx context.Context) error {
	positions, committed, err := r.owned.PositionWrites(&r.owned.Position)
	if err != nil {
		return err
	}
	positions[0].Partition.Final = true
	if _, err = r.Fabric.Commit(ctx, fabric.Transaction{Positions: positions}); err != nil {
		return stream.CommitError(err)
	}
	committed()
	return nil
}
