package matview

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/compute/circuitrunner"
	"github.com/selvedge-db/selvedge/compute/live"
	"github.com/selvedge-db/selvedge/compute/livequery"
	"github.com/selvedge-db/selvedge/compute/materialized"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/value"
)

// Limits of a full refresh.
const (
	maxResultRows  = 100_000
	maxResultBytes = 64 << 20
	// maxCommitRows is how many rows change in one commit.
	maxCommitRows  = 50_000
	refreshTimeout = time.Minute
	// After a refresh a view cools down for cooldownFactor times as long as the refresh took, so that it uses at most a fifth of a
	// core.
	cooldownFactor = 4
	minCooldown    = 50 * time.Millisecond
	// failedCooldown replaces minCooldown after a failure. The next refresh then waits for a change or for retryInterval.
	failedCooldown = time.Second
	// timeDependentInterval is how often a query is refreshed whose result depends on the time.
	timeDependentInterval = 10 * time.Second
	// retryInterval is how often a failed refresh is repeated without a change, since memory or disk may have been short.
	retryInterval = time.Minute
)

// runRefreshes maintains a materialized view by full refreshes: whenever something that the query reads has changed, it reruns the
// whole query and stores the differences. It returns nil when view.mode has changed, for example to incremental.
func (v *view) runRefreshes(ctx context.Context) error {
	if err := v.dropCircuit(ctx); err != nil {
		return err
	}
	watch, err := v.views.watches.Open(v.fabric)
	if err != nil {
		return err
	}
	defer watch.Close()
	v.status.setWatch(watch)
	clock := v.views.cfg.Clock
	var watched map[string]bool
	for {
		if incremental, _ := v.mode(); incremental {
			return nil
		}
		select {
		case v.views.cfg.RefreshSlots <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
		// The refresh will include all commits up to the local sequence number order. core identifies the copy of the fabric that
		// the number refers to, because a snapshot from another location can replace that copy.
		began, core, order := clock.Monotonic(), v.fabric.Core(), v.fabric.NewestOrder()
		round, spanned := v.status.requestedRound(), v.spans()
		v.clearSkipped(unlistedLabel) // the refresh tries all rows again
		read, err := v.refresh(ctx)
		if <-v.views.cfg.RefreshSlots; spanned || v.spans() {
			return nil
		}
		if err == nil {
			err = v.forgetRegions(ctx)
		}
		if err != nil && ctx.Err() == nil && !v.lacksIndex(err) && fabric.CodeOf(err) != fabric.HistoryGone { // it will probably fail until the data change
			v.recordFailure(err)
			if err := v.clearIfAsked(ctx); err != nil { // steady changes may leave no time to wait
				return err
			}
			err = v.waitUntilDue(ctx, watch, max(failedCooldown, cooldownFactor*(clock.Monotonic()-began)), retryInterval)
			if err == nil {
				continue
			}
		}
		if err != nil {
			return err
		}
		if incremental, reason := v.mode(); incremental || reason != v.status.get().Because { // the reason for full refreshes has changed
			return nil
		}
		if err := v.markCaughtUp(ctx, core, order); err != nil {
			return err
		}
		v.status.finishRound(round)
		// The watch begins with all collections. Narrow it to those that the query has read, and update it when the query reads a new one.
		wasNarrowed := watched != nil
		if grown := slices.ContainsFunc(slices.Collect(maps.Keys(read)), func(name string) bool { return !watched[name] }); grown || !wasNarrowed {
			watched = read
			watch.Narrow(v.readSet(read))
			if wasNarrowed {
				continue // a collection that is read for the first time was not watched
			}
		}
		if err := v.waitUntilDue(ctx, watch, max(minCooldown, cooldownFactor*(clock.Monotonic()-began)), timeDependentInterval); err != nil {
			return err
		}
	}
}

// dropCircuit deletes the state of incremental maintenance (the circuit), because it would not match the rows after a refresh.
// It creates the view's collection if necessary.
func (v *view) dropCircuit(ctx context.Context) error {
	id, err := v.ensureCollection(ctx)
	if err != nil {
		return err
	}
	v.skipped = nil // clears the reported list of documents and rows that were left out
	v.publishSkipped()
	return circuitrunner.DropTable(ctx, v.fabric, id)
}

// readSet returns what to watch for a query that reads these collections.
func (v *view) readSet(names map[string]bool) live.ReadSet {
	out := live.ReadSet{Everything: v.plan.ReadsAnyCollection, Collections: map[string]live.Filter{}}
	conditions := live.ConditionsOf(v.definition.Query, value.Null())
	for name := range names {
		out.Collections[name] = conditions[name]
	}
	for _, name := range v.definitionsRead() {
		out.Collections[name] = nil
	}
	return out
}

// waitUntilDue waits for the cooldown, and then for a change. If the last refresh failed or the result depends on the time, it
// waits for the change at most for interval.
func (v *view) waitUntilDue(ctx context.Context, watch *livequery.Watch, cooldown, interval time.Duration) error {
	clock := v.views.cfg.Clock
	timer := clock.Timer(cooldown)
	defer timer.Stop()
	select {
	case <-timer.C():
	case <-ctx.Done():
		return ctx.Err()
	}
	var expired <-chan time.Time
	if v.plan.TimeDependent || interval == retryInterval {
		timer.Reset(interval)
		expired = timer.C()
	}
	var wake <-chan struct{}
	if interval == retryInterval { // an erasure may need the rows of a failed view deleted
		wake = v.wake
	}
	var poll env.Timer
	var pollDue <-chan time.Time
	if v.plan.Searches {
		poll = clock.Timer(livequery.PollInterval)
		defer poll.Stop()
		pollDue = poll.C()
	}
	for {
		select {
		case <-pollDue:
			if v.searchIndexesChanged() {
				return nil
			}
			poll.Reset(livequery.PollInterval)
		case <-watch.Changed():
			return watch.Err()
		case <-wake:
			if err := v.clearIfAsked(ctx); err != nil {
				return err
			}
		case <-expired:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// refresh runs the query and writes the rows that differ from its result. It returns the collections that the query read.
func (v *view) refresh(ctx context.Context) (read map[string]bool, err error) {
	v.searchIndexesChanged() // this refresh includes the change
	result, read, err := v.runQuery(ctx)
	if err != nil {
		return nil, err
	}
	return read, v.replaceRows(ctx, result)
}

// replaceRows writes the differences between the stored rows and a result, which it changes.
func (v *view) replaceRows(ctx context.Context, result map[string]value.Value) (err error) {
	var writes []fabric.Write
	growth := 0 // in bytes
	snapshot := v.fabric.View()
	err = snapshot.Each(v.name, "", false, func(d fabric.Document) bool {
		row, exists := result[d.Key]
		switch {
		case !exists:
			writes = append(writes, v.rowRemoval(d.Key))
		case bytes.Equal(value.AppendJSON(nil, row), d.Text):
			delete(result, d.Key)
			return true
		}
		growth -= len(d.Text)
		return true
	})
	_ = snapshot.Close() // it was only read
	if err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(result)) {
		writes = append(writes, fabric.NewWrite(fabric.Upsert, v.name, key, result[key]))
		growth += len(value.AppendJSON(nil, result[key]))
	}
	if check := v.views.cfg.CheckGrowth; check != nil && growth > 0 {
		if err := check(); err != nil {
			return err
		}
	}
	for part := range slices.Chunk(writes, maxCommitRows) { // usually there is one part
		commit := func() error {
			_, err := v.fabric.Commit(ctx, fabric.Transaction{Writes: part, Derived: true})
			return err
		}
		if len(part) < len(writes) {
			v.status.markIncomplete() // between these commits, the rows are a mix of two results
		}
		if err := v.commitRows(part, commit); err != nil {
			return err
		}
	}
	return nil
}

// runQuery runs the query, and returns its rows by key and the collections that it read.
func (v *view) runQuery(ctx context.Context) (map[string]value.Value, map[string]bool, error) {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	var mu sync.Mutex // a query reads on several goroutines
	read := map[string]bool{}
	c := &v.views.cfg
	grouped := ""
	if v.isAwaitedInRounds() { // over plain collections, a circuit would assign the keys
		grouped = materialized.GroupedQuery(v.definition.Query)
	}
	run, end, err := v.startQuery(ctx, query.Request{Text: cmp.Or(grouped, v.definition.Query), Region: v.fabric.Scope.Region,
		Fabric: c.Area, Store: v.views.visibleStore, Options: query.Options{Stream: true},
		Access: func(collection string, write bool) error {
			if write {
				return fmt.Errorf("a materialized query only reads, this one writes to %s", collection)
			}
			if v.isUnreadable(collection) {
				return fmt.Errorf("a materialized query cannot read %s", collection)
			}
			if v.isElsewhere(collection) {
				v.readElsewhere.Store(true)
			}
			mu.Lock()
			defer mu.Unlock()
			read[collection] = true
			return nil
		}})
	if err != nil {
		return nil, nil, err
	}
	defer end()
	out, bytes := map[string]value.Value{}, 0
	var keys materialized.ResultKeys
	for more := true; more; {
		var list []value.Value
		if list, more, err = run.Values(ctx, 1000); err != nil {
			return nil, nil, err
		}
		for _, row := range list {
			var key string
			if grouped != "" {
				key, row = materialized.SplitGroup(row)
			} else {
				key = keys.Next(row)
			}
			key, row = materialized.RegionKey(v.fabric.Scope.Region, key), materialized.Row(row)
			if bytes += len(key) + row.Memory(); len(out) == maxResultRows || bytes > maxResultBytes {
				return nil, nil, fmt.Errorf("the result has more than %d rows or %d MiB, the limit for a query that needs full refreshes: add FILTER or LIMIT",
					maxResultRows, maxResultBytes>>20)
			}
			out[key] = row
		}
	}
	mu.Lock()
	defer mu.Unlock()
	return out, read, nil
}

// startQuery waits for the tenant's share of the processor and starts a query. Unless it fails, the caller must call end.
func (v *view) startQuery(ctx context.Context, r query.Request) (run *query.Execution, end func(), err error) {
	start := v.views.cfg.Queries.Start
	if v.spans() && v.fabric.Scope.Region == "" {
		if err := v.noteRegions(ctx); err != nil {
			return nil, nil, err
		}
		start = v.views.cfg.Scopes().Start
	}
	cpuSlot, release := v.views.cfg.Turn(ctx)
	r.Turn = cpuSlot
	if run, err = start(ctx, r); err != nil {
		release(0)
		return nil, nil, err
	}
	return run, func() {
		charged := run.Settled() // the CPU time that the run has already charged
		_ = run.Close()          // closing only frees memory
		release(charged)
	}, nil
}
