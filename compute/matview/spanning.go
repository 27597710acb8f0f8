package matview

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/compute/circuitrunner"
	"github.com/selvedge-db/selvedge/compute/live"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/compute/scopelog"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/value"
)

// A spanning view reads other scopes than the one that stores its rows: a global view reads shards or regions, or a region's view joins
// global collections. No single log position says whether it is current. So it works in rounds, each of which reads all its logs to
// their ends, and a reader waits for a round that begins after its request.

// roundInterval is how often an idle view advances its log positions, and looks for new regions.
const roundInterval = 5 * time.Second

// Scopes reaches the other scopes of a fabric.
type Scopes interface {
	// Inputs returns the other scopes that have rows of some collections, as far as this location may follow them. Nil means all collections.
	Inputs(collections []string) ([]scopelog.Input, error)
	// Start starts a query over all regions, under their policies. It supplies the store.
	Start(ctx context.Context, r query.Request) (*query.Execution, error)
}

// isElsewhere reports whether another scope has the rows of a collection.
func (v *view) isElsewhere(collection string) bool {
	coll, exists := circuitrunner.Collection(v.fabric, collection)
	return exists && (coll.Placement != nil) == (v.fabric.Scope.Region == "")
}

// spans reports whether this is a spanning view. One that computes the names of collections may become one.
func (v *view) spans() bool {
	if v.fabric.Scope.Region == "" && !v.fabric.Schema().HasPlaced() {
		return false
	}
	if v.views.cfg.Scopes == nil || v.plan == nil || v.definition.Placement != nil && v.fabric.Scope.Region == "" {
		return false
	}
	return v.readElsewhere.Load() || v.plan.ReadsViews && v.fabric.Scope.Region != "" || slices.ContainsFunc(v.plan.Reads, v.isElsewhere)
}

// isAwaitedInRounds reports whether readers wait for a spanning view. They do if it would be incremental over plain collections.
func (v *view) isAwaitedInRounds() bool { return v.spans() && v.hasCircuit() }

func (v *view) hasCircuit() bool {
	return v.plan.Circuit != nil && circuitrunner.CheckSources(v.fabric, v.plan.Circuit) == ""
}

// isResident reports whether this fabric must not store the documents of a collection, as the state of a circuit would.
func (v *view) isResident(collection string) bool {
	p := scope.Placement(v.fabric, collection)
	return v.fabric.Scope.Region == "" && p != nil && p.ShardBy == ""
}

// rounds wakes a spanning view when its next round is due.
type rounds struct {
	view        *view
	collections []string // nil for all
	others      []scopelog.Input
	all         []scopelog.Input // with the view's own scope
	watch       *scopelog.Watch
	changed     chan struct{}
}

func (v *view) openRounds() (r *rounds, err error) {
	r = &rounds{view: v, changed: make(chan struct{}, 1)}
	if !v.plan.ReadsUnnamed() {
		r.collections = v.plan.Reads
	}
	if r.others, err = v.views.cfg.Scopes().Inputs(r.collections); err != nil {
		return nil, err
	}
	if err := v.noteRegions(v.ctx); err != nil {
		return nil, err
	}
	own := scopelog.Input{Collections: r.collections, Open: func(context.Context) (*fabric.Fabric, error) { return v.fabric, nil }}
	r.all, r.watch = append(slices.Clip(r.others), own), v.views.followers.NewWatch(r.changed)
	if names := v.definitionsRead(); names != nil && !v.hasCircuit() {
		parent := func(context.Context) (*fabric.Fabric, error) { return scope.DefiningFabric(v.fabric) }
		r.all = append(r.all, scopelog.Input{Collections: names, Open: parent})
	}
	r.watch.Add(v.views.cfg.Clock, r.all, live.ReadSet{Collections: live.ConditionsOf(v.definition.Query, value.Null())})
	v.status.setWatch(nil)
	return r, nil
}

// begin returns the number of a new round. If the regions have changed, the view must start over instead.
func (r *rounds) begin() (number uint64, ok bool) {
	number = r.view.status.requestedRound()
	now, err := r.view.views.cfg.Scopes().Inputs(r.collections)
	return number, err == nil && r.view.spans() && slices.EqualFunc(now, r.others, scopelog.Input.Equal)
}

// wait returns when a reader asks for a round, after a change, or after a time.
func (r *rounds) wait(ctx context.Context, changed <-chan struct{}, timeout time.Duration) (woken bool) {
	timer := r.view.views.cfg.Clock.Timer(timeout)
	defer timer.Stop()
	select {
	case <-r.view.wake:
		return true
	case <-changed:
	case <-timer.C():
	case <-ctx.Done():
	}
	return false
}

// runSpanningCircuit is runCircuit for a spanning view. It returns nil when the regions have changed.
func (v *view) runSpanningCircuit(ctx context.Context, id fabric.TableID) error {
	r, err := v.openRounds()
	if err != nil {
		return err
	}
	defer r.watch.Close()
	w, runner, err := v.openCircuit(id, r.others)
	if err != nil {
		return err
	}
	for ctx.Err() == nil {
		number, ok := r.begin()
		if !ok {
			return nil
		}
		runner.Mark()
		idle := false
		for reached := false; !reached; reached = runner.HasReachedMark() {
			if idle, err = v.step(ctx, w, runner); err != nil {
				return err
			}
			v.status.finishRound(0)
		}
		if v.status.finishRound(number); idle {
			r.wait(ctx, r.changed, roundInterval)
		}
	}
	return ctx.Err()
}

// runSpanningRefreshes is runRefreshes for a spanning view. A round refreshes only if a source has changed.
func (v *view) runSpanningRefreshes(ctx context.Context) error {
	if err := v.dropCircuit(ctx); err != nil {
		return err
	}
	r, err := v.openRounds()
	if err != nil {
		return err
	}
	defer r.watch.Close()
	var readers []*scopelog.Reader
	for _, in := range r.all {
		readers = append(readers, &scopelog.Reader{Input: in})
	}
	clock := v.views.cfg.Clock
	for dueAt, failed := time.Duration(0), false; ctx.Err() == nil; {
		number, ok := r.begin()
		if incremental, reason := v.mode(); !ok || incremental || reason != v.status.get().Because {
			return nil
		}
		core, order := v.fabric.Core(), v.fabric.NewestOrder()
		var cooldown time.Duration
		if changed, began := skipChanges(ctx, readers), clock.Monotonic(); changed || v.searchIndexesChanged() || (failed || v.plan.TimeDependent) && began >= dueAt {
			err := v.refreshSpanning(ctx)
			cooldown, dueAt = cooldownFactor*(clock.Monotonic()-began), began+timeDependentInterval
			if failed = err != nil; ctx.Err() != nil || isUnreachable(err) || v.lacksIndex(err) || fabric.CodeOf(err) == fabric.HistoryGone {
				return err
			} else if failed {
				v.recordFailure(err)
				cooldown = max(cooldown, failedCooldown)
			}
		}
		if !failed {
			if err := v.markCaughtUp(ctx, core, order); err != nil {
				return err
			}
			v.status.finishRound(number)
		} else if err := v.clearIfAsked(ctx); err != nil {
			return err
		}
		if env.Sleep(ctx, clock, cooldown) == nil && !r.wait(ctx, nil, minCooldown) {
			r.wait(ctx, r.changed, roundInterval)
		}
	}
	return ctx.Err()
}

// skipChanges moves the readers to the ends of their logs, and reports whether anything may have changed.
func skipChanges(ctx context.Context, readers []*scopelog.Reader) (changed bool) {
	changed = slices.ContainsFunc(readers, func(r *scopelog.Reader) bool { return r.Position == "" })
	pages, errs := scopelog.ReadAll(ctx, readers, func(int) scopelog.Request { return scopelog.Request{} })
	for i, page := range pages {
		changed = changed || errs[i] != nil || len(page.Changes) > 0
		if errs[i] != nil || len(page.Changes) > 0 && page.Order < page.Newest {
			readers[i] = &scopelog.Reader{Input: readers[i].Input} // the next round refreshes again, instead of reading a backlog
		}
	}
	return changed
}

// refreshSpanning removes the rows if a policy no longer lets this location compute them.
func (v *view) refreshSpanning(ctx context.Context) error {
	select {
	case v.views.cfg.RefreshSlots <- struct{}{}:
		defer func() { <-v.views.cfg.RefreshSlots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	v.clearSkipped(unlistedLabel)
	_, err := v.refresh(ctx)
	if err != nil && errcode.From(err).Code == errcode.OutsideRegion {
		return errors.Join(err, v.replaceRows(ctx, nil))
	}
	return err
}

// isUnreachable reports whether an error says that another scope does not answer for now.
func isUnreachable(err error) bool {
	if err == nil {
		return false
	}
	code := errcode.From(err).Code
	if errors.Is(err, circuitrunner.ErrInput) {
		return code != errcode.OutsideRegion
	}
	return code == errcode.RegionUnreachable || code == errcode.DeadlineExceeded || code == errcode.ShuttingDown || code == errcode.ReadOnly
}

// awaitRound returns after a round that has begun after the call, or when the view has failed for another reason than a missing scope.
func (v *view) awaitRound(ctx context.Context) error {
	s := v.status
	s.mu.Lock()
	s.requested++
	number := s.requested
	s.mu.Unlock()
	v.wakeUp()
	return s.await(ctx, func() bool { return s.finished >= number || s.state.Fault != "" && !s.unreachable || !v.spans() })
}

// wakeUp makes an idle view read its logs.
func (v *view) wakeUp() {
	select {
	case v.wake <- struct{}{}:
	default:
	}
}

func (s *status) requestedRound() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requested
}

// finishRound releases the readers that wait for this round or an earlier one. The view works again, so its fault is cleared.
func (s *status) finishRound(number uint64) {
	s.update(func(state *State) { s.finished, state.Fault = max(s.finished, number), "" })
}

// SpanningSources returns the collections of a materialized query whose readers have to wait for other scopes, and otherwise nil.
func (v *Views) SpanningSources(name string) []string {
	if w := v.find(name); w != nil && w.isAwaitedInRounds() {
		return w.plan.Reads
	}
	return nil
}
