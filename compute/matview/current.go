package matview

import (
	"context"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
)

// AwaitAll returns when the rows and state of every materialized query include all that was durable here at the time of the
// call. Unlike Await, it waits for builds and full refreshes. The error names a query that has failed or is still behind.
func (v *Views) AwaitAll(ctx context.Context) error {
	const pollInterval = 10 * time.Millisecond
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

// AwaitGlobal is AwaitAll for the queries of GlobalOver, and for what their regions have at this location.
func (v *Views) AwaitGlobal(ctx context.Context, regionName string) error {
	for _, name := range GlobalOver(v.cfg.Fabric, regionName) {
		w := v.find(name)
		if w == nil || w.status.awaitBuilt(ctx) != nil || w.awaitRound(ctx) != nil || w.ctx.Err() != nil {
			return fmt.Errorf("the materialized query %s is not up to date yet", name)
		}
		if w.status.get().Fault != "" {
			return fmt.Errorf("the materialized query %s has failed: repair or drop it", name)
		}
	}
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
