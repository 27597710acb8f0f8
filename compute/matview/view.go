package matview

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/circuitrunner"
	"github.com/selvedge-db/selvedge/compute/livequery"
	"github.com/selvedge-db/selvedge/compute/materialized"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/value"
)

// retryPolicy returns the delays after consecutive failures.
func retryPolicy() backoff.Policy {
	return backoff.Policy{Min: 250 * time.Millisecond, Max: 5 * time.Second}
}

// view maintains one materialized query at this location. It keeps the result in an unreplicated collection, either incrementally from the
// fabric's log, or by running the whole query again (a refresh). Only its own goroutine writes those rows.
//
// Rows that only certain locations may hold are stored apart, in regions. Each region is a fabric.Fabric of its own, and the fabric that users
// see is their parent, with an empty Scope.Region. A collection or view with a Placement has its rows in the regions.
type view struct {
	core       *fabric.Core // the copy of the fabric on which it began
	views      *Views
	name       string
	definition Definition
	plan       *materialized.Plan
	fabric     *fabric.Fabric
	ctx        context.Context
	stop       context.CancelFunc
	status     *status
	wake       chan struct{} // holds an element when an idle view has to read the log

	readElsewhere atomic.Bool // a refresh has computed the name of a collection in another scope

	// Only the goroutine of the view uses these.
	skipped  map[string]string // the reason for each skipped document or row
	fallback fallback
	searched livequery.SearchIndexes

	mu      sync.Mutex
	indexes []fabric.IndexSpec // as they are defined
}

// startView starts the goroutine that maintains a materialized query.
func (v *Views) startView(name string, d Definition) *view {
	w := &view{views: v, name: name, definition: d, fabric: v.cfg.Fabric, core: v.cfg.Fabric.Core(), status: newStatus(v.cfg.Fabric), wake: make(chan struct{}, 1), indexes: d.Indexes}
	w.ctx, w.stop = context.WithCancel(v.ctx)
	var err error
	if w.plan, err = Analyse(w.fabric, d.Query, circuitrunner.KeyedCollections(w.fabric)...); err != nil {
		w.status.state.Fault = "the query cannot be materialized by this location: " + err.Error()
		close(w.status.done)
		return w
	}
	v.work.Go(func() {
		defer close(w.status.done)
		w.run()
	})
	return w
}

func (v *view) run() {
	maintain := func(ctx context.Context) (err error) {
		if v.definition.Placement != nil && v.fabric.Scope.Region == "" {
			return v.runInParent(ctx) // creates only an empty collection that routes reads to the regions
		}
		if v.views.cfg.Scopes == nil && slices.ContainsFunc(v.plan.Reads, v.isElsewhere) { // the dry run of an apply
			return v.runInParent(ctx)
		}
		err = cmp.Or(v.clearIfAsked(ctx), v.checkSourcesInRegion())
		// The view starts over when a state transfer has replaced the fabric's data, or when its mode has changed.
		for ctx.Err() == nil && (err == nil || fabric.CodeOf(err) == fabric.HistoryGone) {
			incremental, reason := v.mode()
			v.status.update(func(s *State) { s.Incremental, s.Because = incremental, reason })
			if incremental {
				err = v.runIncremental(ctx)
			} else if v.spans() {
				err = v.runSpanningRefreshes(ctx)
			} else {
				err = v.runRefreshes(ctx)
			}
		}
		return err
	}
	compute.Retry(v.ctx, v.views.cfg.Clock, retryPolicy(), maintain, v.recordFailure)
}

// recordFailure records why the rows are not up to date.
func (v *view) recordFailure(err error) {
	v.status.update(func(s *State) { s.Fault, v.status.unreachable = err.Error(), isUnreachable(err) })
	if v.definition.AcrossRegions && v.fabric.Scope.Region == "" { // the text may quote a region's values
		err = errors.New("see upkeep.error in its description")
	}
	v.views.cfg.Log.Warn("a materialized query is not up to date", "fabric", v.fabric.Name(), "query", v.name, "error", err)
}

// mode reports whether the view can be maintained incrementally, and if not, why.
func (v *view) mode() (incremental bool, reason string) {
	if v.plan.Circuit == nil { // the query has no incremental dataflow
		return false, v.plan.RefreshReason
	}
	// The view may have fallen back to full refreshes for a while.
	if v.fallback.count > 0 && v.views.cfg.Clock.Monotonic() < v.fallback.until {
		return false, v.fallback.reason
	}
	if i := slices.IndexFunc(v.plan.Circuit.Collections, v.isUnreadable); i >= 0 {
		return false, "it cannot read " + v.plan.Circuit.Collections[i]
	}
	if i := slices.IndexFunc(v.plan.Reads, v.isResident); i >= 0 {
		return false, "the documents of " + v.plan.Reads[i] + " stay in their regions"
	}
	reason = circuitrunner.CheckSources(v.fabric, v.plan.Circuit)
	return reason == "", reason
}

// isUnreadable reports whether materialized queries must not read a collection: it is hidden, holds the rows of a materialized
// query (Derived), or has its rows in regions that the definition has not asked to combine.
func (v *view) isUnreadable(collection string) bool {
	coll, exists := circuitrunner.Collection(v.fabric, collection)
	return v.views.cfg.Hidden(collection) || exists && coll.Derived || v.isResident(collection) && !v.definition.AcrossRegions
}

// maxSkipped is how many skipped documents and rows a view records.
const maxSkipped = 100

// unlistedLabel stands for all that were skipped beyond maxSkipped. It sorts after the other labels.
const unlistedLabel = "yet another document or row"

// markSkipped records that a document or row was skipped.
func (v *view) markSkipped(label string, err error) {
	if v.skipped == nil {
		v.skipped = map[string]string{}
	}
	if _, listed := v.skipped[label]; listed || len(v.skipped) < maxSkipped {
		v.skipped[label] = err.Error()
	} else {
		v.skipped[unlistedLabel] = "there were too many to list"
	}
	v.publishSkipped()
}

// clearSkipped undoes markSkipped.
func (v *view) clearSkipped(label string) {
	if _, exists := v.skipped[label]; exists {
		delete(v.skipped, label)
		v.publishSkipped()
	}
}

func (v *view) publishSkipped() {
	text := ""
	if skipped := slices.Sorted(maps.Keys(v.skipped)); len(skipped) > 0 {
		text = skipped[0] + " is left out: " + v.skipped[skipped[0]]
		if n := len(skipped) - 1; n > 0 {
			text += fmt.Sprintf(" (and %d more)", n)
		}
	}
	v.status.update(func(s *State) { s.LeftOut = text })
}

// hasLostRows reports whether a rejoin has deleted the view's collection, which only a new start creates again.
func (v *view) hasLostRows() bool {
	_, exists := v.fabric.Collection(v.name)
	return !exists && v.core != v.fabric.Core()
}

// ensureCollection creates the collection of the rows, and returns the ID of the key-value table for the view's internal state.
func (v *view) ensureCollection(ctx context.Context) (id fabric.TableID, err error) {
	if _, exists := v.fabric.Collection(v.name); !exists {
		if _, err := v.fabric.CreateCollection(ctx, v.definition.collectionSpec(v.name), nil); err != nil && fabric.CodeOf(err) != fabric.CollectionExists {
			return id, err
		}
	}
	coll, exists := v.fabric.Collection(v.name)
	if !exists || !coll.Derived {
		return id, fmt.Errorf("this location has another collection %s: drop it, or give the materialized query another name", v.name)
	}
	if !v.definition.owns(coll) { // dropObsolete has failed, and would replace the collection in the middle of this build
		return id, fmt.Errorf("the rows of the former query %s are not deleted yet; the location tries again", v.name)
	}
	return TableOf(coll), v.reconcileIndexes(ctx)
}

// setIndexes sets the defined indexes and applies them.
func (v *view) setIndexes(list []fabric.IndexSpec) {
	v.mu.Lock()
	v.indexes = list
	v.mu.Unlock()
	if _, exists := v.fabric.Collection(v.name); exists {
		if err := v.reconcileIndexes(v.ctx); err != nil && v.ctx.Err() == nil {
			v.views.cfg.Log.Warn("the indexes of a materialized query do not match its definition", "fabric", v.fabric.Name(), "query", v.name, "error", err)
		}
	}
}

// reconcileIndexes creates and drops indexes to match the definition.
func (v *view) reconcileIndexes(ctx context.Context) error {
	v.mu.Lock()
	wanted := map[string]fabric.IndexSpec{}
	for _, x := range v.indexes {
		wanted[x.Name] = x
	}
	v.mu.Unlock()
	coll, exists := v.fabric.Collection(v.name)
	if !exists {
		return nil
	}
	var errs error
	for _, x := range coll.Indexes {
		// An outdated definition must not replace an index that CreateIndex has built and is about to define.
		if spec, ok := wanted[x.Name]; ok && (sameIndex(spec, x.IndexSpec) || !v.isDefined(spec)) {
			delete(wanted, x.Name)
		} else {
			_, err := v.fabric.DropIndex(ctx, v.name, x.Name)
			errs = errors.Join(errs, err)
		}
	}
	for _, x := range wanted {
		_, _, err := v.fabric.CreateIndex(ctx, v.name, x)
		errs = errors.Join(errs, err)
	}
	return errs
}

// isDefined reports whether the catalogue still has this index for the view.
func (v *view) isDefined(spec fabric.IndexSpec) bool {
	defined, err := v.views.definitions()
	return err == nil && slices.ContainsFunc(defined[v.name].Indexes, func(x fabric.IndexSpec) bool { return sameIndex(x, spec) })
}

func sameIndex(a, b fabric.IndexSpec) bool {
	return value.Identical(schema.IndexValue(a.Normal()), schema.IndexValue(b.Normal()))
}
