package matview

import (
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/compute/circuit"
	"github.com/selvedge-db/selvedge/compute/circuitrunner"
	"github.com/selvedge-db/selvedge/compute/livequery"
	"github.com/selvedge-db/selvedge/compute/materialized"
	"github.com/selvedge-db/selvedge/compute/scopelog"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/backoff"
)

// fallback says why and for how long a materialized view reruns its whole query (full refreshes), although it has a circuit: a
// dataflow that could maintain it incrementally.
type fallback struct {
	reason string
	until  time.Duration // monotonic
	count  int           // fallbacks since the circuit last had a consistent result
}

// runIncremental builds the view's rows and then applies each change of its sources, the collections that its query reads. It
// returns nil when the view has to start over.
func (v *view) runIncremental(ctx context.Context) error {
	id, err := v.ensureCollection(ctx)
	if err != nil {
		return err
	}
	switch err := v.runCircuit(ctx, id); {
	case errors.Is(err, circuitrunner.ErrRebuild):
		v.status.markIncomplete()
		return circuitrunner.DropTable(ctx, v.fabric, id) // without its stored state, the circuit builds the rows again
	case errors.Is(err, circuit.ErrDamaged):
		return errors.Join(err, circuitrunner.DropTable(ctx, v.fabric, id))
	case errors.Is(err, materialized.ErrKeyCollision), errors.Is(err, errRowFailed), errors.Is(err, circuitrunner.ErrStateTooLarge) && !v.plan.HasSourceKeys(),
		errors.Is(err, circuitrunner.ErrInput) && !isUnreachable(err): // the policy of a shard keeps its documents from this location
		// Fall back to full refreshes for a while. A view whose rows take the keys of their source documents or groups does not do so
		// for its size alone, because a full refresh would assign different keys.
		count := v.fallback.count + 1
		delay := backoff.Policy{Min: time.Minute, Max: time.Hour}.Delay(count)
		v.fallback = fallback{err.Error(), v.views.cfg.Clock.Monotonic() + delay, count}
		return nil
	default:
		return err
	}
}

// runCircuit runs the circuit until it fails.
func (v *view) runCircuit(ctx context.Context, id fabric.TableID) error {
	if v.spans() {
		return v.runSpanningCircuit(ctx, id)
	}
	watch, err := v.openWatch()
	if err != nil {
		return err
	}
	defer watch.Close()
	w, runner, err := v.openCircuit(id, nil)
	if err != nil {
		return err
	}
	v.status.update(func(s *State) { s.Fault, s.Complete = "", w.checkpoint.isComplete() && !IsUnbuilt(v.fabric, v.name) })
	for !v.spans() { // a source may be created again with a placement
		idle, err := v.step(ctx, w, runner)
		if err == nil && runner.IsExact() {
			err = v.forgetRegions(ctx)
		}
		if err == nil && idle {
			err = v.waitForChanges(ctx, watch, runner.Feed)
		}
		if err != nil {
			return err
		}
	}
	return circuitrunner.ErrRebuild
}

// openCircuit continues from the stored checkpoint.
func (v *view) openCircuit(id fabric.TableID, inputs []scopelog.Input) (*writer, *circuitrunner.Runner, error) {
	w, err := openWriter(v, id)
	if err != nil {
		return nil, nil, err
	}
	w.inputs = inputs
	cfg := &v.views.cfg
	env := circuitrunner.Env{AcquireCPU: cfg.Turn, Engine: cfg.Queries, FabricKey: cfg.Area, Inputs: inputs}
	runner, err := circuitrunner.New(env, v.plan.Circuit, w.table, w, w.checkpoint.Progress)
	return w, runner, err
}

// step applies the next changes, and tells the readers if the result is then consistent.
func (v *view) step(ctx context.Context, w *writer, runner *circuitrunner.Runner) (idle bool, err error) {
	if idle, err = runner.Step(ctx); err != nil || !runner.IsExact() {
		return idle, err
	}
	if w.checkpoint.Staging { // a rebuild has reached a consistent result, which replaces the old rows
		if err := w.swap(ctx); err != nil {
			return false, err
		}
	}
	if len(v.skipped) == 1 && v.skipped[unlistedLabel] != "" {
		return false, circuitrunner.ErrRebuild // only a build finds out whether the unlisted ones are corrected too
	}
	v.fallback.count = 0
	return idle, v.markCaughtUp(ctx, w.table.Core(), runner.Feed.LastOrder())
}

// openWatch watches the sources. It must precede opening the feed, or a change between the two would not wake the view.
func (v *view) openWatch() (*livequery.Watch, error) {
	watch, err := v.views.watches.Open(v.fabric)
	if err != nil {
		return nil, err
	}
	sources := map[string]bool{}
	for _, name := range v.plan.Circuit.Collections {
		sources[name] = true
	}
	watch.Narrow(v.readSet(sources))
	v.status.setWatch(watch)
	return watch, nil
}

// waitForChanges returns when a source has changed, or when the idle view is woken to advance its position in the log.
func (v *view) waitForChanges(ctx context.Context, watch *livequery.Watch, feed *fabric.Feed) error {
	select {
	case <-watch.Changed():
		return watch.Err()
	case <-v.wake:
		return nil
	case <-feed.Done():
		return feed.Wait(ctx)
	case <-ctx.Done():
		return ctx.Err()
	}
}
