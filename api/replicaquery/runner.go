// Package replicaquery runs short read-only queries on this machine's read replica (the followed copy) of a fabric that another machine of the location runs.
//
// Such a run is speculative. It has no effect, so after any error the caller forwards the request to the fabric's machine.
package replicaquery

import (
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/access/guard"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/query"
)

// defaultBudget bounds the work that is done twice, and the time for which a query can be neither listed nor killed.
const defaultBudget = 50 * time.Millisecond

var errDeclined = errors.New("the query needs the machine that runs its fabric")

// Runner runs the speculative queries of one machine. It is safe for concurrent use.
type Runner struct {
	Budget     time.Duration // the time limit of one query; it must not change while requests run
	Properties Properties

	engine   *query.Engine // separate from the machine's engine, to keep abandoned queries out of the lists of running and slow ones
	clock    env.Clock
	readable func(*fabric.Collection) bool
	backoff  backoff
}

// New makes a runner with the limits of the machine's engine. readable reports whether a followed copy can serve a collection.
func New(engine *query.Engine, e env.Env, readable func(*fabric.Collection) bool) *Runner {
	limits := engine.Limits()
	limits.SlowAfter = -1
	return &Runner{Budget: defaultBudget, clock: e.Clock, readable: readable,
		engine:     query.New(query.Config{Limits: limits, Clock: e.Clock, Random: e.Rand}),
		Properties: Properties{engine: engine, changed: map[string]query.Tracking{}, watchers: map[*watcher]struct{}{}}}
}

// Query is one speculative query.
type Query struct {
	Request  query.Request // its Store is replaced by Followed, restricted to Rights
	Followed *rowset.Store
	Rights   *policy.Rights
	// Fetch takes the first batch, and reports whether rows are left. The batch counts only if Run succeeds.
	Fetch func(context.Context, *query.Execution) (more bool, err error)
}

// Run fails unless the query only reads what a followed copy can serve, ends within the budget, and fits into one batch.
func (r *Runner) Run(ctx context.Context, q *Query) error {
	key := keyOf(q.Request.Fabric, q.Rights.Fingerprint(), q.Request.Text)
	if q.Request.Scripts != nil || r.Properties.canBeSlowWithin(q.Request.Fabric, r.Budget) || r.backoff.isPaused(key, r.clock.Monotonic()) {
		return errDeclined
	}
	err := r.attempt(ctx, q)
	if err == nil {
		r.backoff.reset(key)
	} else if ctx.Err() == nil { // a cancellation by the caller is not the query's fault
		r.backoff.pause(key, r.clock.Monotonic())
	}
	return err
}

func (r *Runner) attempt(ctx context.Context, q *Query) error {
	began := r.clock.Monotonic()
	ctx, abandon := context.WithTimeout(ctx, r.Budget)
	defer abandon()
	request := q.Request
	request.Store = guard.Store(&store{q.Followed, r.readable, abandon}, q.Rights)
	request.Reads = func([]string) error { return ctx.Err() }
	run, err := r.engine.Start(ctx, request)
	if err != nil {
		return err
	}
	more, err := q.Fetch(ctx, run)
	if err == nil && (more || r.clock.Monotonic()-began > r.Budget) {
		err = errDeclined
	}
	return errors.Join(err, run.Close(), ctx.Err()) // the engine may finish without noticing that the query was abandoned
}
