package api

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/rows"
)

// OpenUnion takes a snapshot of the global collections that also reads shards and regions. It pauses turn, which may be nil, while it waits for them.
// If fresh is set, it shows all writes that any member of those has acknowledged before.
func (r *RunnerVerbs) OpenUnion(ctx context.Context, turn rows.Turn, fresh bool) (rows.Snapshot, error) {
	s, c := r.service, r.service.Scopes.Parent(r.Call("")) // a region knows only the collections that are placed in it
	if c.Fabric == nil {
		return nil, Fail(RegionUnreachable, "this member of region %s does not have the global collections yet", r.fabric.Scope.Region)
	}
	if fresh {
		c.consistency = "bounded=1ms"
		if err := env.Sleep(ctx, s.Compute.Clock, 2*time.Millisecond); err != nil { // outlasts that bound and the clock's resolution
			return nil, err
		}
	}
	u := regionQueries{s, c}.union()
	u.Turn = turn
	all, err := u.Extend(ctx, func() (rows.Snapshot, error) { return s.states.of(c).store.Snapshot(ctx) })
	if err != nil {
		return nil, err
	}
	return all, nil
}
