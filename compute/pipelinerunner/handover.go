package pipelinerunner

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// A location becomes a new incarnation, with a new origin (replica id), when it rejoins or is restored; the old origin is then
// closed. With the placement "origin", each origin has its own partition, but aggregates and windows belong to the location. So
// a partition hands its state over to the partition of the next incarnation, in two phases that need no common owner:
//
//  1. The owner of the old partition processes its last messages and marks it as final. A final partition takes no more steps.
//  2. The new partition waits for that mark, and starts from the state of the final partition.

// handoverInterval is how often a partition checks whether a handover can proceed.
const handoverInterval = 100 * time.Millisecond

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
	history := incarnationsOf(s.Fabric, owned.Origin) // read before the view opens, so that the view has the whole log of a closed origin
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
	cursor := &Cursor{Self: self, Declaration: s.subscriptionKey, SubscriptionID: s.subscription.ID, StreamID: owned.Log.ID, Tracker: owned.Tracker, Upto: owned.Position.Upto}
	var inherited []byte
	if len(own.State) == 0 && history.previous.Origin != 0 && !s.program.hasFixedPartitions() {
		var ready bool
		if inherited, ready, err = s.inheritedRecord(v, history); err != nil || !ready {
			return nil, err
		}
	}
	if run.processor, err = NewProcessor(v, s.core.Streams().Tables(), s.program, owned.Partition, cursor, own.State); err == nil && len(inherited) > 0 {
		err = run.processor.inherit(v, inherited)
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
	if !s.program.stateful() || feature.Lacks(s.Fabric.FeatureLevel(), feature.Handover) { // older releases never mark a partition as final
		return nil, true, nil
	}
	if unused, err := s.allUnused(v, history.earlier); err != nil || unused {
		return nil, unused, err
	}
	if previous.Term == "" {
		s.set.RequestClaim(part, nil) // the partition has never had an owner, and only an owner can mark it as final
	}
	return nil, false, nil
}

// allUnused reports whether all the given incarnations have ended without publishing a message for the pipeline. An
// empty Term means that a partition has never had an owner.
func (s *subscriptionRun) allUnused(v *fabric.View, ended []member.Member) (bool, error) {
	for _, m := range ended {
		part := partition.OfOrigin(m.Origin)
		record, err := s.subscription.Record(v, part)
		if err != nil || m.State != member.Closed || record.Term != "" {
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
	coll, err := inputStream(v, s.program.subscribed)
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
		delay = handoverInterval // its windows wait for the next incarnation, and no message announces the handover
	}
	return delay, err
}

// handOver marks the partition of a replaced incarnation as final once it has processed all its messages. It reports whether the partition is final.
func (s *subscriptionRun) handOver(ctx context.Context, run *partitionRun) (final bool, err error) {
	history := incarnationsOf(s.Fabric, run.owned.Origin) // read before the view opens, so that the view has the whole log of a closed origin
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
		if run.handedOver = next.Term != ""; !run.handedOver { // the handover is complete once the next partition has had an owner
			s.set.RequestClaim(successor, nil) // open windows must close even if no message follows
		}
		return true, nil
	}
	level := s.Fabric.FeatureLevel() // the lowest protocol version of the members
	run.timeLimit = 0
	if len(next.State) > 0 && s.program.stateful() || feature.Lacks(level, feature.Handover) {
		return false, nil // older releases start the next partition without this state, so this partition closes its own windows
	}
	run.timeLimit = history.next.Incarnation.Millis() // caps event time, so that no event of the next incarnation is late
	if history.own.State != member.Closed || run.processor.needsCheckpoint || level < feature.Handover {
		return false, nil
	}
	if backlog, err := s.hasBacklog(v, run.owned.Partition, &own); err != nil || backlog {
		return false, err
	}
	return true, run.markFinal(ctx)
}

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
