package api

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/plan"
)

// Each location and region builds its own search indexes, so the commit that swaps an index for its successor can arrive before the
// successor is ready. A search then waits, within its deadline. It polls, because the build may be that of a region on another machine.
// It also waits while the location rebuilds an index that a view has lost in a merge.
const (
	firstBuildPause = 10 * time.Millisecond
	maxBuildPause   = 250 * time.Millisecond
)

// buildWait paces the attempts of one request. The zero value is ready.
type buildWait struct{ last time.Duration }

// pause waits before the next attempt. It returns refusal if too little time is left for one, because that says more than a timeout.
func (w *buildWait) pause(ctx context.Context, s *Service, c *Call, refusal error) error {
	w.last = min(max(2*w.last, firstBuildPause), maxBuildPause)
	if deadline, ok := ctx.Deadline(); ok && deadline.UnixMilli()-s.realClock.WallMs() < 2*w.last.Milliseconds() {
		return refusal
	}
	if c.work.Wait(ctx, func() { _ = env.Sleep(ctx, s.clock, w.last) }); ctx.Err() != nil {
		return refusal
	}
	return nil
}

// buildRefusal returns the error for a query that can run once a search index is built, or nil if err has another cause.
func (q regionQueries) buildRefusal(ctx context.Context, err error) error {
	e, ok := errors.AsType[*query.Error](err)
	if !ok {
		return nil
	}
	// The checker and the planner give these errors, so the query has written nothing.
	if e.Number == plan.IndexBuilding && plan.RefusesUnbuiltSearch(e.Message) {
		return err
	}
	if view, lost := e.ViewWithoutIndex(); lost && SearchCatalog(q.service, q.service.Scopes.Parent(q.call)).CanRebuild(ctx, view) {
		return &query.Error{Number: plan.IndexBuilding, Code: string(IndexBuilding), Message: "an index of the view " + quote(view) + " is being rebuilt"}
	}
	return nil
}

// startWhenBuilt repeats attempt while it needs an index that is being built. A transaction keeps its snapshot: RunTx repeats its own,
// and an interactive one borrows the index from a later snapshot.
func (q regionQueries) startWhenBuilt(ctx context.Context, r *QueryRequest, request query.Request) (*query.Execution, error) {
	var wait buildWait
	for j := q.call.joined; ; {
		run, err := q.attempt(ctx, r, request)
		if err == nil {
			return run, nil
		}
		refusal := q.buildRefusal(ctx, err)
		if refusal == nil || r.skipsBuildWait {
			return nil, cmp.Or(refusal, err)
		}
		if j != nil && j.level != nil {
			j.needsBuild = true
			return nil, refusal
		}
		if err = wait.pause(ctx, q.service, q.call, refusal); err == nil && !q.call.InFunction { // a function has rights of its own
			err = q.service.CheckRightsUnchanged(q.call)
		}
		if err != nil {
			return nil, err
		}
		if j != nil && j.state.BorrowIndexes() { // the index may never come, so this attempt is the last
			return q.attempt(ctx, r, request)
		}
	}
}
