package api

import (
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/plan"
)

// Each location and region builds its own search indexes, so the commit that swaps an index for its successor can arrive before the
// successor is ready. A search then waits, within its deadline. It polls, because the build may be that of a region on another machine.
const (
	firstBuildPause = 10 * time.Millisecond
	maxBuildPause   = 250 * time.Millisecond
)

// needsSearchBuild reports whether the planner has refused a query because an index of its search is being built. It has written nothing.
func needsSearchBuild(err error) bool {
	e, ok := errors.AsType[*query.Error](err)
	return ok && e.Number == plan.IndexBuilding && plan.RefusesUnbuiltSearch(e.Message)
}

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

// startWhenBuilt repeats attempt while it needs an index that is being built. A transaction keeps its snapshot, so RunTx repeats it instead.
func (q regionQueries) startWhenBuilt(ctx context.Context, r *QueryRequest, request query.Request) (*query.Execution, error) {
	var wait buildWait
	for {
		run, err := q.attempt(ctx, r, request)
		if err == nil || r.skipsBuildWait || !needsSearchBuild(err) {
			return run, err
		}
		if q.call.joined != nil {
			q.call.joined.needsBuild = true
			return nil, err
		}
		if err = wait.pause(ctx, q.service, q.call, err); err == nil && !q.call.InFunction { // a function has rights of its own
			err = q.service.CheckRightsUnchanged(q.call)
		}
		if err != nil {
			return nil, err
		}
	}
}
