package pipelinerunner

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// When a data subject is erased, the owner of each partition removes it from the partition's state table, and then marks the table
// (erasuremarks.go). From then on the subject's events are faults, so it cannot return. No member confirms its purge before all its
// tables have the mark. The work follows from what is stored, so a restart or a new owner repeats an unfinished pass.

// erasureWatch tracks the unfinished erasures of a region for one pipelineRun.
type erasureWatch struct {
	changed   chan struct{}
	pending   []string // see fabric.PendingErasures
	version   int      // counts the changes of pending
	nextCheck time.Duration
}

// partitionErasure is what a partitionRun remembers of its last pass.
type partitionErasure struct {
	version int           // of erasureWatch
	retryAt time.Duration // 0 unless the pass has left values undecided
}

// watchErasures makes erasures wake the run.
func (r *pipelineRun) watchErasures() (stop func()) {
	r.erasures.changed = make(chan struct{}, 1)
	r.erasures.changed <- struct{}{}
	stopNoting := r.Fabric.Observers().Watch(reserved.Confirmations, r.erasures.changed)
	stopWaking := r.Fabric.Observers().Watch(reserved.Confirmations, r.wake)
	return func() {
		stopNoting()
		stopWaking()
	}
}

// erasureDue reports whether the partitions should be checked. That is repeated while erasures are pending, because owners change.
func (r *pipelineRun) erasureDue() (bool, error) {
	w := &r.erasures
	select {
	case <-w.changed:
		v := r.Fabric.View()
		defer closeView(v)
		pending, err := fabric.PendingErasures(v)
		if err != nil {
			return false, err
		}
		if !slices.Equal(pending, w.pending) {
			w.pending, w.version, w.nextCheck = pending, w.version+1, 0
		}
	default:
	}
	if len(w.pending) == 0 || r.Clock.Monotonic() < w.nextCheck {
		return false, nil
	}
	w.nextCheck = r.Clock.Monotonic() + partition.PollInterval
	return true, nil
}

// runStopped only erases from the state of a stopped pipeline.
func (r *pipelineRun) runStopped(ctx context.Context, clearFailure func()) error {
	s, err := r.openSubscription(ctx)
	if err != nil {
		return err
	}
	defer s.close()
	timer := r.Clock.Timer(0)
	defer timer.Stop()
	for ctx.Err() == nil {
		if err := s.subscription.Verify(); err != nil {
			return err
		}
		if err := s.erase(ctx); err != nil {
			return err
		}
		clearFailure()
		r.sleep(ctx, timer, idleInterval)
	}
	return ctx.Err()
}

// erase removes erased subjects from all partitions that this location owns. It precedes their steps, so that it also reaches a
// pipeline whose steps fail.
func (s *subscriptionRun) erase(ctx context.Context) error {
	if due, err := s.erasureDue(); err != nil || !due {
		return err
	}
	var evidence inputEvidence
	for _, part := range s.subscription.Partitions() {
		run, err := s.openForErasure(ctx, part)
		if err != nil {
			return err
		}
		if run == nil {
			continue
		}
		if err := run.erase(ctx, &evidence); err != nil {
			return err
		}
	}
	return nil
}

// openForErasure returns the run of a partition, or nil unless this location writes its state table.
func (s *subscriptionRun) openForErasure(ctx context.Context, part partition.Partition) (*partitionRun, error) {
	if !s.mayOwn(part) {
		return nil, nil
	}
	owns, err := s.partitionSet.Owns(ctx, part)
	if err != nil {
		return nil, err
	}
	v := s.Fabric.View()
	defer closeView(v)
	stored, err := s.subscription.Record(v, part)
	switch {
	case err != nil:
		return nil, err
	case !owns:
		return nil, s.dropAbandonedTable(ctx, v, part, stored.State)
	case stored.Final: // its table belongs to the successor, which needs an owner
		successor := partition.OfOrigin(incarnationsOf(s.Fabric, part.Origin).next.Origin)
		next, err := s.subscription.Record(v, successor)
		if err == nil && !everOwned(&next) {
			s.partitionSet.RequestClaim(successor, s.wake)
		}
		return nil, err
	}
	return s.runOf(part)
}

// dropAbandonedTable drops the unreplicated table of a partition that has continued at another location.
func (s *subscriptionRun) dropAbandonedTable(ctx context.Context, v *fabric.View, part partition.Partition, stored []byte) error {
	self, _ := s.Fabric.Membership()
	r, err := decodeRecord(stored)
	if err != nil || r.table.localAt == self {
		return err
	}
	id := fabric.LocalSubscriptionTable(s.subscriptionKey, s.subscription.ID, localPrefix(self)+part.Name)
	if size, err := s.core.Streams().Tables().Bytes(v, id); err != nil || size == 0 {
		return err
	}
	_, err = s.Fabric.Commit(ctx, fabric.Transaction{Cells: []fabric.CellsWrite{{Table: id, Drop: true}}})
	return err
}

// erase runs a whole pass over the partition's state, unless that is marked for all pending erasures. evidence may be nil.
func (r *partitionRun) erase(ctx context.Context, evidence *inputEvidence) error {
	if len(r.erasures.pending) == 0 {
		return nil
	}
	began, cells := r.Clock.Monotonic(), &r.processor.cells
	retry := r.erased.retryAt != 0 && began >= r.erased.retryAt
	if r.erased.version == r.erasures.version && !retry || cells.size() == 0 && !cells.stale {
		return nil
	}
	if evidence == nil {
		evidence = &inputEvidence{}
	}
	parent, err := scope.DefiningFabric(r.Fabric)
	if err != nil {
		return err
	}
	pass := flow.Erasure{Undecided: r.program.def.hasUntracedState(parent)}
	for more := true; more; {
		if more, err = r.eraseStep(ctx, &pass, evidence); err != nil {
			return err
		}
	}
	r.erased = partitionErasure{version: r.erasures.version}
	if pass.Undecided {
		const pauseFactor = 20 // repeated passes take a small share of the pipeline's time
		now := r.Clock.Monotonic()
		r.erased.retryAt = now + max(idleInterval, pauseFactor*(now-began))
	}
	return nil
}

// eraseStep commits one step of a pass. The last one marks the table.
func (r *partitionRun) eraseStep(ctx context.Context, pass *flow.Erasure, evidence *inputEvidence) (more bool, err error) {
	cpuSlot, releaseCPU := r.DB.AcquireCPU(ctx)
	defer releaseCPU(0)
	v, err := r.stateView()
	if err != nil {
		return false, err
	}
	defer closeView(v)
	p := r.processor
	p.cells.begin(p.tables, v)
	if isMarked(p.cells.table, r.erasures.pending) {
		return false, nil
	}
	subjects := newRegionSubjects(r.Fabric.Scope, v)
	subjects.gathered = p.gatheredSources()
	pass.OthersHave = evidence.ofOthers(subjects, r.program.subscribed)
	result := pass.Step(p.run, subjects)
	if !result.More {
		unclear, err := p.unclearInState(v, r.Fabric.Scope.Region, r.erasures.pending)
		if err != nil {
			return false, err
		}
		writeMarks(p.cells.table, r.erasures.pending, unclear, pass.Undecided)
		pass.Undecided = pass.Undecided || len(unclear) > 0 // so that it is repeated
	}
	if err := errors.Join(p.run.Err(), subjects.err); err != nil {
		return false, errors.Join(errUnreadable, err)
	}
	p.region = &regionStep{scope: r.Fabric.Scope, subjects: subjects} // the pass emits only faults
	return result.More, r.commit(ctx, cpuSlot, p.buildOutput(v, &result, nil), nil)
}
