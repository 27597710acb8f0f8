package matview

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/compute/circuitrunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
)

const pollInterval = 10 * time.Millisecond

// AwaitAll returns when the rows and state of every materialized query include all that was durable here at the time of the
// call. Unlike Await, it waits for builds and full refreshes. The error names a query that has failed or is still behind.
func (v *Views) AwaitAll(ctx context.Context) error {
	f := v.cfg.Fabric
	core, order := f.Core(), f.NewestOrder()
	v.wakeIdle()
	for _, coll := range f.Schema().All() {
		for coll.Derived && !v.isCaughtUp(coll.Name, core, order) { // a derived collection holds the rows of a materialized query
			if state, _ := v.State(coll.Name); state.Fault != "" { // its text may quote data
				return fmt.Errorf("the materialized query %s has failed: repair or drop it", coll.Name)
			}
			if env.Sleep(ctx, v.cfg.Clock, pollInterval) != nil {
				return fmt.Errorf("the materialized query %s is not up to date yet", coll.Name)
			}
		}
	}
	return nil
}

// AwaitGlobal returns when no global materialized query holds values that a region had removed at the time of the call. A query that
// has failed cannot apply the removals, so it loses all its rows.
func (v *Views) AwaitGlobal(ctx context.Context, regionName string) error {
	f := v.cfg.Fabric
	defined := correctedDefinitions(f)
	for name, d := range defined {
		for hasRead(f, name, regionName) {
			if w := v.find(name); w != nil && w.definition.hasSameRows(&d) && w.applyRemovals(ctx) {
				break
			}
			if env.Sleep(ctx, v.cfg.Clock, pollInterval) != nil {
				return fmt.Errorf("the materialized query %s is not up to date yet", name)
			}
		}
	}
	for _, coll := range f.Schema().All() {
		d, ok := defined[coll.Name]
		if coll.Derived && (!ok || !d.owns(coll)) {
			return fmt.Errorf("the rows of the former materialized query %s are not deleted yet", coll.Name)
		}
	}
	return nil
}

// applyRemovals reports whether the view has finished a new round or, after a failure, deleted its rows. One whose source was just
// dropped does neither, until it fails or has other rows.
func (v *view) applyRemovals(ctx context.Context) bool {
	s := v.status
	before := s.requestedRound()
	if s.awaitBuilt(ctx) != nil || v.awaitRound(ctx) != nil || s.get().Fault != "" && v.awaitCleared(ctx) != nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(s.finished, s.cleared) > before
}

// awaitCleared has the view's goroutine delete its rows and state before its next attempt.
func (v *view) awaitCleared(ctx context.Context) error {
	s := v.status
	var number uint64
	s.update(func(*State) {
		s.requested++
		number, s.clearUpTo = s.requested, s.requested
	})
	v.wakeUp()
	return cmp.Or(s.await(ctx, func() bool { return max(s.cleared, s.finished) >= number }), v.ctx.Err())
}

// clearIfAsked serves awaitCleared, unless a round has succeeded since.
func (v *view) clearIfAsked(ctx context.Context) error {
	s := v.status
	s.mu.Lock()
	number, served := s.clearUpTo, max(s.cleared, s.finished)
	s.mu.Unlock()
	if number <= served {
		return nil
	}
	if coll, exists := v.fabric.Collection(v.name); exists && coll.Derived {
		s.markIncomplete()
		if err := circuitrunner.DropTable(ctx, v.fabric, TableOf(coll)); err != nil { // first, so that a crash leads to a rebuild
			return err
		}
		if err := v.replaceRows(ctx, nil); err != nil {
			return err
		}
	}
	s.update(func(*State) { s.cleared = number })
	return nil
}

// isCaughtUp reports whether a query has been dropped, or its rows include all group commits up to the sequence number order.
// That number is valid only for core, the fabric's state machine, which is replaced when a snapshot is installed.
func (v *Views) isCaughtUp(name string, core *fabric.Core, order uint64) bool {
	w := v.find(name)
	if w == nil {
		_, exists := v.cfg.Fabric.Collection(name)
		return !exists
	}
	s := w.status
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.Complete && s.state.Fault == "" && s.core == core && (s.order >= order || s.watch != nil && !s.watch.MayHaveChanges(s.order, order))
}

// TableOf names the state table that goes with the rows of a materialized query.
func TableOf(rows *fabric.Collection) fabric.TableID { return fabric.CollectionTable(rows, "circuit") }
