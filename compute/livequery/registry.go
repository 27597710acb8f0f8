package livequery

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/compute/circuitrunner"
	"github.com/selvedge-db/selvedge/compute/live"
	"github.com/selvedge-db/selvedge/compute/scopelog"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/query"
)

// Registry deduplicates live queries, which keep a client's result up to date as the data changes. If many clients at a location open
// the same dashboard, each has a Query, but those with equal Scopes (fabric and permissions) share one execution. The execution
// watches for changes and recomputes the result in numbered runs. The zero value is ready for concurrent use.
type Registry struct {
	dispatchers Dispatchers        // read each fabric's change feed for the watches
	followers   scopelog.Followers // do the same for other scopes
	quota       quota

	mu         sync.Mutex
	executions map[executionKey]*execution
	regional   map[*liveCircuit]bool // the running circuits whose state has rows of regions or shards

	once           sync.Once
	dynamicReaders []string // query functions that read the documents that their arguments name
}

// executionKey is equal for the queries that can share an execution.
type executionKey struct {
	Scope
	text, bind, options string
	refreshInterval     time.Duration
}

// attach makes q share the execution for scope, which it creates if necessary. q leaves its previous execution, if it has one, as when
// the client's permissions have changed.
func (r *Registry) attach(q *Query, scope Scope) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if q.closed {
		return q.ctx.Err()
	}
	key := q.key
	key.Scope = scope
	e := r.executions[key]
	if e == nil || e.watch.Err() != nil {
		watch, err := r.dispatchers.Open(scope.Fabric)
		if err != nil {
			return errcode.From(err)
		}
		e = newExecution(key, watch)
		e.otherScopes = r.followers.NewWatch(watch.changed)
		if r.executions == nil {
			r.executions = map[executionKey]*execution{}
		}
		r.executions[key] = e
	}
	e.refs++
	r.release(q.execution)
	q.execution, q.key, q.baseRun = e, key, 0 // 0: the client's current rows come from no run of e
	e.mu.Lock()
	// Skip the runs that have already begun, because they may lack what the client has written.
	q.lastSeenRun, e.needsFirstResult = e.runs, true
	e.mu.Unlock()
	e.requestRun()
	return nil
}

// close detaches a query whose connection has ended.
func (r *Registry) close(q *Query) {
	r.mu.Lock()
	defer r.mu.Unlock()
	q.closed = true
	r.release(q.execution)
}

// release drops a reference to an execution, which may be nil. The caller holds r.mu.
func (r *Registry) release(e *execution) {
	if e == nil {
		return
	}
	if e.refs--; e.refs > 0 {
		return
	}
	e.stop()
	e.watch.Close()
	e.otherScopes.Close()
	if r.executions[e.key] == e {
		delete(r.executions, e.key)
	}
}

// runCircuit starts a circuit in the background.
func (r *Registry) runCircuit(ctx context.Context, c *liveCircuit, env circuitrunner.Env) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.regional == nil {
		r.regional = map[*liveCircuit]bool{}
	}
	if c.fabric.Scope.Region != "" || len(env.Inputs) > 0 {
		r.regional[c] = true
	}
	go func() {
		c.run(ctx, env)
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.regional, c)
	}()
}

// StopCircuits deletes the state that live queries keep in a fabric of the rows of regions and shards. A circuit stores a removal only
// with a later spill, so the purge of an erased subject cannot wait for it. The queries run in full until they have new circuits.
func (r *Registry) StopCircuits(ctx context.Context, f *fabric.Fabric) error {
	r.mu.Lock()
	circuits := slices.DeleteFunc(slices.Collect(maps.Keys(r.regional)), func(c *liveCircuit) bool { return c.fabric != f })
	r.mu.Unlock()
	for _, c := range circuits {
		c.purged.Store(true)
		c.stop()
	}
	for _, c := range circuits {
		select {
		case <-c.done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// readsDynamically reports whether a query may read collections whose names come from data, as in DOCUMENT(order.customerId).
func (r *Registry) readsDynamically(request *Request) bool {
	r.once.Do(func() {
		for _, f := range query.Functions() {
			if f.Reads {
				r.dynamicReaders = append(r.dynamicReaders, f.Name)
			}
		}
	})
	text := strings.ToUpper(request.Text)
	if !slices.ContainsFunc(r.dynamicReaders, func(name string) bool { return strings.Contains(text, name) }) {
		return false
	}
	_, readsAny := live.CollectionsOf(request.Text, request.Bind) // the word may be part of a name, such as "documents"
	return readsAny
}
