package livequery

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/compute/live"
	"github.com/selvedge-db/selvedge/compute/scopelog"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
)

// A live query sends a client its result, and then the differences as the data changes. Each client has a Query. Clients with the same
// query and permissions share one execution, so that a change costs one run of the query for them all.

// After a run an execution cools down for cooldownFactor times as long as the run took, so that it uses at most a fifth of a core.
const (
	cooldownFactor = 4
	minCooldown    = 50 * time.Millisecond
)

// queueRetryInterval is the pause after the query engine's queue was full. One commit can wake more executions than the queue holds.
const queueRetryInterval = 250 * time.Millisecond

// execution holds the shared result. The waiting clients take turns as its leader, which waits for changes and runs the query on that
// client's goroutine.
type execution struct {
	key          executionKey
	refs         int             // guarded by Registry.mu
	ctx          context.Context // ends with the last reference
	stop         context.CancelFunc
	watch        *Watch          // signals commits that may affect the result
	otherScopes  *scopelog.Watch // signals on the same channel
	leader       chan struct{}   // holds an element while there is a leader
	runRequested chan struct{}   // holds an element while a query waits for its first result

	mu               sync.Mutex
	runs             uint64 // the number of runs that have begun
	needsFirstResult bool   // a query has attached since the last run began
	result           result
	changed          chan struct{} // closed when result is replaced

	// Only the leader uses these. The times are monotonic.
	stale     bool          // the data may have changed since the last run
	notBefore time.Duration // the end of the cooldown
	refreshAt time.Duration // when the periodic refresh (Request.RefreshInterval) is due; 0 for never
	reads     live.ReadSet
	strategy  strategy // chooses between a full run and incremental maintenance

	searches  bool
	indexes   SearchIndexes
	replaceBy time.Duration // see awaitsReplacement; 0 after a successful run
}

func newExecution(key executionKey, watch *Watch) *execution {
	ctx, stop := context.WithCancel(context.Background())
	return &execution{key: key, ctx: ctx, stop: stop, watch: watch, leader: make(chan struct{}, 1), runRequested: make(chan struct{}, 1), changed: make(chan struct{})}
}

// result is the outcome of a run.
type result struct {
	number   uint64        // of the run
	endedAt  time.Duration // monotonic
	rows     []string
	previous uint64        // the number of the result before it
	changes  []live.Splice // since that result
}

// changesSince returns the changes since an earlier result. Clients that have the previous result share one computation.
func (r *result) changesSince(number uint64, rows []string) []live.Splice {
	if number != 0 && number == r.previous {
		return r.changes
	}
	return live.Diff(rows, r.rows)
}

// requestRun makes the leader run the query without waiting for a change or the cooldown.
func (e *execution) requestRun() {
	select {
	case e.runRequested <- struct{}{}:
	default:
	}
}

// latest returns the newest result, and a channel that is closed when it is replaced.
func (e *execution) latest() (result, <-chan struct{}) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.result, e.changed
}

// runAsLeader waits until the query is due, runs it on behalf of q and publishes the result. The caller must be the leader.
func (e *execution) runAsLeader(ctx context.Context, q *Query) error {
	if newest, _ := e.latest(); newest.number > q.lastSeenRun {
		return nil
	}
	if err := e.waitUntilDue(ctx, q); errors.Is(err, errScopeChanged) {
		return nil
	} else if err != nil {
		return err
	}
	select {
	case <-e.watch.Changed(): // this run includes the change
	default:
	}
	e.mu.Lock()
	e.runs++
	number, first := e.runs, e.needsFirstResult
	e.needsFirstResult = false
	e.mu.Unlock()
	if number == 1 {
		e.searches = live.MaySearch(q.request.Text, q.request.Bind)
	}
	if e.searches {
		e.indexes.Changed(e.key.Fabric) // this run includes the change
	}
	began := q.clock.Monotonic()
	rows, read, err := e.evaluate(q, first)
	if err != nil { // the error may concern this client alone, so the next leader tries at once
		e.mu.Lock()
		e.needsFirstResult = e.needsFirstResult || first
		e.mu.Unlock()
		e.stale = true
		if failure := errcode.From(err); q.sentFirstResult && (failure.Code == errcode.QueueFull || e.awaitsReplacement(failure, began)) {
			e.notBefore = q.clock.Monotonic() + queueRetryInterval
			return nil
		}
		e.requestRun()
		if !e.key.Strong && q.ctx.Err() == nil && fabric.CodeOf(err) == fabric.Timeout {
			return nil // the run only timed out waiting for its snapshot to be durable
		}
		return err
	}
	ended := q.clock.Monotonic()
	e.stale, e.replaceBy, e.notBefore = false, 0, ended+max(minCooldown, cooldownFactor*(ended-began))
	if e.key.refreshInterval > 0 {
		e.refreshAt = ended + e.key.refreshInterval
	}
	e.narrowWatch(q, read)
	e.watchOtherScopes(q, read)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.result = result{number: number, endedAt: ended, rows: rows, previous: e.result.number, changes: live.Diff(e.result.rows, rows)}
	close(e.changed)
	e.changed = make(chan struct{})
	return nil
}

// waitUntilDue returns when the result is stale and the cooldown is over, or when a run is requested.
func (e *execution) waitUntilDue(ctx context.Context, q *Query) error {
	for {
		if e.key.Layout != "" && q.caller.Scope() != e.key.Scope {
			return errScopeChanged
		}
		now := q.clock.Monotonic()
		e.stale = e.stale || e.refreshAt != 0 && now >= e.refreshAt || e.searches && e.indexes.Changed(e.key.Fabric)
		until := e.refreshAt
		if e.stale {
			if until = e.notBefore; now >= until {
				return nil
			}
		}
		if (e.key.Layout != "" || e.searches) && (until == 0 || until > now+PollInterval) {
			until = now + PollInterval
		}
		if requested, err := e.waitForSignal(ctx, q.clock, until-now); requested || err != nil {
			return err
		}
	}
}

// waitForSignal waits for a change or a request, and at most for timeout if that is positive.
func (e *execution) waitForSignal(ctx context.Context, clock env.Clock, timeout time.Duration) (requested bool, err error) {
	var expired <-chan time.Time
	if timeout > 0 {
		timer := clock.Timer(timeout)
		defer timer.Stop()
		expired = timer.C()
	}
	select {
	case <-e.runRequested:
		return true, nil
	case <-e.watch.Changed():
		e.stale = true
	case <-expired:
	case <-ctx.Done():
		return false, ctx.Err()
	}
	if err := e.watch.Err(); err != nil {
		return false, errcode.From(err)
	}
	return false, nil
}

// narrowWatch restricts the watch to what the last run read, unless it covers that already.
func (e *execution) narrowWatch(q *Query, read map[string]bool) {
	if e.watchCovers(read) {
		return
	}
	e.stale = e.reads.Collections != nil // a collection that is read for the first time was not watched
	e.reads = live.ReadSet{Collections: map[string]live.Filter{}, Everything: q.registry.readsDynamically(&q.request)}
	var filters map[string]live.Filter
	if !q.request.Options.FailOnWarning { // with that option any document can fail the query
		filters = live.ConditionsOf(q.request.Text, q.request.Bind)
	}
	for name := range read {
		e.reads.Collections[name] = filters[name]
	}
	q.caller.Restrict(&e.reads)
	e.watch.Narrow(e.reads)
}

// watchCovers reports whether the watch was narrowed and includes all these collections.
func (e *execution) watchCovers(read map[string]bool) bool {
	if e.reads.Everything {
		return true
	}
	for name := range read {
		if _, ok := e.reads.Collections[name]; !ok {
			return false
		}
	}
	return e.reads.Collections != nil
}
