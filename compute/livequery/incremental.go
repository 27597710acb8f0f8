package livequery

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/compute/circuit"
	"github.com/selvedge-db/selvedge/compute/circuitrunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/backoff"
)

// A live query sends its clients a new result when the data changes. At first it is rerun in full each time (a "run"). If runs are
// expensive, this file switches to incremental view maintenance: it builds a circuit, a dataflow of stateful operators that updates the
// result from the changed documents. Runs remain the fallback while the circuit is being built, lags or has failed.
//
// Clients that share a query's result share an execution. Their goroutines take turns as its leader, which computes the result for all.

const (
	// buildThreshold is how many documents a run must read to justify a circuit.
	buildThreshold = 1000
	// buildFactor delays a build, which scans all sources, until the runs so far have read 1/buildFactor as many documents.
	buildFactor = 10
	// maxSteps bounds the work of a circuit for one result, and while it holds a build slot.
	maxSteps = 8
)

// Choose returns the plan of a circuit that maintains a live query, or else the reason why the query must be rerun after each
// change. strong means that the client asks for linearizable reads.
func Choose(f *fabric.Fabric, r Request, strong bool) (plan *circuit.Plan, reason string) {
	switch plan, reason = circuit.CompileText(r.Text, r.Bind, circuitrunner.KeyedCollections(f)...); {
	case plan == nil:
	case strong:
		reason = "it asks for strong reads"
	case r.Options.FailOnWarning:
		reason = "it has the option failOnWarning"
	case slices.ContainsFunc(plan.Collections, func(name string) bool { return strings.HasPrefix(name, "_") }):
		reason = "it reads a system collection"
	default:
		reason = circuitrunner.CheckSources(f, plan)
	}
	if reason != "" {
		return nil, reason
	}
	return plan, ""
}

// strategy decides whether an execution gets its next result from a circuit or from a full run. Only the leader uses it.
type strategy struct {
	circuit   *liveCircuit  // nil for none
	scanned   int64         // documents that runs have read since the last build
	failures  int           // how many circuits have failed, for the backoff
	notBefore time.Duration // the earliest next build, in monotonic time
}

// evaluate returns the present rows, and the collections that a run has read for them. first is set for a client's first result.
func (e *execution) evaluate(q *Query, first bool) (rows []string, read map[string]bool, err error) {
	s := &e.strategy
	if e.usesCircuit(q, first) {
		rows, ready, err := s.circuit.rows()
		if ready {
			return rows, nil, nil
		}
		if err != nil { // if the query itself is at fault, the full run reports the error
			s.dropCircuit(q, err)
		}
	}
	rows, read, scanned, err := q.run()
	if s.scanned += scanned; err == nil && s.circuit == nil && scanned > buildThreshold && q.clock.Monotonic() >= s.notBefore {
		e.build(q)
	}
	return rows, read, err
}

// usesCircuit reports whether the execution has a circuit that can replace the next run.
func (e *execution) usesCircuit(q *Query, first bool) bool {
	c := e.strategy.circuit
	if c == nil || q.caller.Scope() != e.key.Scope || first && c.readsMaterialized() { // the Scope changes with the caller's permissions
		return false
	}
	env, readable := q.caller.CircuitEnv(c.plan.Collections) // their properties may have changed since the build
	if cmp.Or(env.Home, e.key.Fabric) != c.fabric {          // the region has moved between machines
		c.stop()
		e.strategy.circuit = nil
		return false
	}
	return readable
}

func (s *strategy) dropCircuit(q *Query, cause error) {
	purged := s.circuit.purged.Load()
	if s.circuit = nil; !purged && !errors.Is(cause, circuitrunner.ErrRebuild) {
		s.failures++
		s.notBefore = q.clock.Monotonic() + backoff.Policy{Min: time.Minute, Max: time.Hour}.Delay(s.failures)
	}
}

// build starts a circuit in the background, if the query can have one.
func (e *execution) build(q *Query) {
	s, f := &e.strategy, e.key.Fabric
	plan, _ := Choose(f, q.request, e.key.Strong)
	if plan == nil {
		return
	}
	env, readable := q.caller.CircuitEnv(plan.Collections)
	if f = cmp.Or(env.Home, f); !readable || circuitrunner.SourceSize(e.ctx, f, plan, env.Inputs) > buildFactor*s.scanned {
		return
	}
	if q.caller.Scope() != e.key.Scope || !q.registry.quota.admit(e.key.Tenant) {
		return
	}
	ctx, stop := context.WithCancel(e.ctx)
	s.scanned, s.circuit = 0, &liveCircuit{stop: stop, fabric: f, plan: plan, quota: &q.registry.quota, tenant: e.key.Tenant,
		requests: make(chan chan<- circuitReply), done: make(chan struct{}), buildSteps: max(2, maxSteps/(1+len(env.Inputs)))}
	q.registry.runCircuit(ctx, s.circuit, env)
}

// liveCircuit is the circuit of an execution. Its goroutine builds it, and then brings it up to date whenever the leader asks.
type liveCircuit struct {
	fabric   *fabric.Fabric
	plan     *circuit.Plan
	quota    *quota
	tenant   string
	requests chan chan<- circuitReply // has a receiver while the circuit is built and has no backlog
	stop     context.CancelFunc
	done     chan struct{}
	err      error       // why it has ended
	purged   atomic.Bool // it was stopped for an erasure, which is no failure

	buildSteps int // fewer than maxSteps if each step scans several scopes
}

// circuitReply has the current rows if ready is set. Otherwise the leader has to run the query.
type circuitReply struct {
	rows  []string
	ready bool
	err   error // ends the circuit
}

// readsMaterialized reports whether a source is a materialized query. A run waits until such a source has a new client's writes; a circuit does not.
func (c *liveCircuit) readsMaterialized() bool {
	return slices.ContainsFunc(c.plan.Collections, func(name string) bool {
		coll, exists := circuitrunner.Collection(c.fabric, name)
		return exists && coll.Derived
	})
}

// rows returns a result that includes all durable commits. An error says that the circuit has ended.
func (c *liveCircuit) rows() (rows []string, ready bool, err error) {
	reply := make(chan circuitReply, 1)
	select {
	case c.requests <- reply:
		a := <-reply
		return a.rows, a.ready, a.err
	case <-c.done:
		return nil, false, c.err
	default:
		return nil, false, nil
	}
}

func (c *liveCircuit) run(ctx context.Context, env circuitrunner.Env) {
	defer close(c.done)
	defer c.stop()
	// The sink keeps the result in memory. The circuit's state spills to a temporary table.
	s := &scratchSink{quota: c.quota, tenant: c.tenant, id: c.fabric.Streams().Tables().NewScratch(), fabric: c.fabric}
	defer s.close(ctx)
	if s.table, c.err = circuitrunner.OpenTable(c.fabric, s.id); c.err != nil {
		return
	}
	var runner *circuitrunner.Runner
	for runner, c.err = circuitrunner.New(env, c.plan, s.table, s, circuitrunner.Progress{}); c.err == nil; {
		if c.err = c.catchUp(ctx, runner); c.err == nil {
			c.err = c.serve(ctx, runner, s)
		}
	}
}

// catchUp builds the circuit, or applies a backlog of changes.
func (c *liveCircuit) catchUp(ctx context.Context, runner *circuitrunner.Runner) (err error) {
	for current := false; !current && err == nil; {
		select {
		case c.quota.buildSlots <- struct{}{}:
			current, err = c.advance(ctx, runner, c.buildSteps)
			<-c.quota.buildSlots
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return err
}

// serve answers the leader. It returns nil when the circuit has a backlog.
func (c *liveCircuit) serve(ctx context.Context, runner *circuitrunner.Runner, s *scratchSink) error {
	for {
		select {
		case reply := <-c.requests:
			current, err := c.advance(ctx, runner, maxSteps)
			if !current || len(s.rows) > maxRows || s.bytes > maxBytes {
				reply <- circuitReply{err: err}
				return err
			}
			reply <- circuitReply{rows: slices.Clone(s.rows), ready: true}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// advance runs a bounded number of steps, and reports whether the result then includes all commits that were durable before the call.
func (c *liveCircuit) advance(ctx context.Context, runner *circuitrunner.Runner, steps int) (current bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, runTimeout)
	defer cancel()
	runner.Mark()
	for i := 0; i < steps && !current && err == nil; i++ {
		_, err = runner.Step(ctx)
		current = err == nil && runner.HasReachedMark()
	}
	return current, err
}
