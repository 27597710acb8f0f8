package livequery

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/compute/circuitrunner"
	"github.com/selvedge-db/selvedge/compute/live"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/value"
)

// A client that opens a live query gets its whole result once, and then the changes. If a thousand clients show the same dashboard,
// the query should not run a thousand times. So identical queries with equal permissions share an execution, which holds the latest
// result and numbers its runs. When a client's permissions change, its query moves to another execution.

// Limits of one run of a live query.
const (
	maxRows    = 10_000
	maxBytes   = 8 << 20
	runTimeout = 10 * time.Second
)

// Request describes a live query.
type Request struct {
	Text            string
	Bind            value.Value
	Options         query.Options
	RefreshInterval time.Duration // unless 0, the query also runs at this interval
}

// Caller runs one live query with the permissions of the client that opened it.
type Caller interface {
	// Scope returns the current Scope, which changes with the client's permissions.
	Scope() Scope
	// Refresh reloads the permissions that depend on documents, such as a list of the client's teams. All other methods use the
	// permissions of the last Refresh.
	Refresh() error
	// Watch returns a context that is also cancelled when those documents may have changed.
	Watch(ctx context.Context) (context.Context, context.CancelFunc)
	// Restrict adapts what the query reads to the documents and fields that the client sees.
	Restrict(reads *live.ReadSet)
	// Run runs the query once. It calls onRead, possibly from several goroutines, for each collection that the query reads, and
	// onRow with the JSON text of each row. An error from onRow ends the run. It returns how many documents it has read.
	Run(ctx context.Context, onRead func(collection string), onRow func(text []byte) error) (scanned int64, err error)
	// CircuitEnv returns the client's current permissions and resources for an incremental execution (a circuit). They may be used
	// on any goroutine, even after the client has disconnected. It returns false unless the client may read these collections
	// without waiting for other locations.
	CircuitEnv(collections []string) (circuitrunner.Env, bool)
}

// Scope holds everything besides the request that determines a result. Only queries with equal scopes share an execution.
type Scope struct {
	Fabric *fabric.Fabric
	Tenant string
	Rights string // a fingerprint of the client's permissions
	User   string // empty unless the query depends on the user
	Strong bool   // the query reads with strong consistency
	Layout string // a fingerprint of the regions that the query may read; empty if it reads only Fabric
}

// Query is the live query of one client. It belongs to one goroutine. Of the queries that share an execution and wait in Next, one at
// a time is the leader, and reruns the query for all.
type Query struct {
	registry *Registry
	clock    env.Clock
	caller   Caller
	request  Request
	ctx      context.Context // ends with the connection
	key      executionKey    // includes the scope of the current execution

	// These change under registry.mu.
	execution *execution
	closed    bool

	lastSeenRun     uint64   // the results of runs up to this one are not delivered
	rows            []string // the result that the client has
	baseRun         uint64   // the run that produced rows, or 0 if it belongs to another execution
	sentFirstResult bool     // later messages hold only changes

	cached *live.Digests // of the rows that the client had when it connected; nil after the first message
}

// Open begins a live query, which ends with ctx. The query first runs in Next.
func (r *Registry) Open(ctx context.Context, clock env.Clock, caller Caller, request Request) *Query {
	key := executionKey{text: request.Text, bind: string(value.AppendJSON(nil, request.Bind)), options: fmt.Sprint(request.Options), refreshInterval: request.RefreshInterval}
	q := &Query{registry: r, clock: clock, caller: caller, request: request, ctx: ctx, key: key}
	context.AfterFunc(ctx, func() { r.close(q) })
	return q
}

// Resume lets the first message build on an earlier result, of which the client has sent the digests. Empty digests have no effect.
func (q *Query) Resume(digests string) (err error) {
	if digests == "" {
		return nil
	}
	if q.cached, err = live.ParseDigests(digests); err != nil {
		return errcode.Fail(errcode.BadParameter, "resume is invalid: %v; leave it out to get the whole result", err)
	}
	return nil
}

// Next waits for the first result, or until the result has changed. A run that has begun continues when ctx ends.
func (q *Query) Next(ctx context.Context) (Message, error) {
	for {
		watched, stop := q.caller.Watch(ctx)
		m, err := q.next(watched)
		needsRefresh := watched.Err() != nil && ctx.Err() == nil
		stop()
		if !needsRefresh || !errors.Is(err, context.Canceled) {
			return m, err
		}
	}
}

// next is one attempt of Next; ctx also ends when the caller's scope may have changed. It checks the scope after it has a result or an
// error, because a run may have read data that was written after the scope changed.
func (q *Query) next(ctx context.Context) (Message, error) {
	var leadErr error
	for {
		var newest result
		var changed <-chan struct{}
		if q.execution != nil {
			newest, changed = q.execution.latest()
		}
		moved, err := q.reattachIfNeeded()
		switch {
		case err != nil:
			return Message{}, err
		case moved:
			leadErr = nil
			continue
		case leadErr != nil:
			return Message{}, leadErr
		case newest.number > q.lastSeenRun && q.clock.Monotonic() > newest.endedAt+fabric.MaxHold: // its rows may have been erased since
			q.lastSeenRun = newest.number
			q.execution.requestRun()
			continue
		case newest.number > q.lastSeenRun:
			isFirst := !q.sentFirstResult
			if m := q.deliver(&newest); isFirst || len(m.Changes) > 0 {
				return m, nil
			}
			continue
		}
		select {
		case <-changed:
		case q.execution.leader <- struct{}{}: // a semaphore: this query is now the leader
			leadErr = q.execution.runAsLeader(ctx, q)
			<-q.execution.leader
		case <-ctx.Done():
			return Message{}, ctx.Err()
		}
	}
}

// reattachIfNeeded attaches the query to the execution of the caller's present scope, and reports whether the execution has changed.
func (q *Query) reattachIfNeeded() (moved bool, err error) {
	if err := q.caller.Refresh(); err != nil {
		return false, err
	}
	if scope := q.caller.Scope(); q.execution == nil || scope != q.key.Scope {
		return true, q.registry.attach(q, scope)
	}
	return false, nil
}

// deliver returns the message that updates the client to r, and records r as the client's result.
func (q *Query) deliver(r *result) Message {
	m := Message{Whole: true, Rows: r.rows}
	if q.sentFirstResult {
		m = Message{Changes: r.changesSince(q.baseRun, q.rows)}
	} else if q.cached != nil {
		if changes, ok := q.cached.Diff(r.rows); ok {
			m = Message{Changes: changes}
		}
		q.cached = nil
	}
	q.lastSeenRun, q.baseRun, q.rows, q.sentFirstResult = r.number, r.number, r.rows, true
	return m
}

// run runs the query once, and returns its rows, and the collections and the number of documents that it read.
func (q *Query) run() (rows []string, read map[string]bool, scanned int64, err error) {
	ctx, cancel := context.WithTimeout(q.ctx, runTimeout)
	defer cancel()
	var mu sync.Mutex
	read = map[string]bool{}
	bytes := 0
	scanned, err = q.caller.Run(ctx, func(collection string) {
		mu.Lock()
		defer mu.Unlock()
		read[collection] = true
	}, func(text []byte) error {
		if bytes += len(text); len(rows) == maxRows || bytes > maxBytes {
			return errcode.Fail(errcode.ResourceLimit, "the result of a live query has at most %d rows and %d MiB: add FILTER or LIMIT", maxRows, maxBytes>>20)
		}
		rows = append(rows, string(text))
		return nil
	})
	return rows, read, scanned, err
}
